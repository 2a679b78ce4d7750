// chordfs explain: how long each part of one look at a file takes, and which of them is unusual.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <vector>

#include "proto/base/text/utf8.h"
#include "proto/overview/health.h"
#include "proto/wire/work.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kReadBytes = 64U << 10;
constexpr int kTries = 5;

struct Part {
  std::string what;
  Duration took{};
  Duration usual{};  ///< On an idle ring in one building it takes no longer.
  std::string who;   ///< Where to look if it does.
};

/// The fastest of some tries: what the way costs, without what else happens on it.
template <class Call>
Duration fastest(Runtime& runtime, Call call) {
  auto best = Duration::max();
  for (int i = 0; i < kTries; ++i) {
    const auto begun = runtime.now();
    call();
    best = std::min<Duration>(best, runtime.now() - begun);
  }
  return best;
}

/// As a program does it that uses the mount.
std::vector<Part> through_mount(Runtime& runtime, const std::string& typed) {
  const std::string path = std::filesystem::absolute(typed);
  struct stat found{};
  if (lstat(path.c_str(), &found) != 0) return {};
  std::vector<Part> parts{{.what = "stat(2) through the mount",
                           .took = fastest(runtime, [&] { lstat(path.c_str(), &found); }),
                           .usual = 5ms,
                           .who = "this machine's load: run top, and chordfs top"}};
  if (!S_ISREG(found.st_mode)) return parts;
  std::string bytes(kReadBytes, '\0');
  parts.push_back({.what = "open(2) and read(2) of 64 KiB through the mount",
                   .took = fastest(runtime,
                                   [&] {
                                     const int file = open(path.c_str(), O_RDONLY | O_CLOEXEC);
                                     if (file < 0) return;
                                     std::ignore = read(file, bytes.data(), bytes.size());
                                     close(file);
                                   }),
                   .usual = 20ms,
                   .who = "this machine's load: run top, and chordfs top"});
  return parts;
}

template <class Result>
awaitable<Duration> timed(Runtime& runtime, awaitable<Result> call, Result& result) {
  const auto begun = runtime.now();
  result = co_await std::move(call);
  co_return runtime.now() - begun;
}

/// What each disk takes that has to have a change before a program hears of it.
void add_disks(const RingLook& look, ArcNumber arc, std::vector<Part>& parts) {
  for (const auto& status : look.statuses) {
    const auto holds = std::ranges::any_of(status.arcs(), [arc](const auto& one) { return one.arc() == arc; });
    const auto& syncs = status.work().syncs();
    if (!holds || syncs.count() == 0) continue;
    const auto name = address(status.peer());
    parts.push_back({.what = "mean time to sync a change on the disk of " + name,
                     .took = wire::mean(syncs.count(), syncs.microseconds()),
                     .usual = 20ms,
                     .who = name + ": run dmesg and smartctl -a there to examine its disk"});
  }
}

int show(const std::string& path, const std::vector<Part>& parts, const std::string& copies, bool as_json) {
  boost::json::array rows;
  const Part* slowest = nullptr;
  for (const auto& part : parts) {
    const bool unusual = part.took > part.usual;
    if (unusual && (!slowest || part.took / part.usual > slowest->took / slowest->usual)) slowest = &part;
    if (as_json)
      rows.push_back(boost::json::object{
          {"what", utf8(part.what)}, {"milliseconds", milliseconds(part.took)}, {"unusual", unusual}});
    else
      fmt::print("{:>9.2f} ms  {}{}\n", milliseconds(part.took), printable(part.what), unusual ? "   <- unusual" : "");
  }
  if (as_json) {
    print_json({{"path", utf8(path)}, {"parts", std::move(rows)}, {"copies", copies}});
    return kDone;
  }
  if (copies != "all") fmt::print("replicas are missing: see chordfs status\n");
  if (slowest)
    fmt::print("to find the cause of the delay, check {}\n", printable(slowest->who));
  else
    fmt::print("{}no step is unusually slow\n", copies == "all" ? "" : "apart from that, ");
  return kDone;
}

/// `in_mount`: the path as it was typed, if it lies in a mount.
awaitable<Result<int>> explain(FileSystem& files, std::string path, std::string in_mount, bool as_json) {
  auto& client = dynamic_cast<RingClient&>(files.client());
  auto& runtime = client.runtime();
  auto parts = in_mount.empty() ? std::vector<Part>() : through_mount(runtime, in_mount);
  CO_TRY(auto attr, co_await resolve(files, path, LastLink::keep));
  const auto arc = client.arc_of_ino(attr.ino());
  Result<Location> location = Error{};
  const auto finding = co_await timed(runtime, client.locate(client.arcs().point(arc)), location);
  if (!location) co_return location.error();
  parts.push_back(
      {.what = fmt::format("looking up the nodes that hold the file's metadata ({} hops; mounts cache the result)",
                           location->hops.size()),
       .took = finding,
       .usual = 50ms,
       .who = "the network: chordfs locate --trace shows the time of each hop"});
  auto fastest_record = Duration::max();
  for (int i = 0; i < kTries; ++i) {
    Result<wire::Attr> again = Error{};
    fastest_record = std::min(fastest_record, co_await timed(runtime, files.get_attributes(attr.ino()), again));
    if (!again) co_return about(path, again.error());
  }
  const auto leader = address(location->owner);
  parts.push_back({.what = "reading the file's metadata from " + leader,
                   .took = fastest_record,
                   .usual = 10ms,
                   .who = leader + " and the network connection to that node"});
  CO_TRY(const auto look, co_await look_at_ring(client));
  add_disks(look, arc, parts);
  const auto copies =
      look.health.arcs.size() > arc ? look.health.arcs[arc].copies(look.health.wanted()) : ArcHealth::Copies::all;
  co_return show(path, parts, std::string(name_of(copies)), as_json);
}
}  // namespace

void add_explain(Program& program) {
  auto typed = std::make_shared<std::string>();
  const auto sub = add(program,
                       {.name = "explain",
                        .what = "Times each step of an access to a file",
                        .example = "chordfs explain /mnt/dht/report.pdf",
                        .json = "one object: path, parts[what, milliseconds, unusual (bool)] for the timed steps, "
                                "copies (which replicas answer: all, majority or no_majority)"},
                       [typed](Shared shared) {
                         const auto found = where(*typed, Means::link);
                         const auto in_mount = found && found->in_mount ? *typed : std::string();
                         const auto path = path_of(*typed, shared, Means::link);
                         return with_files(shared, Opens::nothing, [&](FileSystem& files, Undo&) {
                           return explain(files, path, in_mount, shared.json);
                         });
                       });
  sub.option("PATH", *typed, "A path in a mount, or a path that starts at the ring's root directory").required();
}

}  // namespace chordfs::cli
