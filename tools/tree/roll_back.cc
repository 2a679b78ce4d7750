#include "tools/tree/roll_back.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "proto/base/at_once.h"
#include "proto/base/range_set.h"
#include "proto/snapshots/tree_view.h"
#include "proto/wire/map_pages.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/tree/attributes.h"
#include "tools/tree/caller.h"
#include "tools/tree/class_walk.h"
#include "tools/tree/holes.h"
#include "tools/tree/paths.h"
#include "tools/tree/snapshot_pin.h"
#include "tools/tree/sums.h"

namespace chordfs::cli {

namespace {
constexpr std::size_t kCopiedAtOnce = 16, kCopiedPieceBytes = 1U << 20;

/// This is no whole command, because a path of the ring may mean another place on the command line.
std::string options_for(const wire::Amount& quota) {
  const auto size = quota.bytes() != 0 ? fmt::format(" --size {}", quota.bytes()) : "";
  return "chordfs quota set with" + size + (quota.files() != 0 ? fmt::format(" --files {}", quota.files()) : "");
}

bool has_same_access(const wire::Attr& a, const wire::Attr& b) {
  return a.mode() == b.mode() && a.uid() == b.uid() && a.gid() == b.gid() && a.acl() == b.acl();
}

/// Undoes restrict_to(), unless the directory has got the attributes of the snapshot since.
awaitable<Result<void>> reopen(FileSystem& files, wire::Attr before, wire::Attr then, bool has_copied) {
  CO_TRY(const auto now, co_await files.get_attributes(before.ino()));
  if (now.mode() == before.mode() || (has_copied && has_same_access(now, then))) co_return Result<void>();
  if (has_copied)
    co_return Error{Errc::not_permitted,
                    "it may hold restored files that other users must not read. Run the command again"};
  CO_TRY_VOID(co_await files.set_attributes(before.ino(), {.mode = before.mode()}));
  co_return Result<void>();
}

class RollBack {
 public:
  RollBack(FileSystem& files, Undo& undo, RollBackPlan plan, const RollBackTarget& target)
      : files_(files), undo_(undo), plan_(std::move(plan)), target_(target) {}

  awaitable<Result<RolledBack>> run() {
    if (!target_.is_in_place())
      undo_.add("complete " + printable(target_.path),
                [place = target_.place](FileSystem& files) { return check_absent(files, place); });
    undo_.add("remove unfinished copies (.chordfs-restore-*)",
              [unfinished = unfinished_](FileSystem& files) { return remove_unfinished(files, unfinished); });
    CO_TRY_VOID(co_await lift_quotas());
    // What comes back must not be readable through a directory that was opened to more users since.
    for (const auto& dir : plan_.directories) {
      if (dir.today.ino() == 0 || (dir.today.flags() & kFlagsSticking) != 0) continue;
      if (has_same_access(dir.today, dir.then) && !dir.today.acl()) continue;
      CO_TRY(const auto xattrs, co_await read_xattrs(files_, dir.then));
      undo_.add(fmt::format("give {} its mode {:o} back", printable(dir.path), dir.today.mode()),
                [today = dir.today, then = dir.then, has_copied = has_copied_](FileSystem& files) {
                  return reopen(files, today, then, *has_copied);
                });
      CO_TRY_VOID(co_await restrict_to(files_, dir.today, {dir.then, xattrs}));
    }
    for (const auto& dir : plan_.directories) CO_TRY_VOID(co_await remove_from(dir));
    *has_copied_ = true;
    for (auto& dir : plan_.directories) {
      if (dir.today.ino() == 0) {
        const bool is_top = &dir == &plan_.directories.front();
        const auto place = is_top ? target_.place : EntryPlace{plan_.directories[dir.parent].today.ino(), dir.name};
        auto made = co_await make(dir.then, place);
        if (!made) co_return about(dir.path, made.error());
        dir.today = *std::move(made);
        if (dir.then.is_class_root()) CO_TRY_VOID(co_await restore_class(dir));
      }
      CO_TRY_VOID(co_await copy_into(dir));
    }

    for (const auto& [ino, flags] : flags_) {
      SetAttributes set;
      set.flags = flags;
      CO_TRY_VOID(co_await files_.set_attributes(ino, set));
    }
    // Last, because each name that comes or goes moves a directory's time, and a flag may forbid it.
    for (const auto& dir : plan_.directories) {
      if (dir.today.read_only()) continue;
      const auto done = co_await restore_attributes(dir.then, dir.today.ino());
      if (!done) co_return about(dir.path, done.error());
    }
    show_status("");
    const auto limited = co_await restore_quotas();
    if (limited.code() == Errc::not_permitted && !target_.is_in_place())
      fmt::print(stderr, "Note: subdirectories of {} had quotas, which only an administrator can set.\n",
                 printable(target_.path));
    else
      CO_TRY_VOID(limited);
    counts_.unchanged = plan_.unchanged;
    co_return counts_;
  }

 private:
  using Directory = RollBackPlan::Directory;
  using Unfinished = std::shared_ptr<std::set<fs::EntryPlace>>;

  static awaitable<Result<void>> remove_unfinished(FileSystem& files, Unfinished unfinished) {
    for (const auto& place : *unfinished) CO_TRY_VOID(co_await remove_all(files, {place.dir, place.name}, place.name));
    co_return Result<void>();
  }

  static awaitable<Result<void>> check_absent(FileSystem& files, EntryPlace place) {
    CO_TRY(const auto there, co_await look_at(files, std::move(place)));
    if (!there) co_return Result<void>();
    co_return Error{Errc::exists, "it may hold only a part of the snapshot. Remove it, and run the command again"};
  }

  awaitable<Result<void>> check_exclusive() const {
    if (target_.check_exclusive) co_return co_await target_.check_exclusive();
    co_return Result<void>();
  }

  /// A quota of today that is to change must not stop the copying.
  awaitable<Result<void>> lift_quotas() {
    if (!target_.is_in_place() || std::ranges::none_of(plan_.directories, &Directory::changes_quota))
      co_return Result<void>();
    // This changes nothing, and fails if this user may not set quotas.
    const auto& top = plan_.directories.front();
    if (auto may = co_await set_quota(files_.client(), top.today.ino(), top.today.quota()); !may)
      co_return Error{may.code(), fmt::format("the restore has to change quotas of {} or its subdirectories, but "
                                              "setting a quota failed: {}. Nothing was changed",
                                              printable(top.path), may.error().context)};

    for (const auto& dir : plan_.directories) {
      if (!dir.changes_quota || !dir.today.has_quota()) continue;
      undo_.add(fmt::format("give {} its quota back ({})", printable(dir.path), options_for(dir.today.quota())),
                [attr = dir.today](FileSystem& files) { return set_quota(files.client(), attr.ino(), attr.quota()); });
      CO_TRY_VOID(co_await set_quota(files_.client(), dir.today.ino(), {}));
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> restore_quotas() {
    const auto gets_quota = [](const Directory& dir) { return dir.changes_quota && dir.then.has_quota(); };
    if (std::ranges::any_of(plan_.directories, gets_quota))
      CO_TRY_VOID(co_await prepare_for_quota(dynamic_cast<RingClient&>(files_.client()),
                                             plan_.directories.front().today.ino()));
    for (const auto& dir : plan_.directories) {
      if (!gets_quota(dir)) continue;
      const auto done = co_await set_quota(files_.client(), dir.today.ino(), dir.then.quota());
      if (!done) co_return about(dir.path, done.error());
    }
    co_return Result<void>();
  }

  /// A directory that still exists keeps its class of today.
  awaitable<Result<void>> restore_class(const Directory& dir) {
    const auto done = co_await set_directory_class(files_, dir.today.ino(), class_of(dir.then), true);
    if (done.code() != Errc::not_permitted) co_return done;
    show_status("");
    fmt::print(stderr, "Note: {} had a storage class of its own, which only an administrator can set.\n",
               printable(dir.path));
    co_return Result<void>();
  }

  awaitable<Result<void>> remove_from(const Directory& dir) {
    CO_TRY_VOID(co_await check_exclusive());
    auto names = dir.removals;
    counts_.removed += names.size();
    for (const auto& file : dir.copies)
      if ((file.replaces && plan_.is_tight) || (file.replaces_link && plan_.has_quota)) names.push_back(file.name);
    for (const auto& name : names)
      CO_TRY_VOID(co_await remove_all(files_, {dir.today.ino(), name}, joined(dir.path, name)));
    co_return Result<void>();
  }

  awaitable<Result<void>> copy_into(const Directory& dir) {
    // The names of one file come one after the other: the first makes what the others link to.
    std::vector<const RollBackPlan::File*> single, linked;
    for (const auto& file : dir.copies) (file.then.nlink() > 1 ? linked : single).push_back(&file);
    for (const auto* some : {&single, &linked})
      CO_TRY_VOID(co_await at_once(files_.client().runtime(), some->size(), some == &single ? kCopiedAtOnce : 1,
                                   [&](std::size_t i) -> awaitable<Result<void>> {
                                     const auto done = co_await bring_back(dir.today.ino(), *(*some)[i]);
                                     co_return done ? done : about(joined(dir.path, (*some)[i]->name), done.error());
                                   }));
    counts_.copied += dir.copies.size();
    show_status(fmt::format("{} copied", counts_.copied));
    co_return Result<void>();
  }

  awaitable<Result<void>> bring_back(Ino dir, const RollBackPlan::File& file) {
    const auto& then = file.then;
    const auto beside = fmt::format(".chordfs-restore-{:016x}", files_.client().runtime().random());
    unfinished_->insert({dir, beside});
    const auto twin = plan_.links.find(then.ino());
    CO_TRY(const auto made, twin != plan_.links.end() ? co_await files_.link(twin->second, dir, beside)
                                                      : co_await copy(then, {dir, beside}));
    CO_TRY_VOID(co_await check_exclusive());
    CO_TRY_VOID(co_await files_.rename(dir, beside, dir, file.name, Rename::plain, {}, 0, caller()));
    unfinished_->erase({dir, beside});
    if (then.flags() != made.flags()) flags_[made.ino()] = then.flags();
    if (then.nlink() > 1) plan_.links[then.ino()] = made.ino();
    co_return Result<void>();
  }

  /// Only for its owner, until it has its own mode.
  awaitable<Result<wire::Attr>> make(wire::Attr then, EntryPlace place) {
    CO_TRY_VOID(co_await check_exclusive());
    NewObject object{.type = then.type(), .mode = then.mode() & 0700, .rdev = then.rdev(), .target = {}};
    if (then.type() == wire::FILE_SYMLINK) {
      object.mode = then.mode();
      CO_TRY(object.target, co_await files_.read_link(then.ino()));
    }
    co_return co_await files_.make(place.dir, place.name, std::move(object), {.uid = then.uid(), .gid = then.gid()});
  }

  awaitable<Result<wire::Attr>> copy(wire::Attr then, EntryPlace place) {
    CO_TRY(auto made, co_await make(then, std::move(place)));
    if (then.type() == wire::FILE_REGULAR && then.size() > 0) {
      CO_TRY(const auto from, co_await files_.open(then.ino()));
      const auto to = co_await files_.open(made.ino());
      const auto done = to ? co_await copy_contents(from, *to) : to.error();
      co_await files_.release(from.handle);
      if (to) co_await files_.release(to->handle);
      CO_TRY_VOID(done);
    }
    then.set_flags(made.flags());
    CO_TRY_VOID(co_await restore_attributes(then, made.ino()));
    co_return made;
  }

  /// seek() rounds to blocks of 4 KiB, with which the copy would count more in quotas than its original.
  awaitable<Result<RangeSet>> data_of(wire::Attr file) {
    const auto snapshot = files_.snapshot_of(file.ino());
    TreeView view(files_.client(), snapshot.dir, snapshot.cut);
    const auto ino = files_.origin_of(file.ino());
    RangeSet data;
    const auto add = [&](std::uint64_t offset, std::uint64_t length) {
      if (length > 0 && offset < file.size()) data.add({offset, std::min(offset + length, file.size())});
    };
    for (MapPages pages(ino, {0, file.size()}); pages.has_next();) {
      CO_TRY(const auto page, co_await view.ask_existing(ino, pages.next()));
      pages.advance(page);
      add(0, page.inode().inline_data().size());
      for (const auto& extent : page.extents()) add(extent.offset(), extent.length());
    }
    co_return data;
  }

  awaitable<Result<void>> copy_range(const Opened& from, const Opened& to, std::uint64_t at, std::uint64_t end) {
    while (at < end) {
      auto copied = co_await files_.copy(from.handle, at, to.handle, at, end - at);
      if (copied.code() == Errc::not_supported) {
        CO_TRY(auto bytes, co_await files_.read(from.handle, at, std::min<std::uint64_t>(end - at, kCopiedPieceBytes)));
        copied = bytes.size();
        CO_TRY_VOID(co_await files_.write(to.handle, at, std::move(bytes)));
      }
      CO_TRY_VOID(copied);
      if (*copied == 0) co_return Error{Errc::io_error, "the file in the snapshot is shorter than its recorded size"};
      at += *copied;
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> flush_and_set_size(const Opened& to, std::uint64_t bytes) {
    CO_TRY_VOID(co_await files_.flush(to.handle));
    SetAttributes size;
    size.size = bytes;
    CO_TRY_VOID(co_await files_.set_attributes(to.attr.ino(), size));
    co_return Result<void>();
  }

  awaitable<Result<void>> copy_contents(const Opened& from, const Opened& to) {
    CO_TRY(const auto data, co_await data_of(from.attr));
    const auto& ranges = data.all();
    const auto early =
        std::ranges::find_if(ranges, [](auto range) { return range.from > 0 && range.from < kInlineBytesMax; });
    if (early != ranges.end()) {
      CO_TRY_VOID(co_await force_extents(files_, to.handle, 0));
      // The extra byte goes before the rest is copied, because the quota may have no room to spare.
      CO_TRY_VOID(co_await copy_range(from, to, early->from, early->from + 1));
      CO_TRY_VOID(co_await flush_and_set_size(to, early->from + 1));
    }
    for (const auto [begin, end] : ranges) CO_TRY_VOID(co_await copy_range(from, to, begin, end));
    co_return co_await flush_and_set_size(to, from.attr.size());
  }

  awaitable<Result<void>> restore_attributes(wire::Attr then, Ino ino) {
    CO_TRY_VOID(co_await check_exclusive());
    CO_TRY(const auto xattrs, co_await read_xattrs(files_, then));
    CO_TRY_VOID(co_await copy_attributes(files_, ino, {then, xattrs}));
    CO_TRY(const auto today, co_await files_.get_attributes(ino));
    if (then.flags() != today.flags()) CO_TRY_VOID(co_await files_.set_attributes(ino, {.flags = then.flags()}));
    co_return Result<void>();
  }

  FileSystem& files_;
  Undo& undo_;
  RollBackPlan plan_;
  const RollBackTarget& target_;
  Unfinished unfinished_ = std::make_shared<std::set<fs::EntryPlace>>();
  std::shared_ptr<bool> has_copied_ = std::make_shared<bool>(false);
  std::map<Ino, std::uint32_t> flags_;  ///< Of files, set once they have all their names: an immutable one gets none.
  RolledBack counts_;
};
}  // namespace

awaitable<Result<RolledBack>> roll_back(FileSystem& files, Undo& undo, wire::Attr then, RollBackTarget target,
                                        wire::Snapshot snapshot) {
  SnapshotPin pin(files, std::move(snapshot));
  CO_TRY_VOID(co_await pin.acquire(undo));
  CO_TRY(auto plan, co_await plan_roll_back(files, std::move(then), target));
  pin.keep_after_failure();
  files.link_without_charge();
  RollBack all(files, undo, std::move(plan), target);
  CO_TRY(const auto counts, co_await all.run());
  co_await pin.release();
  co_return counts;
}

}  // namespace chordfs::cli
