#include "tools/tree/roll_back_plan.h"

#include <fmt/format.h>

#include <optional>
#include <tuple>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/client/whole_ring.h"
#include "proto/snapshots/compare.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/preallocation.h"
#include "proto/wire/settings.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/tree/sums.h"

namespace chordfs::cli {
namespace {

Error forbidden(const std::string& path, std::string_view why) {
  return {Errc::not_permitted, fmt::format("{} {}. Nothing was changed", printable(path), why)};
}

Result<void> check_flags(const wire::Attr& attr, const std::string& path) {
  if (attr.read_only())
    return forbidden(path, "would have to change, but is a mirror: restore the directories beside it, or with --to");
  if ((attr.flags() & kFlagsSticking) == 0) return {};
  return forbidden(
      path, "would have to change, but is immutable or append-only: run chattr -ia on it first, or restore with --to");
}

/// Whole paths would take memory in proportion to the square of a tree's depth.
std::string path_for_messages(const std::string& directory, const std::string& name) {
  constexpr std::size_t kEndBytes = 1024;
  auto path = joined(directory, name);
  if (path.size() <= 2 * kEndBytes) return path;
  return path.substr(0, path.rfind('/', kEndBytes / 2)) + "/..." + path.substr(path.find('/', path.size() - kEndBytes));
}

class RollBackPlanner {
 public:
  RollBackPlanner(FileSystem& files, SnapshotCut snapshot)
      : files_(files), then_(files.client(), snapshot.dir, snapshot.cut), today_(files.client(), snapshot.dir, 0) {}

  awaitable<Result<RollBackPlan>> run(wire::Attr then, RollBackTarget target) {
    resumes_ = target.resumes;
    const auto above = target.is_in_place() ? target.directory.ino() : target.place.dir;
    CO_TRY(const auto top, co_await files_.get_attributes(above));
    top_class_ = class_of(top);
    const auto writable = co_await files_.check_writable(above);
    if (writable.code() != Errc::read_only) CO_TRY_VOID(writable);
    if (!writable && target.is_in_place()) target.directory.set_read_only(true);
    add({.name = target.place.name,
         .path = target.path,
         .then = std::move(then),
         .today = std::move(target.directory)});
    for (std::size_t i = 0; i < plan_.directories.size(); ++i) {
      CO_TRY_VOID(co_await compare(i));
      show_status(fmt::format("{} directories compared", i + 1));
    }
    show_status("");
    move_charges();
    CO_TRY_VOID(co_await check_room(above));
    co_return std::move(plan_);
  }

 private:
  using Directory = RollBackPlan::Directory;
  using Entries = std::map<std::string, wire::Attr>;
  struct Balance {
    wire::Amount added, removed, replaced;
    void operator+=(const Balance& other) {
      *this = {.added = added + other.added, .removed = removed + other.removed, .replaced = replaced + other.replaced};
    }
  };

  /// A file of today with several names counts at one of them, and at another when that one goes.
  struct Linked {
    wire::Amount amount;
    std::uint64_t names_left = 0;
    /// These are the plan's directories that lose the name at which it counts, and that keep one.
    std::optional<std::size_t> from = {}, to = {};
  };

  static wire::Amount charge_of(const wire::Attr& attr) { return wire::amount_of(used_bytes(attr), 1); }
  static bool is_linked(const wire::Attr& attr) { return attr.type() != wire::FILE_DIRECTORY && attr.nlink() > 1; }
  Linked& linked(const wire::Attr& attr) {
    return linked_.try_emplace(attr.ino(), Linked{.amount = charge_of(attr), .names_left = attr.nlink()}).first->second;
  }

  /// Notes that a name goes from `dir`, which is the plan's directory `index` or lies below it. Returns what that
  /// frees, unless move_charges() accounts for it.
  wire::Amount freed_by(const wire::Attr& attr, Ino dir, std::size_t index) {
    if (!is_linked(attr)) return charge_of(attr);
    auto& file = linked(attr);
    --file.names_left;
    if (attr.parent() == dir || (file.names_left == 0 && !file.from)) file.from = index;
    return {};
  }

  /// A file whose remaining names lie outside frees nothing for certain, because they may be in the same quota.
  void move_charges() {
    for (const auto& [ino, file] : linked_) {
      if (!file.from || (file.names_left > 0 && !file.to)) continue;
      balances_[*file.from].removed = balances_[*file.from].removed + file.amount;
      if (file.to) balances_[*file.to].removed = balances_[*file.to].removed - file.amount;
    }
  }

  void add(Directory dir) {
    dir.changes_quota = !plan_.directories.empty() && dir.then.quota() != dir.today.quota();
    balances_.emplace_back();
    classes_.push_back(dir.today.ino() != 0 ? class_of(dir.today)
                       : classes_.empty()   ? top_class_
                                            : classes_[dir.parent]);
    if (dir.today.ino() == 0) balances_[dir.parent].added = balances_[dir.parent].added + wire::amount_of(0, 1);
    plan_.directories.push_back(std::move(dir));
  }

  awaitable<Result<Entries>> entries_of(const wire::Attr& dir, bool has_snapshots) {
    if (dir.ino() == 0) co_return Entries();
    CO_TRY(auto entries, co_await read_entries(files_, dir.ino()));
    // An entry of this name is hidden by the snapshots, and cannot be changed.
    if (has_snapshots) entries.erase(std::string(kSnapshotsName));
    co_return entries;
  }

  awaitable<Result<void>> compare(std::size_t index) {
    auto dir = plan_.directories[index];
    CO_TRY(const auto then, co_await entries_of(dir.then, dir.today.has_snapshots()));
    CO_TRY(auto today, co_await entries_of(dir.today, dir.today.has_snapshots()));

    for (auto entry = today.begin(); entry != today.end();) {
      if (const auto old = then.find(entry->first); old != then.end() && old->second.type() == entry->second.type()) {
        ++entry;
        continue;
      }
      CO_TRY_VOID(co_await check_removal(index, entry->second, joined(dir.path, entry->first)));
      dir.removals.push_back(entry->first);
      entry = today.erase(entry);
    }

    bool makes_directories = false;
    for (const auto& [name, attr] : then) {
      const auto& there = today[name];
      if (attr.type() != wire::FILE_DIRECTORY) {
        CO_TRY_VOID(
            co_await compare_file(dir, index, {.name = name, .then = attr, .replaces = there.ino() != 0}, there));
        continue;
      }
      makes_directories = makes_directories || there.ino() == 0;
      add({.parent = index, .name = name, .path = path_for_messages(dir.path, name), .then = attr, .today = there});
    }

    // Only the top of a mirror has the attribute.
    if (index > 0 && plan_.directories[dir.parent].today.read_only()) dir.today.set_read_only(true);
    if ((dir.today.flags() & kFlagsSticking) != 0 || dir.today.read_only()) {
      // Flags do not forbid a change of themselves, or of a quota.
      auto wanted = dir.then;
      wanted.set_flags(dir.today.flags());
      *wanted.mutable_quota() = dir.today.quota();
      CO_TRY(const bool is_same, co_await is_unchanged(std::move(wanted), dir.today));
      const bool changes_mirror = dir.today.read_only() && dir.changes_quota;
      if (makes_directories || !dir.removals.empty() || !dir.copies.empty() || !is_same || changes_mirror)
        CO_TRY_VOID(check_flags(dir.today, dir.path));
    }
    plan_.directories[index] = std::move(dir);
    co_return Result<void>();
  }

  awaitable<Result<bool>> is_unchanged(wire::Attr then, const wire::Attr& today) {
    then.set_ino(files_.origin_of(then.ino()));
    // A copy within the ring is cheaper than a comparison of bytes. But these files cannot be replaced, or an earlier
    // run has copied them, or probably only their blocks have moved, perhaps to a class with more space.
    const bool has_moved =
        then.ino() == today.ino() && then.ctime() == today.ctime() && class_of(then) != class_of(today);
    if (!resumes_ && !has_moved && (today.flags() & kFlagsSticking) == 0) co_return is_untouched(then, today);
    co_return co_await are_equal({then_, then}, {today_, today});
  }

  awaitable<Result<void>> compare_file(Directory& dir, std::size_t index, RollBackPlan::File file,
                                       const wire::Attr& today) {
    const auto& then = file.then;
    const auto path = joined(dir.path, file.name);
    const auto twin = twins_.find(then.ino());
    const bool is_first = twin == twins_.end();
    bool stays = file.replaces && !is_first && twin->second == today.ino();
    if (file.replaces && is_first) {
      CO_TRY(stays, co_await is_unchanged(then, today));
    }
    if (is_first && then.nlink() > 1) twins_[then.ino()] = stays ? today.ino() : 0;
    if (stays) {
      if (then.nlink() > 1) plan_.links[then.ino()] = today.ino();
      if (is_linked(today) && (!linked(today).to || today.parent() == dir.today.ino())) linked(today).to = index;
      ++plan_.unchanged;
      co_return Result<void>();
    }

    CO_TRY_VOID(check_flags(today, path));
    if (plan_.links.contains(then.ino())) CO_TRY_VOID(check_flags(then, path));
    file.replaces_link = file.replaces && is_linked(today);
    const auto freed = file.replaces ? freed_by(today, dir.today.ino(), index) : wire::Amount();
    balances_[index].replaced = balances_[index].replaced + freed;
    if (is_first)
      for (auto* sum : {&balances_[index], &by_class_[classes_[index]]})
        sum->added = sum->added + wire::amount_of(used_bytes(then), 1);
    dir.copies.push_back(std::move(file));
    co_return Result<void>();
  }

  /// Notes what the removal of this file or tree from the plan's directory `index` frees.
  awaitable<Result<void>> check_removal(std::size_t index, wire::Attr top, std::string top_path) {
    std::vector<std::tuple<Ino, wire::Attr, std::string>> left;
    left.emplace_back(plan_.directories[index].today.ino(), std::move(top), std::move(top_path));
    while (!left.empty()) {
      const auto [dir, attr, path] = std::move(left.back());
      left.pop_back();
      CO_TRY_VOID(check_flags(attr, path));
      if (attr.has_snapshots())
        co_return forbidden(path,
                            "would have to be removed, but has snapshots: remove them first (see chordfs snapshot ls), "
                            "or restore with --to");
      balances_[index].removed = balances_[index].removed + freed_by(attr, dir, index);
      auto& of_class = by_class_[class_of(attr)].removed;
      if (!is_linked(attr) || linked(attr).names_left == 0) of_class = of_class + charge_of(attr);
      if (attr.type() != wire::FILE_DIRECTORY) continue;
      CO_TRY(auto entries, co_await read_entries(files_, attr.ino()));
      for (auto& [name, below] : entries)
        left.emplace_back(attr.ino(), std::move(below), path_for_messages(path, name));
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> check_quota(const wire::Attr& dir, const Balance& balance) {
    if (!dir.has_quota() || is_zero(balance.added)) co_return Result<void>();
    if (!std::exchange(plan_.has_quota, true)) CO_TRY_VOID(co_await settle_sums(files_.client()));
    CO_TRY(const auto used, co_await read_sum(files_.client(), dir.ino()));
    const auto peak = used.sum() - balance.removed + balance.added;
    const auto& limit = dir.quota();
    plan_.is_tight = plan_.is_tight || !fits(peak, limit, limit);
    if (fits(peak - balance.replaced, limit, limit)) co_return Result<void>();
    const auto path = (co_await known_path(files_.client(), dir.ino())).value_or(fmt::format("inode {:x}", dir.ino()));
    co_return Error{
        Errc::over_quota,
        fmt::format("{} would hold {}, which its quota does not allow: see chordfs quota ls. Nothing was changed",
                    printable(path), amount_text(peak - balance.replaced))};
  }

  /// `above`: the quotas of this directory and of those above it limit the whole tree.
  awaitable<Result<void>> check_room(Ino above) {
    for (auto i = plan_.directories.size() - 1; i > 0; --i) {
      const auto& dir = plan_.directories[i];
      if (!dir.changes_quota) CO_TRY_VOID(co_await check_quota(dir.today, balances_[i]));
      balances_[dir.parent] += balances_[i];
    }
    const auto& all = balances_.front();
    for (int level = 0; above != 0 && level < kLevelsMax; ++level) {
      CO_TRY(const auto dir, co_await files_.get_attributes(above));
      CO_TRY_VOID(co_await check_quota(dir, all));
      above = above == kRootIno ? 0 : dir.parent();
    }
    co_return co_await check_free_space();
  }

  /// A copy gets the class of its directory. Classes with one tag share their space.
  awaitable<Result<void>> check_free_space() {
    StorageClasses classes;
    if (std::ranges::any_of(by_class_, [](const auto& one) { return one.first != kDefaultClass; })) {
      CO_TRY(classes, co_await read_classes(files_.client()));
    }
    for (const auto& [number, own] : by_class_) {
      if (own.added.bytes() == 0) continue;
      Balance all;
      for (const auto& [other, balance] : by_class_)
        if (class_tag(classes, other) == class_tag(classes, number)) all += balance;
      CO_TRY(const auto space, co_await files_.client().recent_space(number));
      const auto needed = all.added.bytes() - all.removed.bytes();
      // A replaced file frees nothing for certain, because it may share its blocks with the snapshot.
      if (std::cmp_less_equal(needed, space.bytes_free)) continue;
      co_return Error{
          Errc::disk_full,
          fmt::format("{} have to be copied, but {} has only {} free: add nodes or remove files. Nothing was changed",
                      human(bytes_of(all.added)),
                      number == kDefaultClass ? "the ring" : "class " + class_name(classes, number),
                      human(space.bytes_free))};
    }
    co_return Result<void>();
  }

  FileSystem& files_;
  TreeView then_, today_;
  RollBackPlan plan_;
  /// These two go with the plan's directories.
  std::vector<Balance> balances_;
  std::vector<ClassNumber> classes_;
  ClassNumber top_class_ = kDefaultClass;
  std::map<ClassNumber, Balance> by_class_;
  std::map<Ino, Ino> twins_;  ///< These files of the snapshot have several names. 0: the first one is copied.
  std::map<Ino, Linked> linked_;
  bool resumes_ = false;
};

}  // namespace

awaitable<Result<RollBackPlan>> plan_roll_back(FileSystem& files, wire::Attr then, RollBackTarget target) {
  RollBackPlanner planner(files, files.snapshot_of(then.ino()));
  co_return co_await planner.run(std::move(then), std::move(target));
}

}  // namespace chordfs::cli
