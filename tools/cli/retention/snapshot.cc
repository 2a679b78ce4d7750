#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <filesystem>
#include <map>

#include "proto/base/text/utf8.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/local_file.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/retention/roll_back.h"
#include "tools/cli/retention/tree_diff.h"

namespace chordfs::cli {

namespace {
constexpr Duration kSettingsLookEvery = 25ms;

struct SnapshotAsked {
  std::vector<std::string> words;  ///< As typed; then DIR and NAME are taken from them.
  std::string dir, name, newer, every, to;
  std::uint32_t keep = 0;
  bool json = false, paths = false, null = false;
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

/// Until arc 0's leader has done what the settings ask of it, or has given up.
awaitable<Result<wire::RingSettings>> wait_for_settings(Client& client,
                                                        std::function<bool(const wire::RingSettings&)> is_done) {
  for (const auto until = client.runtime().now() + 2 * kSnapshotWithin;;) {
    CO_TRY(auto settings, co_await read_settings(client));
    if (is_done(settings) || client.runtime().now() >= until) co_return settings;
    co_await client.runtime().sleep(kSettingsLookEvery);
  }
}

/// A directory whose snapshots can be reached.
awaitable<Result<Ino>> directory_for_snapshots(FileSystem& files, const SnapshotAsked& asked) {
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
  CO_TRY(const auto there, co_await look_at(files, {dir.ino(), std::string(kSnapshotsName)}));
  if (there && !files.is_in_snapshot(there->ino()))
    co_return of_directory(
        asked, {Errc::exists, fmt::format("an entry named {} hides the snapshots: rename that entry", kSnapshotsName)});
  co_return dir.ino();
}

awaitable<Result<int>> take_snapshot(FileSystem& files, SnapshotAsked asked) {
  auto& client = ring_of(files);
  CO_TRY(const auto dir, co_await directory_for_snapshots(files, asked));
  wire::Snapshot wanted;
  wanted.set_id(client.runtime().random() | 1);
  wanted.set_dir(dir);
  wanted.set_name(asked.name);
  const auto put = co_await change_settings(client, [&](auto& settings) { return want_snapshot(settings, wanted); });
  if (!put) co_return of_directory(asked, put.error());
  const auto find = [&](const wire::RingSettings& settings) {
    const auto* found = find_snapshot(settings, dir, asked.name);
    return found && found->id() == wanted.id() ? found : nullptr;
  };
  CO_TRY(const auto settings,
         co_await wait_for_settings(client, [&](const auto& now) { return !find(now) || find(now)->cut() != 0; }));
  const auto* taken = find(settings);
  if (!taken || taken->cut() == 0)
    co_return of_directory(
        asked, {Errc::busy, "no snapshot was taken, because some arcs did not respond in time: see chordfs status"});
  if (asked.json)
    print_json(snapshot_json(asked.dir, *taken));
  else
    fmt::print("{}\n", shown(path_in_snapshot(asked.dir, asked.name)));
  co_return kDone;
}

awaitable<Result<int>> list_snapshots(FileSystem& files, SnapshotAsked asked) {
  Ino only = 0;
  if (!asked.dir.empty()) {
    CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
    only = dir.ino();
  }
  CO_TRY(auto settings, co_await read_settings(files.client()));
  const auto is_other = [&](const auto& one) { return only != 0 && one.dir() != only; };
  erase_where(*settings.mutable_snapshots(), [&](const auto& one) { return one.cut() == 0 || is_other(one); });
  erase_where(*settings.mutable_schedules(), is_other);
  std::map<Ino, std::string> paths;
  for (const auto& one : settings.snapshots()) paths[one.dir()];
  for (const auto& one : settings.schedules()) paths[one.dir()];
  for (auto& [dir, path] : paths)
    path = (co_await known_path(files.client(), dir)).value_or(fmt::format("inode {:x}", dir));
  boost::json::array snapshots, schedules;
  if (!asked.json && paths.empty()) fmt::print("there is no snapshot\n");
  for (const auto& one : settings.snapshots()) {
    snapshots.push_back(snapshot_json(paths[one.dir()], one));
    if (!asked.json)
      fmt::print("{}  {}\n", moment_text(one.at()), shown(path_in_snapshot(paths[one.dir()], one.name())));
  }
  for (const auto& one : settings.schedules()) {
    schedules.push_back(boost::json::object{
        {"dir", utf8(paths[one.dir()])}, {"every_seconds", one.every_seconds()}, {"keep", one.keep()}});
    if (!asked.json)
      fmt::print("{}: a snapshot is taken every {}, the last {} are kept\n", shown(paths[one.dir()]),
                 span_text(std::chrono::seconds(one.every_seconds())), one.keep());
  }
  if (asked.json) print_json({{"snapshots", std::move(snapshots)}, {"schedules", std::move(schedules)}});
  co_return kDone;
}

awaitable<Result<int>> schedule_snapshots(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await directory_for_snapshots(files, asked));
  const auto every = static_cast<std::uint64_t>(parse_span(asked.every)->count());
  const auto put = co_await change_settings(ring_of(files), [&](wire::RingSettings& settings) {
    auto& all = *settings.mutable_schedules();
    const auto found = std::ranges::find(all, dir, &wire::Schedule::dir);
    auto& schedule = found == all.end() ? *all.Add() : *found;
    schedule.set_dir(dir);
    schedule.set_every_seconds(every);
    schedule.set_keep(asked.keep);
    erase_where(all, [](const auto& one) { return one.every_seconds() == 0; });
    drop_surplus(settings);
    return Result<void>();
  });
  if (!put) co_return of_directory(asked, put.error());
  co_return co_await list_snapshots(files, std::move(asked));
}

awaitable<Result<int>> remove_snapshot(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(const auto dir, co_await resolve_directory(files, asked.dir));
  CO_TRY(const auto before, co_await read_settings(files.client()));
  const auto* snapshot = find_snapshot(before, dir.ino(), asked.name);
  if (!snapshot) co_return no_snapshot(asked);
  CO_TRY_VOID(co_await change_settings(ring_of(files), [&](wire::RingSettings& settings) {
    erase_where(*settings.mutable_snapshots(), [&](const auto& one) { return one.id() == snapshot->id(); });
    return Result<void>();
  }));
  // After its last snapshot the directory can be removed at once.
  CO_TRY_VOID(co_await wait_for_settings(files.client(), [&](const wire::RingSettings& settings) {
    return std::ranges::count(settings.marked(), dir.ino()) == 0 ||
           std::ranges::count(settings.snapshots(), dir.ino(), &wire::Snapshot::dir) > 0;
  }));
  if (asked.json)
    print_json(snapshot_json(asked.dir, *snapshot));
  else
    fmt::print("removed {}\n", shown(path_in_snapshot(asked.dir, asked.name)));
  co_return kDone;
}

/// Returns the top of the snapshot `asked.name` of the directory.
awaitable<Result<wire::Attr>> resolve_snapshot(FileSystem& files, Ino dir, SnapshotAsked asked) {
  const auto top = co_await resolve(files, path_in_snapshot(asked.dir, asked.name), LastLink::keep);
  if (top.code() == Errc::not_found ||
      (top && (files.origin_of(top->ino()) != dir || !files.is_in_snapshot(top->ino()))))
    co_return no_snapshot(asked);
  co_return top;
}

void print_diff_json(const SnapshotAsked& asked, const std::vector<Difference>& differences) {
  std::array<boost::json::array, 3> lists;
  for (const auto& one : differences) {
    boost::json::object row{{"path", utf8(one.path)}, {"type", type_name(one.type)}};
    if (!is_utf8(one.path)) row["path_hex"] = hex(one.path);
    lists.at(std::to_underlying(one.kind)).push_back(std::move(row));
  }
  print_json({{"dir", utf8(asked.dir)},
              {"old", utf8(asked.name)},
              {"new", asked.newer.empty() ? boost::json::value() : boost::json::value(utf8(asked.newer))},
              {"added", std::move(lists[0])},
              {"changed", std::move(lists[1])},
              {"removed", std::move(lists[2])}});
}

Result<void> print_diff(const SnapshotAsked& asked, const std::vector<Difference>& differences) {
  for (const auto& one : differences)
    if (asked.paths && !asked.null && one.path.find_first_of("\r\n") != std::string::npos)
      return {Errc::invalid, printable(one.path) + " has a line break in its name: use --null, and rsync --from0"};
  // rsync takes a line that begins with # or ; for a comment, so each path begins with "./". With that prefix rsync
  // also updates the top directory, whereas "./" alone makes it copy all files in there.
  for (const auto& one : differences)
    if (!asked.paths && !asked.null)
      fmt::print("{} {}{}\n", std::string_view("+M-")[std::to_underlying(one.kind)], printable(one.path),
                 one.type == wire::FILE_DIRECTORY ? "/" : "");
    else if (one.path != "." || differences.size() == 1)
      fmt::print("./{}{}", one.path == "." ? "" : shown(one.path), asked.null ? '\0' : '\n');
  return {};
}

awaitable<Result<int>> diff_snapshots(FileSystem& files, SnapshotAsked asked) {
  CO_TRY(auto newer, co_await resolve_directory(files, asked.dir));
  CO_TRY(auto older, co_await resolve_snapshot(files, newer.ino(), asked));
  if (!asked.newer.empty()) {
    auto other = asked;
    other.name = asked.newer;
    CO_TRY(newer, co_await resolve_snapshot(files, newer.ino(), std::move(other)));
  }
  const auto links = asked.paths || asked.null ? HardLinks::complete : HardLinks::changed_only;
  const auto differences = co_await diff_trees(files, std::move(older), std::move(newer), links);
  if (!differences) co_return about(asked.dir, differences.error());
  if (asked.json)
    print_diff_json(asked, *differences);
  else
    CO_TRY_VOID(print_diff(asked, *differences));
  co_return kDone;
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
  CO_TRY(const auto done, co_await roll_back(files, undo, then, std::move(target)));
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
    if (action == "ls") return list_snapshots(files, asked);
    if (action == "diff") return diff_snapshots(files, asked);
    if (action == "rm") return remove_snapshot(files, asked);
    if (action == "restore") return restore_snapshot(files, undo, asked);
    return schedules ? schedule_snapshots(files, asked) : take_snapshot(files, asked);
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
                   "of ls and --every: snapshots[the same], schedules[dir, every_seconds, keep];\n"
                   "of diff: dir, old, new, added[path, type, path_hex if not UTF-8], changed[], removed[];\n"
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
  sub.flag("--null", asked->null, "Like --paths, with a zero byte after each path, for rsync --from0");
  sub.option("--to", asked->to, "With restore: restore into this new directory, and leave DIR as it is")
      .value_name("PATH");
}

}  // namespace chordfs::cli
