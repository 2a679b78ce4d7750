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
#include "proto/client/routing/holders.h"
#include "proto/overview/health.h"
#include "proto/wire/work.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kReadBytes = 64U << 10;
constexpr int kTries = 5;
constexpr std::uint32_t kBlockSampleBytes = 1U << 20, kExtentsSearched = 64;
constexpr Duration kBlockReadUsual = 100ms, kBlockReadTimeout = 5s;

struct Part {
  std::string what;
  Duration took{};
  Duration usual{};  ///< On an idle ring in one building it takes no longer.
  std::string who;   ///< Where to look if it does.
  bool has_failed = false;

  std::pair<bool, Duration::rep> severity() const { return {has_failed, took / usual}; }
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

/// Reads only once, because a second read would come from the node's page cache. Without a holder it asks the leader.
awaitable<Part> time_block_read(RingClient& client, wire::GetBlock get, std::optional<wire::Peer> holder) {
  get.set_direct(holder.has_value());
  Request request;
  *request.header.mutable_get_block() = get;
  auto call =
      holder ? client.call_holder(*holder, request, kBlockReadTimeout) : client.call_arc(table_in(get).arc(), request);
  Result<Reply> reply = Error{};
  const auto took = co_await timed(client.runtime(), std::move(call), reply);
  const auto from = holder ? address(*holder) : fmt::format("the leader of arc {}", table_in(get).arc());
  co_return Part{.what = fmt::format("reading {} of the file's first block from {}{}", human(get.length()), from,
                                     reply ? "" : " failed: " + reply.error().text()),
                 .took = took,
                 .usual = kBlockReadUsual,
                 .who = from + ": its data disks, and the network connection to that node",
                 .has_failed = !reply};
}

/// Asks each holder of a replica or data fragment, because a mount may read from any of them.
awaitable<void> add_block_reads(RingClient& client, wire::Attr attr, std::vector<Part>& parts) {
  if (attr.type() != wire::FILE_REGULAR) co_return;
  wire::Query query;
  query.mutable_read_map()->set_ino(attr.ino());
  query.mutable_read_map()->set_length(attr.size());
  query.mutable_read_map()->set_extents_max(kExtentsSearched);
  const auto map = co_await client.query(client.arc_of_ino(attr.ino()), std::move(query));
  if (!map) co_return;  // A file in a snapshot has another number than its records.
  const auto extent = std::ranges::find_if(map->extents(), [](const auto& one) { return !one.block().empty(); });
  if (extent == map->extents().end()) co_return;
  Holders holders(client);
  const auto found = (co_await holders.of(*extent)).value_or(Holders::Found());
  const bool is_coded = found.layout.is_coded();
  const std::uint32_t each = is_coded ? found.layout.fragment_length(extent->block_length()) : extent->block_length();
  wire::GetBlock get;
  get.set_table(client.table_of_block(extent->block()).number());
  get.set_block(extent->block());
  for (std::uint32_t i = 0; i < std::max<std::size_t>(found.nodes.size(), 1); ++i) {
    get.set_offset(is_coded ? i * each : 0);
    if (get.offset() >= extent->block_length()) break;
    get.set_length(std::min({each, kBlockSampleBytes, extent->block_length() - get.offset()}));
    const auto holder = found.nodes.empty() ? std::nullopt : std::optional(found.nodes[i]);
    parts.push_back(co_await time_block_read(client, get, holder));
  }
}

int show(const std::string& path, const std::vector<Part>& parts, const std::string& copies, bool as_json) {
  boost::json::array rows;
  const Part* slowest = nullptr;
  for (const auto& part : parts) {
    const bool unusual = part.has_failed || part.took > part.usual;
    if (unusual && (!slowest || part.severity() > slowest->severity())) slowest = &part;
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
  co_await add_block_reads(client, attr, parts);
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
