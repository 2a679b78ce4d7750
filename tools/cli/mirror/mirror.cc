// The command line of `chordfs mirror`.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <iostream>

#include "proto/keys/token.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/mirror/actions.h"
#include "tools/cli/mirror/sites.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
struct MirrorAction {
  std::string_view name, usage;
  std::size_t words_min, words_max;
  awaitable<Result<void>> (*run)(mirror::Site&, const MirrorAsked&);
};
constexpr std::array kMirrorActions{
    MirrorAction{"add", "DIR --from NODES TOKEN [--every] [--keep] [--rate]", 2, 2, mirror_add},
    MirrorAction{"set", "DIR [--from] [--every] [--keep] [--rate]", 1, 1, mirror_set},
    MirrorAction{"status", "[DIR] [--json]", 0, 1, nullptr},
    MirrorAction{"run", "", 0, 0, nullptr},
    MirrorAction{"sync", "DIR [--full] [--restart]", 1, 1, mirror_sync},
    MirrorAction{"pause", "DIR", 1, 1, mirror_pause},
    MirrorAction{"resume", "DIR", 1, 1, mirror_resume},
    MirrorAction{"verify", "DIR [--rate] [--json]", 1, 1, mirror_verify},
    MirrorAction{"demote", "DIR [--force]", 1, 1, mirror_demote},
    MirrorAction{"promote", "DIR [--force]", 1, 1, mirror_promote},
    MirrorAction{"rm", "DIR [--force]", 1, 1, mirror_rm},
    MirrorAction{"release", "DIR SNAPSHOT", 2, 2, mirror_release},
};

bool fits(const MirrorAction& action, const MirrorAsked& asked) {
  const auto allows = [&](std::string_view option, bool is_given) {
    return !is_given || action.usage.contains(option);
  };
  const auto count = asked.words.size() - 1;
  return count >= action.words_min && count <= action.words_max && (action.name != "add" || !asked.from.empty()) &&
         allows("--from", !asked.from.empty()) && allows("--every", asked.every != MirrorAsked::kNotGiven) &&
         allows("--keep", asked.keep != MirrorAsked::kNotGiven) &&
         allows("--rate", asked.rate != MirrorAsked::kNotGiven) && allows("--force", asked.force) &&
         allows("--full", asked.full) && allows("--restart", asked.restart) && allows("--json", asked.json);
}

/// A directory that was removed during an interrupted `add` is known only to its record.
awaitable<Result<Ino>> find_directory(FileSystem& files, const MirrorAction& action, std::string path) {
  const auto dir = co_await resolve_directory(files, path);
  if (dir) co_return dir->ino();
  if (dir.code() != Errc::not_found) co_return dir.error();
  if (action.name == "add") co_return Ino{0};
  CO_TRY(const auto settings, co_await read_settings(files.client()));
  for (const auto& mirror : settings.mirrors())
    if (mirror.path() == path && mirror.state() != wire::Mirror::SECONDARY) co_return mirror.dir();
  co_return dir.error();
}

awaitable<Result<int>> act(RingClient& client, FileSystem& files, const MirrorAction& action, MirrorAsked asked,
                           Shared shared) {
  if (asked.path.empty()) co_return co_await show_mirrors(client, 0, asked.json);
  CO_TRY(asked.dir, co_await find_directory(files, action, asked.path));
  Result<int> code = kDone;
  if (action.run == nullptr)
    code = co_await show_mirrors(client, asked.dir, asked.json);
  else if (auto done = co_await with_site(client, shared, [&](mirror::Site& site) { return action.run(site, asked); });
           !done)
    code = done.error();
  show_status("");
  co_return code ? code : Error{code.code(), printable(fmt::format("{}: {}", asked.path, code.error().context))};
}

int run_mirror(MirrorAsked asked, Shared shared) {
  asked.json = shared.json;
  const auto& words = asked.words;
  const auto* action = std::ranges::find(kMirrorActions, words[0], &MirrorAction::name);
  if (action == kMirrorActions.end()) return wrong_usage(shared, "there is no action " + words[0]);
  if (!fits(*action, asked))
    return wrong_usage(shared, fmt::format("the usage is: chordfs mirror {} {}", action->name, action->usage));
  if (const auto nodes = parse_endpoints(asked.from); !nodes && !asked.from.empty())
    return wrong_usage(shared, nodes.error().context);
  if (words.size() > 2) asked.argument = words[2];
  if (action->name == "add") {
    if (asked.argument == "-") std::getline(std::cin, asked.argument);
    if (const auto token = Token::parse(asked.argument); !token) return wrong_usage(shared, token.error().context);
  }
  shared.is_service = action->name == "run";
  if (shared.is_service) return with_client(shared, [&](RingClient& client) { return serve_mirrors(client, shared); });
  if (words.size() > 1 && words[1].empty()) return wrong_usage(shared, "the directory's name is empty");
  if (words.size() > 1) asked.path = path_of(words[1], shared);
  return with_client_and_files(
      shared, [&](RingClient& client, FileSystem& files) { return act(client, files, *action, asked, shared); });
}
}  // namespace

void add_mirror(Program& program) {
  auto asked = std::make_shared<MirrorAsked>();
  const auto sub = add(
      program,
      {.name = "mirror",
       .what = "Keeps a copy of another ring's directory in this one, and fails over to it",
       .example = "chordfs mirror add /projects --from 10.0.0.7:6000 TOKEN --every 5min",
       .json =
           "of status, one object: mirrors[dir, state, and for a secondary: from, source, every_seconds, keep, rate,\n"
           "snapshot, recovery_point (seconds since 1970), lag_seconds, late (bool), worker, names, bytes, error,\n"
           "differences, recovered (bool), kept[]; for a demoted one: unflushed[]],\n"
           "holds[dir, snapshot, failback (bool), late (bool)];\n"
           "of verify: snapshot, names, count, differences[path, what] (the first 10,000).\n"
           "status also exits with 1 if a mirror is late, has failed, differs, was recovered, or has no complete copy"},
      [asked](const Shared& shared) { return run_mirror(*asked, shared); });
  sub.option(
         "WORDS", asked->words,
         "add DIR TOKEN starts a mirror, with a token from `chordfs invite mirror`; set DIR changes its options; "
         "status [DIR] shows the lag; run is the service; sync DIR runs a round now; pause DIR; resume DIR; verify DIR "
         "compares all bytes with the primary's; demote DIR makes a primary read-only; promote DIR makes a mirror the "
         "primary; rm DIR ends a mirror and keeps its files; release DIR SNAPSHOT removes a snapshot that is held for "
         "another ring")
      .required();
  sub.option("--from", asked->from, "Nodes of the primary: HOST:PORT[,...]").value_name("NODES");
  sub.option("--every", asked->every, "The time between rounds (default: 5min)")
      .value_name("TIME")
      .in_seconds(BareNumber::refused)
      .check([](const std::string& seconds) {
        return seconds == "0" || std::cmp_greater(std::stoull(seconds), kSettingTimeMax.count())
                   ? "it must be from 1 s to ten years"
                   : "";
      });
  sub.option("--keep", asked->keep,
             "For how many commits, and for how many intervals, a snapshot is kept (default: 48)")
      .between(1, 1000);
  sub.option("--rate", asked->rate, "Read at most so many bytes a second from the primary: 500K, 20M; 0 is no limit")
      .value_name("RATE")
      .in_bytes();
  sub.flag("--force", asked->force,
           "With promote: do without the primary, and lose what came after the last commit. With demote: do without "
           "mounts that do not write back. With rm: do not undo an unfinished round");
  sub.flag("--full", asked->full, "With sync: copy everything again");
  sub.flag("--restart", asked->restart, "With sync: undo an unfinished round, and begin with a new snapshot");
}

}  // namespace chordfs::cli
