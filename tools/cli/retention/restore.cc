#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/tree.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/retention/removed.h"
#include "tools/cli/retention/restore_choice.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kRestoredAtOnce = 32;
/// By then the partitions of a large directory have told its inode of their changes, which moves its mtime.
constexpr Duration kPartitionsToldWithin = 1500ms;

struct RestoreAsked {
  std::string path, to, at;
  bool recursive = false, dry_run = false;
};

/// Brings chosen items back, each directory before what was in it.
class Restorer {
 public:
  Restorer(FileSystem& files, std::vector<Item> items, std::vector<bool> chosen)
      : files_(files), items_(std::move(items)), chosen_(std::move(chosen)), now_(items_.size()) {}

  /// `top`: where the path itself goes.
  /// With `dry_run` nothing is changed, and its directory may be 0: one that would have to come back first.
  awaitable<Result<void>> run(EntryPlace top, bool dry_run) {
    top_ = std::move(top);
    dry_run_ = dry_run;
    // Items stand in the order of their depth. One level ends where the first item of a directory in it stands.
    for (std::size_t from = 0, to = 0; from < items_.size(); from = to) {
      while (to < items_.size() && (items_[to].parent == Item::kTop || items_[to].parent < from)) ++to;
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), to - from, kRestoredAtOnce,
                                   [&](std::size_t i) { return restore(from + i); }));
    }
    show_status("");
    if (dry_run_) co_return Result<void>();
    co_return co_await set_times();
  }

  const std::set<std::string>& restored() const { return restored_; }
  /// What stays in the trash or has left it, by path, and why.
  const std::map<std::string, std::string>& left() const { return left_; }

 private:
  awaitable<Result<void>> restore(std::size_t i) {
    const auto& item = items_[i];
    if (!chosen_[i] || (item.parent != Item::kTop && now_[item.parent] == 0)) co_return Result<void>();
    if (!item.removed) {
      now_[i] = item.ino;
      co_return Result<void>();
    }
    const auto place = item.parent == Item::kTop ? top_ : EntryPlace{now_[item.parent], item.name};
    const auto done = co_await (dry_run_ ? try_out(item, place) : files_.restore(*item.removed, place.dir, place.name));
    if (done) {
      now_[i] = item.ino;
      restored_.insert(item.path);
      if (restored_.size() % kRestoredAtOnce == 0)
        show_status(fmt::format("{} entries restored so far", restored_.size()));
    } else if (done.code() == Errc::exists) {
      // What was in a removed directory goes into the one that has its name now.
      CO_TRY(const auto there, co_await look_at(files_, place));
      if (item.is_directory && there && there->type() == wire::FILE_DIRECTORY)
        now_[i] = there->ino();
      else
        left_[item.path] = "its name is in use by another file or directory: restore it with --to";
    } else if (done.code() == Errc::not_found) {
      left_[item.path] = "it is no longer in the trash";
    } else {
      co_return about(item.path, done.error());
    }
    co_return Result<void>();
  }

  /// Returns what FileSystem::restore() would.
  awaitable<Result<void>> try_out(const Item& item, EntryPlace place) {
    if (!item.size) co_return Error{Errc::not_found, ""};
    const bool is_in_removed = item.parent == Item::kTop
                                   ? place.dir == 0
                                   : items_[item.parent].removed && place.dir == items_[item.parent].ino;
    if (is_in_removed) co_return Result<void>();
    CO_TRY(const auto there, co_await look_at(files_, std::move(place)));
    co_return there ? Error{Errc::exists, ""} : Result<void>();
  }

  /// A directory that has come back gets the time that it had before the first of these names went.
  awaitable<Result<void>> set_times() {
    std::map<Ino, const wire::Removal*> first;
    for (std::size_t i = 0; i < items_.size(); ++i) {
      const auto& item = items_[i];
      if (now_[i] == 0 || !item.removed || item.parent == Item::kTop || !item.removed->what.has_dir_mtime()) continue;
      if (const auto& dir = items_[item.parent]; dir.removed && now_[item.parent] == dir.ino)
        if (auto& known = first[dir.ino]; !known || item.removed->what.at() < known->at()) known = &item.removed->what;
    }
    const std::vector<std::pair<Ino, const wire::Removal*>> dirs(first.begin(), first.end());
    auto& client = files_.client();
    co_return co_await at_once(
        client.runtime(), dirs.size(), kRestoredAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
          wire::Query query;
          query.mutable_read_partitions()->set_dir(dirs[i].first);
          CO_TRY(const auto answer, co_await client.query(client.arc_of_ino(dirs[i].first), std::move(query)));
          if (!answer.partitions().empty()) co_await client.runtime().sleep(kPartitionsToldWithin);
          SetAttributes set;
          set.mtime = dirs[i].second->dir_mtime();
          CO_TRY_VOID(co_await files_.set_attributes(dirs[i].first, set));
          co_return Result<void>();
        });
  }

  FileSystem& files_;
  const std::vector<Item> items_;
  const std::vector<bool> chosen_;
  std::vector<Ino> now_;  ///< What stands for each item by now; 0: nothing.
  EntryPlace top_;
  bool dry_run_ = false;
  std::set<std::string> restored_;
  std::map<std::string, std::string> left_;
};

/// Where it stood. Removed directories on the way come back, empty.
awaitable<Result<EntryPlace>> old_place(FileSystem& files, Ino dir, const Item& top, const RestoreAsked& asked) {
  for (const auto& removed : top.through) {
    if (!asked.dry_run)
      if (auto done = co_await files.restore(removed, dir, removed.what.name()); !done)
        co_return about(asked.path, done.error());
    dir = asked.dry_run ? 0 : removed.what.ino();
  }
  co_return EntryPlace{dir, top.name};
}

int report(const Restorer& restorer, const RestoreAsked& asked, std::int64_t moment, bool as_json) {
  boost::json::array left, names;
  for (const auto& [which, why] : restorer.left()) {
    left.push_back(boost::json::object{{"path", utf8(which)}, {"why", why}});
    if (!as_json) fmt::print(stderr, "chordfs restore: {}: {}\n", printable(which), why);
  }
  if (asked.dry_run)
    for (const auto& path : restorer.restored()) {
      names.emplace_back(utf8(path));
      if (!as_json) fmt::print("{}\n", shown(path));
    }

  const auto count = restorer.restored().size();
  if (as_json)
    print_json({{"path", utf8(asked.path)},
                {"restored", asked.dry_run ? 0 : count},
                {"left", std::move(left)},
                {"at", seconds_of(moment)},
                {"would_restore", std::move(names)}});
  else if (count > 0)
    fmt::print("{} name{} {}restored: {} as of {}{}\n", count, count == 1 ? "" : "s", asked.dry_run ? "would be " : "",
               shown(asked.path), moment_text(moment), asked.to.empty() ? "" : ", to " + shown(asked.to));
  return restorer.left().empty() ? kDone : kFailed;
}

awaitable<Result<int>> restore(FileSystem& files, RestoreAsked asked, bool as_json) {
  std::optional<std::int64_t> at;
  if (!asked.at.empty()) {
    CO_TRY(at, parse_moment(asked.at, files.client().runtime().wall_now()));
  }
  CO_TRY(auto way, co_await find_way(files, asked.path));
  auto items = std::move(way.ends);
  // What was removed from a directory of today has no other place to go to.
  if (!asked.to.empty() || !asked.recursive) std::erase_if(items, [](const Item& item) { return !item.removed; });
  if (asked.recursive) CO_TRY_VOID(co_await add_removed(files, items, Depth::all));
  auto [chosen, moment] = choose(items, at);
  const Item* first = nullptr;
  for (std::size_t i = 0; i < items.size() && !first; ++i)
    if (chosen[i] && items[i].removed) first = &items[i];
  if (!first)
    co_return Error{Errc::not_found,
                    fmt::format("{}: nothing {} is in the trash{}: see chordfs trash", printable(asked.path),
                                asked.recursive ? "from this path or its subdirectories" : "of this name",
                                at ? " that existed at that time" : "")};
  if (first->is_directory && !asked.recursive) co_return needs_recursive(asked.path);
  const auto& top = items[static_cast<std::size_t>(std::ranges::find(chosen, true) - chosen.begin())];
  CO_TRY(auto place, co_await (asked.to.empty() ? old_place(files, way.from, top, asked)
                                                : resolve_target(files, asked.to, first->name)));
  Restorer restorer(files, std::move(items), std::move(chosen));
  CO_TRY_VOID(co_await restorer.run(std::move(place), asked.dry_run));
  co_return report(restorer, asked, moment, as_json);
}
}  // namespace

void add_restore(Program& program) {
  auto asked = std::make_shared<RestoreAsked>();
  const auto sub =
      add(program,
          {.name = "restore",
           .what = "Brings removed files back from the trash",
           .example = "chordfs restore -r /mnt/dht/reports",
           .json = "one object: path, restored (how many names), left[path, why], at (seconds since 1970),\n"
                   "would_restore[] (paths, with --dry-run). Exits with 1 if anything could not be restored"},
          [asked](Shared shared) {
            // Any day serves to check the form, before the ring is asked.
            constexpr std::int64_t kSomeDay = 1'000'000'000'000'000'000;
            if (const auto at = parse_moment(asked->at, kSomeDay); !at && !asked->at.empty())
              return wrong_usage(shared, "--at " + at.error().context);
            asked->path = path_of(asked->path, shared, Means::link);
            if (!asked->to.empty()) asked->to = path_of(asked->to, shared);
            return with_files(shared, Opens::files,
                              [&](FileSystem& files, Undo&) { return restore(files, *asked, shared.json); });
          });
  sub.option("PATH", asked->path,
             "The path that the file had before it was removed; with -r, this may be a directory that still exists")
      .required();
  sub.flag("-r,--recursive", asked->recursive,
           "Restore a directory to its state just before files were last deleted from it. Temporary files of programs "
           "are left out");
  sub.flag("-n,--dry-run", asked->dry_run, "Change nothing, and list what would be restored");
  sub.option("--at", asked->at,
             "Restore what existed at this time: '2026-12-25 14:03', 2026-12-25T13:03Z, 14:03 or '2 hours ago'")
      .value_name("TIME");
  sub.option("--to", asked->to, "Restore to this path, or into this directory").value_name("PATH");
}

}  // namespace chordfs::cli
