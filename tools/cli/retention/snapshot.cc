#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <map>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/epochs.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/local_file.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/tree/paths.h"
#include "tools/tree/roll_back.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kPathsAskedAtOnce = 16;

struct SnapshotAsked {
  std::vector<std::string> words;  ///< As typed; then DIR and NAME are taken from them.
  std::string dir, name, newer, every, to;
  std::uint32_t keep = 0;
  bool json = false, paths = false, null = false, renames = false;
};

RingClient& ring_of(FileSystem& files) {
  return dynamic_cast<RingClient&>(files.client());
}

Error of_directory(const SnapshotAsked& asked, const Error& error) {
  return {error.code, fmt::format("{}: {}", printable(asked.dir), error.context)};
}

Error no_snapshot(const SnapshotAsked& asked) {
  return of_directory(
      asked, {Errc::not_found, fmt::format("it has no snapshot {}: see chordfs snapshot ls", printable(asked.name))});
}

std::string path_in_snapshot(const std::string& dir, const std::string& name) {
  return joined(joined(dir, std::string(kSnapshotsName)), name);
}

boost::json::object snapshot_json(const std::string& dir, const wire::Snapshot& snapshot) {
  return {{"dir", utf8(dir)},
          {"name", utf8(snapshot.name())},
          {"taken", seconds_of(snapshot.at())},
          {"scheduled", snapshot.scheduled()}};
}

/// A directory whose snapshots can be reached.
awaitable<Result<Ino>> directory_for_snapshots(FileSystem& files, const SnapshotAsked& asked) {
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
  if (const auto visible = co_await check_snapshots_visible(files, dir.ino()); !visible)
    co_return of_directory(asked, visible.error());
  co_return dir.ino();
}

awaitable<Result<int>> take_one(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await directory_for_snapshots(files, asked));
  const auto taken = co_await take_snapshot(ring_of(files), dir, asked.name);
  if (!taken) co_return of_directory(asked, taken.error());
  if (asked.json)
    print_json(snapshot_json(asked.dir, *taken));
  else
    fmt::print("{}\n", shown(path_in_snapshot(asked.dir, asked.name)));
  co_return kDone;
}

awaitable<Result<int>> show_snapshots(FileSystem& files, SnapshotAsked asked) {
  Ino only = 0;
  if (!asked.dir.empty()) {
    CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
    only = dir.ino();
  }
  auto& client = files.client();
  CO_TRY(const auto taken, co_await list_snapshots(client, only));
  CO_TRY(const auto scheduled, co_await list_schedules(client, only));
  std::map<Ino, std::string> paths;
  for (const auto& one : taken) paths[one.dir()];
  for (const auto& one : scheduled) paths[one.dir()];
  auto next = paths.begin();
  CO_TRY_VOID(
      co_await at_once(client.runtime(), paths.size(), kPathsAskedAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
        auto& [dir, path] = *next++;
        path = (co_await known_path(client, dir)).value_or(fmt::format("inode {:x}", dir));
        co_return Result<void>();
      }));
  boost::json::array snapshots, schedules;
  if (!asked.json && paths.empty()) fmt::print("there is no snapshot\n");
  for (const auto& one : taken) {
    if (asked.json)
      snapshots.push_back(snapshot_json(paths[one.dir()], one));
    else
      fmt::print("{}  {}\n", moment_text(one.at()), shown(path_in_snapshot(paths[one.dir()], one.name())));
  }
  const auto now = client.runtime().wall_now();
  for (const auto& one : scheduled) {
    const bool is_overdue = one.owed_since() != 0 && Duration(now - one.owed_since()) > kSnapshotOverdueAfter;
    schedules.push_back(boost::json::object{{"dir", utf8(paths[one.dir()])},
                                            {"every_seconds", one.every_seconds()},
                                            {"keep", one.keep()},
                                            {"overdue", is_overdue}});
    if (!asked.json)
      fmt::print("{}: a snapshot is taken every {}, the last {} are kept{}\n", shown(paths[one.dir()]),
                 span_text(std::chrono::seconds(one.every_seconds())), one.keep(), is_overdue ? " (overdue)" : "");
  }
  if (asked.json) print_json({{"snapshots", std::move(snapshots)}, {"schedules", std::move(schedules)}});
  co_return kDone;
}

awaitable<Result<int>> schedule_snapshots(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await directory_for_snapshots(files, asked));
  wire::Schedule schedule;
  schedule.set_dir(dir);
  schedule.set_every_seconds(static_cast<std::uint64_t>(parse_span(asked.every)->count()));
  schedule.set_keep(asked.keep);
  const auto put = co_await set_schedule(ring_of(files), std::move(schedule));
  if (!put) co_return of_directory(asked, put.error());
  co_return co_await show_snapshots(files, std::move(asked));
}

awaitable<Result<int>> remove_one(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
  CO_TRY(const auto snapshot, co_await find_snapshot(files.client(), dir.ino(), asked.name));
  if (!snapshot) co_return no_snapshot(asked);
  CO_TRY_VOID(co_await remove_snapshot(ring_of(files), *snapshot));
  CO_TRY_VOID(co_await wait_until_unmarked(files.client(), dir.ino()));
  if (asked.json)
    print_json(snapshot_json(asked.dir, *snapshot));
  else
    fmt::print("removed {}\n", shown(path_in_snapshot(asked.dir, asked.name)));
  co_return kDone;
}

/// Returns the top of the snapshot `asked.name` of the directory.
awaitable<Result<wire::Attr>> resolve_snapshot(FileSystem& files, Ino dir, SnapshotAsked asked) {
  const auto top = co_await resolve(files, path_in_snapshot(asked.dir, asked.name), LastLink::follow);
  if (top.code() == Errc::not_found ||
      (top && (files.origin_of(top->ino()) != dir || !files.is_in_snapshot(top->ino()))))
    co_return no_snapshot(asked);
  co_return top;
}

void print_diff_json(const SnapshotAsked& asked, const std::vector<Difference>& differences) {
  std::array<boost::json::array, 4> lists;
  for (const auto& one : differences) {
    boost::json::object row{{"path", utf8(one.path)}, {"type", type_name(one.type)}};
    if (!is_utf8(one.path)) row["path_hex"] = hex(one.path);
    if (!one.from.empty()) row["from"] = utf8(one.from);
    if (!is_utf8(one.from)) row["from_hex"] = hex(one.from);
    lists.at(std::to_underlying(one.kind)).push_back(std::move(row));
  }
  boost::json::object all{{"dir", utf8(asked.dir)},
                          {"old", utf8(asked.name)},
                          {"new", asked.newer.empty() ? boost::json::value() : boost::json::value(utf8(asked.newer))},
                          {"added", std::move(lists[0])},
                          {"changed", std::move(lists[1])},
                          {"removed", std::move(lists[2])}};
  if (asked.renames) all["renamed"] = std::move(lists[3]);
  print_json(all);
}

Result<void> print_diff(const SnapshotAsked& asked, const std::vector<Difference>& differences) {
  for (const auto& one : differences)
    if (asked.paths && !asked.null && one.path.find_first_of("\r\n") != std::string::npos)
      return {Errc::invalid, printable(one.path) + " has a line break in its name: use --null, and rsync --from0"};
  // rsync takes a line that begins with # or ; for a comment, so each path begins with "./". With that prefix rsync
  // also updates the top directory, whereas "./" alone makes it copy all files in there.
  for (const auto& one : differences)
    if (one.kind == Difference::Kind::renamed)
      fmt::print("R {0}{2} -> {1}{2}\n", printable(one.from), printable(one.path),
                 one.type == wire::FILE_DIRECTORY ? "/" : "");
    else if (!asked.paths && !asked.null)
      fmt::print("{} {}{}\n", std::string_view("+M-")[std::to_underlying(one.kind)], printable(one.path),
                 one.type == wire::FILE_DIRECTORY ? "/" : "");
    else if (one.path != "." || differences.size() == 1)
      fmt::print("./{}{}", one.path == "." ? "" : shown(one.path), asked.null ? '\0' : '\n');
  return {};
}

awaitable<Result<std::uint64_t>> cut_of(Client& client, Ino dir, SnapshotAsked asked) {
  CO_TRY(const auto snapshot, co_await find_snapshot(client, dir, asked.name));
  if (!snapshot || snapshot->cut() == 0) co_return no_snapshot(asked);
  co_return snapshot->cut();
}

awaitable<Result<int>> diff_snapshots(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
  DiffOptions options{.dir = dir.ino(), .links = asked.paths || asked.null, .renames = asked.renames};
  CO_TRY(options.older, co_await cut_of(files.client(), dir.ino(), asked));
  if (!asked.newer.empty()) {
    auto other = asked;
    other.name = asked.newer;
    CO_TRY(options.newer, co_await cut_of(files.client(), dir.ino(), std::move(other)));
  }
  const auto differences = co_await diff_trees(files.client(), options);
  if (!differences) co_return about(asked.dir, differences.error());
  if (asked.json)
    print_diff_json(asked, *differences);
  else
    CO_TRY_VOID(print_diff(asked, *differences));
  CO_TRY(const auto epoch, co_await recovery_epoch(files.client()));
  if (epoch_of_cut(options.older) == epoch && (options.newer == 0 || epoch_of_cut(options.newer) == epoch))
    co_return kDone;
  co_return about(asked.dir, {Errc::stale,
                              "this list may be incomplete, because chordfs recover has run since the snapshot was "
                              "taken. A backup must copy everything, and go on from a new snapshot"});
}

awaitable<Result<int>> restore_snapshot(FileSystem& files, Undo& undo, SnapshotAsked asked) {
  CO_TRY(auto today, co_await resolve_directory(files, asked.dir));
  CO_TRY(const auto then, co_await resolve_snapshot(files, today.ino(), asked));
  const auto path = asked.to.empty() ? asked.dir : asked.to;
  RollBackTarget target{.path = path};
  if (asked.to.empty()) {
    target.directory = std::move(today);
  } else {
    CO_TRY(target.place, co_await resolve_place(files, path));
    CO_TRY(const auto there, co_await look_at(files, target.place));
    if (there) co_return about(path, {Errc::exists, ""});
  }
  CO_TRY(const auto found, co_await find_snapshot(files.client(), files.origin_of(then.ino()), asked.name));
  const auto source = found.value_or(wire::Snapshot());
  CO_TRY(const auto done, co_await roll_back(files, undo, then, std::move(target), source));
  if (asked.json)
    print_json(
        {{"dir", utf8(path)}, {"copied", done.copied}, {"removed", done.removed}, {"unchanged", done.unchanged}});
  else
    fmt::print("{} now matches the snapshot: {} copied, {} removed, {} unchanged\n", shown(path), done.copied,
               done.removed, done.unchanged);
  co_return kDone;
}

int snapshot(SnapshotAsked asked, Shared shared) {
  auto& words = asked.words;
  std::string action;
  if (words[0] == "ls" || words[0] == "rm" || words[0] == "restore" || (words[0] == "diff" && words.size() > 2)) {
    action = words[0];
    words.erase(words.begin());
  }
  const bool schedules = !asked.every.empty();
  const auto every = parse_span(asked.every);
  if (action == "diff" && words.size() == 3) {
    asked.newer = words.back();
    words.pop_back();
  }
  if (action == "ls" ? words.size() > 1 : words.size() != (schedules ? 1U : 2U))
    return wrong_usage(shared,
                       "the arguments must be DIR NAME, DIR --every TIME, ls [DIR], diff DIR OLD [NEW], rm DIR NAME or "
                       "restore DIR NAME");
  if ((asked.paths || asked.null) && (action != "diff" || shared.json))
    return wrong_usage(shared, "--paths and --null can be used only with diff, and not together with --json");
  if (asked.renames && (action != "diff" || asked.paths || asked.null))
    return wrong_usage(shared, "--renames can be used only with diff, and not together with --paths or --null");
  if (((schedules || asked.keep != 0) && !action.empty()) || (!asked.to.empty() && action != "restore"))
    return wrong_usage(shared,
                       "--every and --keep need DIR as the only argument, and --to can be used only with restore");
  if (schedules && !every) return wrong_usage(shared, every.error().context);
  if ((every && every->count() > 0) != (asked.keep != 0))
    return wrong_usage(shared, "--every TIME and --keep must be given together");
  if (action == "restore" && asked.to.empty() && !words[0].starts_with('/'))
    if (const auto found = where(words[0], Means::target);
        found && !found->in_mount && std::filesystem::path(found->path).lexically_normal() == "/")
      return wrong_usage(shared, words[0] + " is not in a mounted ring: to roll back the whole ring, give /");
  if (!words.empty()) asked.dir = path_of(words[0], shared);
  if (words.size() > 1) asked.name = words[1];
  if (!asked.to.empty()) asked.to = path_of(asked.to, shared);
  asked.json = shared.json;
  return with_files(shared, action == "restore" ? Opens::files : Opens::nothing, [&](FileSystem& files, Undo& undo) {
    if (action == "ls") return show_snapshots(files, asked);
    if (action == "diff") return diff_snapshots(files, asked);
    if (action == "rm") return remove_one(files, asked);
    if (action == "restore") return restore_snapshot(files, undo, asked);
    return schedules ? schedule_snapshots(files, asked) : take_one(files, asked);
  });
}
}  // namespace

void add_snapshot(Program& program) {
  auto asked = std::make_shared<SnapshotAsked>();
  const auto sub =
      add(program,
          {.name = "snapshot",
           .what = "Takes, lists, compares, restores or removes snapshots, shown at DIR/.snapshots/NAME",
           .example = "chordfs snapshot /mnt/dht/db before-upgrade",
           .json = "one object: dir, name, taken (seconds since 1970), scheduled (bool);\n"
                   "of ls and --every: snapshots[the same], schedules[dir, every_seconds, keep, overdue (bool)];\n"
                   "of diff: dir, old, new, added[path, type, path_hex if not UTF-8], changed[], removed[],\n"
                   "and with --renames renamed[the same, from, from_hex if not UTF-8];\n"
                   "of restore: dir, copied, removed, unchanged"},
          [asked](const Shared& shared) { return snapshot(*asked, shared); });
  sub.option("WORDS", asked->words,
             "DIR NAME takes a snapshot; ls [DIR] lists snapshots; diff DIR OLD [NEW] lists what was added (+), "
             "changed (M) and "
             "removed (-) since OLD; rm DIR NAME removes a snapshot; restore DIR NAME returns DIR to its "
             "state in the snapshot, and moves newer files to the trash")
      .required();
  sub.option("--every", asked->every,
             "With DIR as the only argument: take a snapshot at this interval (15min, 1h, 1d); off ends the schedule")
      .value_name("TIME");
  sub.option("--keep", asked->keep, "With --every: how many scheduled snapshots to keep").between(1, 1000);
  sub.flag("--paths", asked->paths,
           "With diff: print only the paths, including all hard links to those files, for rsync --files-from");
  sub.flag("--renames", asked->renames, "With diff: show a renamed file or directory as one line, R OLD -> NEW");
  sub.flag("--null", asked->null, "Like --paths, with a zero byte after each path, for rsync --from0");
  sub.option("--to", asked->to, "With restore: restore into this new directory, and leave DIR as it is")
      .value_name("PATH");
}

}  // namespace chordfs::cli
