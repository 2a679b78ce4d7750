#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <deque>
#include <iterator>
#include <map>
#include <set>

#include "proto/base/at_once.h"
#include "proto/base/text/utf8.h"
#include "proto/base/text/words.h"
#include "proto/snapshots/ring_time.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/frame/where.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/output/times.h"
#include "tools/cli/retention/removed.h"
#include "tools/cli/retention/restore_choice.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kRestoredAtOnce = 32, kRestoredDirectoriesAtOnce = 16;
/// By then the partitions of a large directory have told its inode of their changes, which moves its mtime.
constexpr Duration kPartitionsToldWithin = 1500ms;

constexpr std::string_view kIsMoreOpen =
    "the directory that has this name now is open to more users than the removed one: restrict it, or restore with "
    "--to";

struct RestoreAsked {
  std::string path, to, at;
  bool recursive = false, dry_run = false;
};

/// Takes up to kRestoredDirectoriesAtOnce from the end. Going depth first keeps few directories waiting.
template <class Directory>
std::vector<Directory> take_last(std::vector<Directory>& waiting) {
  const auto first = waiting.end() - static_cast<std::ptrdiff_t>(std::min(waiting.size(), kRestoredDirectoriesAtOnce));
  std::vector<Directory> taken(std::make_move_iterator(first), std::make_move_iterator(waiting.end()));
  waiting.erase(first, waiting.end());
  return taken;
}

/// An inode and the time of its removal, or 0 for a directory of today.
using ItemKey = std::pair<Ino, std::int64_t>;

struct Chosen {
  std::vector<ItemKey> keys;  ///< These are sorted.
  std::uint64_t removed = 0;  ///< So many of them are in the trash.
  std::int64_t moment = 0;
  std::optional<bool> first_is_directory;  ///< Of the first removed item, if there is any.

  bool has(const Item& item) const {
    return std::ranges::binary_search(keys, ItemKey(item.ino, item.removed ? item.removed->what.at() : 0));
  }
};

/// Reads the trash for the first time, to choose from it. Without a `reader` only the tops count.
awaitable<Result<Chosen>> read_and_choose(Runtime& runtime, TrashReader* reader, const std::vector<Item>& tops,
                                          std::optional<std::int64_t> at) {
  std::deque<ItemFacts> facts;
  std::vector<std::pair<Item, std::size_t>> waiting;
  std::set<Ino> seen;
  const auto add = [&](const std::vector<Item>& items, std::size_t parent) {
    for (const auto& item : items) {
      if (reader != nullptr && item.is_directory && seen.insert(item.ino).second)
        waiting.emplace_back(item, facts.size());
      facts.push_back(ItemFacts::of(item, parent));
    }
  };
  for (add(tops, ItemFacts::kTop); !waiting.empty(); show_status(fmt::format("{} entries so far", facts.size()))) {
    const auto dirs = take_last(waiting);
    CO_TRY_VOID(co_await at_once(runtime, dirs.size(), dirs.size(), [&](std::size_t i) -> awaitable<Result<void>> {
      CO_TRY(const auto items, co_await reader->items_in(dirs[i].first));
      add(items, dirs[i].second);
      co_return Result<void>();
    }));
  }
  show_status("");
  const auto choice = choose(facts, at);
  if (choice.temporary > 0)
    fmt::print(stderr,
               "Note: {} left in the trash as temporary, because the creator removed them within minutes. "
               "chordfs trash lists them, and restore takes them by name.\n",
               count_text(choice.temporary, "name"));
  Chosen chosen{.keys = {}, .removed = 0, .moment = choice.moment, .first_is_directory = {}};
  for (std::size_t i = 0; i < facts.size(); ++i) {
    if (!choice.chosen[i]) continue;
    chosen.keys.emplace_back(facts[i].ino, facts[i].at);
    chosen.removed += facts[i].is_removed ? 1 : 0;
    if (facts[i].is_removed && !chosen.first_is_directory) chosen.first_is_directory = bool{facts[i].is_directory};
  }
  std::ranges::sort(chosen.keys);
  co_return chosen;
}

/// Reads the trash again, and brings the chosen items back, each directory before what was in it.
class Restorer {
 public:
  /// With `dry_run` nothing is changed.
  Restorer(FileSystem& files, TrashReader* reader, const Chosen& chosen, bool dry_run)
      : files_(files), reader_(reader), chosen_(chosen), dry_run_(dry_run) {}

  /// `place`: where the path itself goes. In a dry run its directory may be 0: one that would have to come back first.
  awaitable<Result<void>> run(const std::vector<Item>& tops, EntryPlace place) {
    for (const auto& top : tops)
      if (chosen_.has(top)) CO_TRY_VOID(co_await restore(top, place, place.dir == 0));
    while (!waiting_.empty()) {
      const auto dirs = take_last(waiting_);
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), dirs.size(), dirs.size(),
                                   [&](std::size_t i) { return fill(dirs[i]); }));
    }
    show_status("");
    if (left_.empty() && met_ < chosen_.removed)
      left_[tops.front().path] =
          fmt::format("{} of its names have expired or were moved while this command ran", chosen_.removed - met_);
    co_return Result<void>();
  }

  std::uint64_t count() const { return count_; }
  const std::set<std::string>& would_restore() const { return would_restore_; }
  /// What stays in the trash or has left it, by path, and why.
  const std::map<std::string, std::string>& left() const { return left_; }

 private:
  struct Directory {
    Item item;
    Ino now = 0;  ///< This stands for it by now.

    bool has_come_back() const { return item.removed && now == item.ino; }
  };

  /// Names of one file that came back at once would each be charged to the quota.
  awaitable<Result<void>> restore_in_turn(const Item& item, EntryPlace place) {
    while (!restoring_.insert(item.ino).second) co_await restored_.wait();
    const AtEnd done([&] {
      restoring_.erase(item.ino);
      restored_.notify_all();
    });
    co_return co_await files_.restore(*item.removed, place.dir, place.name);
  }

  /// Returns true if the item has come back.
  awaitable<Result<bool>> restore(const Item& item, EntryPlace place, bool is_in_removed) {
    Ino now = item.ino;
    Result<void> done;
    met_ += item.removed ? 1 : 0;
    if (item.removed && dry_run_)
      done = co_await try_out(item, place, is_in_removed);
    else if (item.removed)
      done = co_await restore_in_turn(item, place);
    if (done.code() == Errc::exists) {
      // What was in a removed directory goes into the one that has its name now.
      CO_TRY(const auto there, co_await look_at(files_, place));
      now = item.is_directory && there && there->type() == wire::FILE_DIRECTORY ? there->ino() : 0;
      if (now == 0) left_[item.path] = "its name is in use by another file or directory: restore it with --to";
      if (now != 0) {
        const Merge merge{.path = item.path, .removed = item.ino, .today = now};
        CO_TRY(const bool exposes, co_await opens_to_more_users(files_.client(), merge));
        if (exposes) {
          left_[item.path] = kIsMoreOpen;
          co_return false;
        }
      }
    } else if (done.code() == Errc::not_found) {
      now = 0;
      left_[item.path] = "it is no longer in the trash";
    } else if (!done) {
      co_return about(item.path, done.error());
    } else if (item.removed) {
      if (dry_run_) would_restore_.insert(item.path);
      if (++count_ % kRestoredAtOnce == 0) show_status(fmt::format("{} entries restored so far", count_));
    }
    if (reader_ != nullptr && item.is_directory && now != 0 && seen_.insert(item.ino).second)
      waiting_.push_back({item, now});
    co_return item.removed&& now != 0;
  }

  /// Returns what FileSystem::restore() would.
  awaitable<Result<void>> try_out(const Item& item, EntryPlace place, bool is_in_removed) {
    if (!item.size) co_return Error{Errc::not_found, ""};
    if (is_in_removed) co_return Result<void>();
    CO_TRY(const auto there, co_await look_at(files_, std::move(place)));
    co_return there ? Error{Errc::exists, ""} : Result<void>();
  }

  awaitable<Result<void>> fill(const Directory& dir) {
    CO_TRY(auto items, co_await reader_->items_in(dir.item));
    std::erase_if(items, [this](const Item& item) { return !chosen_.has(item); });
    const wire::Removal* first = nullptr;
    CO_TRY_VOID(co_await at_once(
        files_.client().runtime(), items.size(), kRestoredAtOnce, [&](std::size_t i) -> awaitable<Result<void>> {
          const auto place = co_await places_.acquire();
          const auto& item = items[i];
          CO_TRY(const bool is_back, co_await restore(item, {dir.now, item.name}, dir.has_come_back()));
          if (is_back && item.removed->what.has_dir_mtime() &&
              (first == nullptr || item.removed->what.at() < first->at()))
            first = &item.removed->what;
          co_return Result<void>();
        }));
    if (first != nullptr && dir.has_come_back() && !dry_run_)
      CO_TRY_VOID(co_await set_time(dir.now, first->dir_mtime()));
    co_return Result<void>();
  }

  /// A directory that has come back gets the time that it had before the first of these names went.
  awaitable<Result<void>> set_time(Ino dir, std::int64_t mtime) {
    auto& client = files_.client();
    wire::Query query;
    query.mutable_read_partitions()->set_dir(dir);
    CO_TRY(const auto answer, co_await client.query(client.arc_of_ino(dir), std::move(query)));
    if (!answer.partitions().empty()) co_await client.runtime().sleep(kPartitionsToldWithin);
    SetAttributes set;
    set.mtime = mtime;
    CO_TRY_VOID(co_await files_.set_attributes(dir, set));
    co_return Result<void>();
  }

  FileSystem& files_;
  TrashReader* reader_;
  const Chosen& chosen_;
  const bool dry_run_;
  std::vector<Directory> waiting_;
  std::set<Ino> seen_, restoring_;
  Signal restored_;
  Semaphore places_{kRestoredAtOnce};
  std::uint64_t count_ = 0, met_ = 0;
  std::set<std::string> would_restore_;
  std::map<std::string, std::string> left_;
};

awaitable<Result<void>> check_merges(Client& client, const Item& top) {
  for (const auto& merge : top.merges) {
    CO_TRY(const bool exposes, co_await opens_to_more_users(client, merge));
    if (exposes) co_return Error{Errc::not_permitted, fmt::format("{}: {}", printable(merge.path), kIsMoreOpen)};
  }
  co_return Result<void>();
}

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
    for (const auto& path : restorer.would_restore()) {
      names.emplace_back(utf8(path));
      if (!as_json) fmt::print("{}\n", shown(path));
    }

  const auto count = restorer.count();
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
    CO_TRY(const auto now, co_await ring_time(dynamic_cast<RingClient&>(files.client())));
    CO_TRY(at, parse_moment(asked.at, now.latest));
  }
  CO_TRY(auto way, co_await find_way(files, asked.path));
  auto items = std::move(way.ends);
  // What was removed from a directory of today has no other place to go to.
  if (!asked.to.empty() || !asked.recursive) std::erase_if(items, [](const Item& item) { return !item.removed; });
  TrashReader trash(files, TrashReader::Depth::all, TrashReader::Names::checked);
  auto* reader = asked.recursive ? &trash : nullptr;
  if (reader != nullptr) CO_TRY_VOID(co_await reader->prepare(items));
  CO_TRY(const auto chosen, co_await read_and_choose(files.client().runtime(), reader, items, at));
  if (!chosen.first_is_directory)
    co_return Error{Errc::not_found,
                    fmt::format("{}: nothing {} is in the trash{}: see chordfs trash", printable(asked.path),
                                asked.recursive ? "from this path or its subdirectories" : "of this name",
                                at ? " that existed at that time" : "")};
  if (*chosen.first_is_directory && !asked.recursive) co_return needs_recursive(asked.path);
  for (const auto& item : items)
    if (asked.to.empty() && chosen.has(item)) CO_TRY_VOID(co_await check_merges(files.client(), item));
  const auto& top = *std::ranges::find_if(items, [&](const Item& item) { return chosen.has(item); });
  CO_TRY(auto place, asked.to.empty() ? co_await old_place(files, way.from, top, asked)
                                      : co_await resolve_target(files, asked.to, top.name));
  Restorer restorer(files, reader, chosen, asked.dry_run);
  CO_TRY_VOID(co_await restorer.run(items, std::move(place)));
  co_return report(restorer, asked, chosen.moment, as_json);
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
