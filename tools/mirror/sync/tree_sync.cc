#include "tools/mirror/sync/tree_sync.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "proto/base/at_once.h"
#include "proto/base/lru.h"
#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/snapshots/catalog.h"
#include "proto/snapshots/compare.h"
#include "proto/snapshots/tree_diff.h"
#include "proto/wire/epochs.h"
#include "proto/wire/posix/amount.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "tools/mirror/sync/file_sync.h"
#include "tools/mirror/sync/tree_walk.h"
#include "tools/tree/attributes.h"

namespace chordfs::mirror {

namespace {
/// Past this, the whole directory is compared.
TUNABLE(std::size_t, kMirrorChangesPerDirectoryMax, 2000, 1);
constexpr std::size_t kPathsAtOnce = 128, kRememberedMax = 50'000;

std::pair<std::string, std::string> split_last(const std::string& path) {
  const auto slash = path.rfind('/');
  if (slash == std::string::npos) return {"", path};
  return {path.substr(0, slash), path.substr(slash + 1)};
}

awaitable<Result<wire::Attr>> entry_of(TreeView& view, fs::EntryPlace place) {
  CO_TRY(auto found, co_await view.find(place.dir, {name_hash(place.name)}));
  co_return std::move(found[place.name]);
}

class TreeSync {
 public:
  TreeSync(SyncTask task, Transfer& transfer) : task_(std::move(task)), transfer_(transfer) {}

  awaitable<Result<Synced>> run() {
    Inode top;
    CO_TRY(top.newer, co_await newer_.top());
    CO_TRY(top.older, co_await older_.top());
    CO_TRY(top.copy, co_await files_.get_attributes(task_.copy.dir()));
    if (is_incremental_ && !task_.walks) CO_TRY_VOID(co_await find_changes());
    if ((top.copy.flags() & kFlagsSticking) != 0) CO_TRY_VOID(co_await set_flags(files_, top.copy.ino(), 0));
    CO_TRY(const auto details, co_await read_details({newer_, top.newer}));
    CO_TRY_VOID(co_await cli::restrict_to(files_, top.copy, {top.newer, details.xattrs}));
    CO_TRY_VOID(co_await staging_.open());
    CO_TRY_VOID(co_await sync_entries("", top));
    CO_TRY_VOID(co_await finish_closed_files());
    CO_TRY_VOID(co_await staging_.close());
    CO_TRY_VOID(co_await sync_attributes(top, details.xattrs));
    if ((top.copy.flags() | top.newer.flags()) != 0)
      CO_TRY_VOID(co_await set_flags(files_, top.copy.ino(), top.newer.flags()));
    CO_TRY_VOID(co_await files_.sync_all());
    // What was read counts only if the snapshots are still there.
    for (auto* view : {&older_, &newer_, &copy_}) CO_TRY_VOID(co_await view->top());
    co_return Synced{.names = std::move(synced_), .has_broken_names = has_broken_names_, .has_skipped = has_skipped_};
  }

 private:
  using Pair = TreeWalk::Pair;
  using Place = fs::EntryPlace;
  /// This is one inode of the newer snapshot. `older` is empty if it is new.
  struct Inode {
    wire::Attr older, newer, copy;
    std::string old_path;
    bool is_fresh = false;  ///< The copy was made just now.
    /// It may still have names that it is to lose, or that lie in directories whose permissions are not yet right.
    bool has_other_names = false;
    /// It lies at or below a broken name, so its number does not identify its copy. Each round copies it anew.
    bool is_detached = false;
    const Pair* found_in = nullptr;
  };

  // ---- What to look at ----

  awaitable<Result<void>> find_changes() {
    auto changed = co_await list_changed_names(
        task_.source,
        {.dir = task_.newer.dir(), .older = older_.cut(), .newer = newer_.cut(), .names_max = kMirrorChangesMax},
        {&older_, &newer_});
    if (changed.code() == Errc::not_supported) co_return Result<void>();
    CO_TRY_VOID(changed);
    auto next = changed->begin();
    CO_TRY_VOID(co_await at_once(runtime_, changed->size(), kPathsAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await newer_.path_of(next++->first));
      co_return transfer_.check();
    }));
    if (newer_.lacks_names()) co_return Result<void>();

    auto& wanted = wanted_.emplace();
    std::map<Ino, decltype(wanted.begin())> by_ino{{task_.newer.dir(), wanted.try_emplace("").first}};
    wanted[""].hashes = std::move((*changed)[task_.newer.dir()]);
    for (const auto& dir : newer_.directories()) {
      auto& [above, of_parent] = *by_ino.at(dir.parent());
      const auto own = by_ino[dir.dir()] = wanted.try_emplace(path_below(above, dir.name())).first;
      own->second.hashes = std::move((*changed)[dir.dir()]);
      const auto hash = name_hash(dir.name());
      // A directory whose entries change needs its time back, even if its inode is not listed.
      if (!own->second.hashes.empty()) of_parent.hashes.insert(hash);
      if (of_parent.hashes.contains(hash)) continue;
      auto& passed = of_parent.passed[dir.name()];
      passed.set_ino(dir.dir());
      passed.set_type(wire::FILE_DIRECTORY);
    }
    co_return Result<void>();
  }

  awaitable<Result<void>> sync_entries(std::string path, const Inode& dir) {
    const TreeWalk::Selection* only = nullptr;
    if (wanted_ && dir.older.ino() != 0) {
      const auto found = wanted_->find(path);
      if (found == wanted_->end()) co_return Result<void>();
      if (found->second.hashes.size() <= kMirrorChangesPerDirectoryMax) only = &found->second;
    }
    co_return co_await walk_.for_each_name(
        {"", std::move(path), dir.older, dir.newer, false, dir.found_in}, only,
        [&](const Pair& pair) { return pair.is_passed ? pass(dir, pair) : sync_name(dir, pair); });
  }

  awaitable<Result<void>> pass(const Inode& dir, const Pair& pair) {
    REACHED("round passes a directory without reading it");
    Inode inode{.older = pair.left, .newer = pair.right, .found_in = pair.above};
    CO_TRY(inode.copy, co_await look_up(files_, {dir.copy.ino(), pair.name}));
    if (!is_directory(inode.copy)) co_return lost_copy();
    co_return co_await sync_entries(pair.path, inode);
  }

  // ---- Names ----

  awaitable<Result<void>> sync_name(const Inode& dir, const Pair& pair) {
    if (pair.name == kSnapshotsName && dir.copy.has_snapshots()) {
      has_skipped_ = has_skipped_ || pair.right.ino() != 0;
      if (pair.right.ino() != 0)
        spdlog::warn("{} is not mirrored, because its directory has snapshots here. Rename it at the primary",
                     printable(pair.path));
      co_return Result<void>();
    }
    const Place place{dir.copy.ino(), pair.name};
    Inode inode{.newer = pair.right, .found_in = pair.above};
    CO_TRY(const bool is_broken, co_await is_broken_in(newer_, dir.newer, pair.name, pair.right));
    has_broken_names_ = has_broken_names_ || is_broken;
    inode.is_detached = dir.is_detached || is_broken;
    if (inode.is_detached) {
      note_synced(dir, pair);
      co_return co_await replace(place, pair, std::move(inode));
    }
    CO_TRY(const bool was_broken, co_await is_broken_in(older_, dir.older, pair.name, pair.left));
    CO_TRY(const bool was_skipped, pair.name == kSnapshotsName ? co_await lacks_copy(dir, pair) : Result<bool>(false));
    // A full copy keeps the directories, with their snapshots.
    bool stays =
        !was_broken && !was_skipped &&
        (is_incremental_ ? pair.left.ino() == pair.right.ino() : is_directory(pair.left) && is_directory(pair.right));
    if (stays && !is_directory(pair.left) && !is_untouched(pair.left, pair.right)) {
      CO_TRY(const auto before, co_await entry_of(copy_, place));
      CO_TRY(const bool is_shared, co_await is_linked_outside(before));
      stays = !is_shared;
    }
    if (stays) inode.older = pair.left;
    if (stays && is_unchanged(inode)) co_return Result<void>();
    note_synced(dir, pair);
    if (!stays && pair.left.ino() != 0) CO_TRY_VOID(co_await vacate(place, pair.left));
    if (pair.right.ino() == 0) co_return Result<void>();

    // The names of one file take turns.
    while (!busy_.insert(pair.right.ino()).second) co_await not_busy_.wait();
    const AtEnd done([&] {
      busy_.erase(pair.right.ino());
      not_busy_.notify_all();
    });
    if (!stays) CO_TRY_VOID(co_await find_older(inode));
    inode.has_other_names = !is_directory(inode.newer) && (stays ? inode.older.nlink() > 1 : inode.older.ino() != 0);
    if (inode.has_other_names) CO_TRY_VOID(co_await note_if_equal(inode));
    // Whatever has the name now is right: it stays, or an interrupted run has put it there.
    if (!dir.is_fresh) {
      CO_TRY(inode.copy, co_await look_up(files_, place));
    }
    if (inode.copy.ino() == 0 && stays) co_return lost_copy();
    if (inode.copy.ino() == 0)
      CO_TRY_VOID(inode.older.ino() != 0 ? co_await move_here(inode, place) : co_await make_here(inode, place));
    if (inode.copy.type() != inode.newer.type()) co_return lost_copy();
    co_return co_await sync_inode(pair.path, inode);
  }

  awaitable<Result<bool>> lacks_copy(const Inode& dir, const Pair& pair) {
    if (pair.left.ino() == 0) co_return false;
    CO_TRY(const auto before, co_await entry_of(copy_, {dir.copy.ino(), pair.name}));
    co_return before.ino() == 0;
  }

  /// Such a file is replaced and not changed, because its other names are not the mirror's.
  awaitable<Result<bool>> is_linked_outside(wire::Attr copy) {
    if (is_directory(copy) || copy.nlink() <= 1) co_return false;
    if (const auto* known = linked_outside_.find(copy.ino())) co_return *known;
    copy_.trim_paths(kRememberedMax);
    CO_TRY(const auto names, co_await copy_.names_of(copy.ino(), copy.nlink()));
    REACHED_IF(names.size() < copy.nlink(), "file with a name outside the mirror is replaced");
    linked_outside_.put(copy.ino(), names.size() < copy.nlink());
    co_return names.size() < copy.nlink();
  }

  static awaitable<Result<bool>> is_broken_in(TreeView& view, const wire::Attr& dir, const std::string& name,
                                              const wire::Attr& attr) {
    if (epoch_of_cut(view.cut()) == 0 || attr.ino() == 0) co_return false;
    if (attr.nlink() == 0) co_return true;
    CO_TRY(const bool is_known, co_await view.knows_name(attr, dir.ino(), name));
    co_return !is_known;
  }

  awaitable<Result<void>> replace(const Place& place, const Pair& pair, Inode inode) {
    if (pair.left.ino() != 0) CO_TRY_VOID(co_await vacate(place, pair.left));
    if (pair.right.ino() == 0) co_return Result<void>();
    CO_TRY(inode.copy, co_await look_up(files_, place));
    if (inode.copy.ino() == 0) CO_TRY_VOID(co_await make(inode, place));
    co_return co_await sync_inode(pair.path, inode);
  }

  /// A change of any other name is foreign. New directories are not checked for that.
  void note_synced(const Inode& dir, const Pair& pair) {
    transfer_.count_inode();
    if (!synced_ || dir.is_fresh) return;
    (*synced_)[split_last(pair.path).first].insert(name_hash(pair.name));
    // Directories come on top of the changed names.
    if (++synced_count_ > 2 * kMirrorChangesMax) synced_.reset();
  }

  /// A file that has only been renamed or linked stays readable throughout.
  awaitable<Result<void>> note_if_equal(const Inode& inode) {
    if (done_.contains(inode.newer.ino()) || closed_.contains(inode.newer.ino())) co_return Result<void>();
    CO_TRY(const bool is_equal, co_await are_equal({older_, inode.older}, {newer_, inode.newer}));
    if (is_equal) done_.put(inode.newer.ino(), true);
    co_return Result<void>();
  }

  static Error lost_copy() {
    return {Errc::corrupt, "its copy was changed by something else: run chordfs mirror sync --full"};
  }

  /// Takes the name away from the inode that had it before the round, unless that has happened.
  awaitable<Result<void>> vacate(const Place& place, const wire::Attr& older) {
    CO_TRY(const auto before, co_await entry_of(copy_, place));
    bool is_needed = is_directory(before);
    if (!is_needed && is_incremental_) {
      CO_TRY(const auto names, co_await names_in(newer_, older.ino()));
      is_needed = !names.empty();
    }
    Semaphore::Hold turn;
    if (is_directory(before) || older.nlink() > 1) turn = co_await moving_.acquire();
    CO_TRY(const auto now, co_await look_up(files_, place));
    if (now.ino() != before.ino() || now.ino() == 0) co_return Result<void>();
    CO_TRY_VOID(co_await staging_.unlock(now));
    if (is_needed) {
      CO_TRY(const auto staged, co_await staging_.place_for(Staging::Kind::moved, now.ino()));
      CO_TRY(const auto twin, co_await look_up(files_, staged));
      if (twin.ino() == 0)
        co_return co_await files_.rename(place.dir, place.name, staged.dir, staged.name, Rename::plain);
    }
    co_return co_await files_.unlink(place.dir, place.name);
  }

  static awaitable<Result<std::vector<TreeView::Name>>> names_in(TreeView& view, Ino ino) {
    view.trim_paths(kRememberedMax);
    return view.names_of(ino, 1);
  }

  awaitable<Result<void>> find_older(Inode& inode) {
    if (!is_incremental_) co_return Result<void>();
    CO_TRY(auto names, co_await names_in(older_, inode.newer.ino()));
    if (!names.empty() && may_have_skipped(names.front().path)) {
      CO_TRY(names, co_await older_.names_of(inode.newer.ino(), kLinksMax));
    }
    for (const auto& name : names) {
      if (walk_.leaves_out(name.path)) continue;
      const auto copy = co_await old_copy_at(name.path);
      if (copy.code() == Errc::corrupt && may_have_skipped(name.path)) continue;
      CO_TRY_VOID(copy);
      CO_TRY(const bool is_shared, co_await is_linked_outside(*copy));
      if (is_shared) break;
      inode.old_path = name.path;
      CO_TRY(inode.older, co_await entry_of(older_, {name.dir, name.name}));
      break;
    }
    co_return Result<void>();
  }

  static bool may_have_skipped(const std::string& path) {
    const auto whole = fmt::format("/{}/", path);
    return whole.contains(fmt::format("/{}/", kSnapshotsName)) || whole.starts_with(fmt::format("/{}/", kRemovedName));
  }

  /// Returns the local inode that had this path before the round.
  awaitable<Result<Ino>> copy_at(std::string path) {
    if (path.empty()) co_return task_.copy.dir();
    if (const auto* known = copies_.find(path)) co_return *known;
    CO_TRY(const auto found, co_await old_copy_at(std::move(path)));
    co_return found.ino();
  }

  awaitable<Result<wire::Attr>> old_copy_at(std::string path) {
    const auto [above, name] = split_last(path);
    CO_TRY(const auto dir, co_await copy_at(above));
    CO_TRY(auto found, co_await entry_of(copy_, {dir, name}));
    if (found.ino() == 0) co_return lost_copy();
    if (is_directory(found)) copies_.put(path, found.ino());
    co_return found;
  }

  /// All directories above `place` are where they belong, so no move makes a loop.
  awaitable<Result<void>> move_here(Inode& inode, const Place& place) {
    CO_TRY(const auto ino, co_await copy_at(inode.old_path));
    CO_TRY(inode.copy, co_await files_.get_attributes(ino));
    CO_TRY_VOID(co_await staging_.unlock(inode.copy));
    // The new place may be open to users who must not see what it holds now.
    if (is_directory(inode.copy) || !is_done(inode)) CO_TRY_VOID(co_await cli::close_to_all(files_, inode.copy));
    if (!is_directory(inode.copy)) {
      CO_TRY(inode.copy, co_await files_.link(ino, place.dir, place.name));
      co_return Result<void>();
    }
    const auto [above, name] = split_last(inode.old_path);
    Place from{0, name};
    CO_TRY(from.dir, co_await copy_at(above));
    const auto turn = co_await moving_.acquire();
    CO_TRY(const auto there, co_await look_up(files_, from));
    if (there.ino() == ino) {
      CO_TRY(const auto parent, co_await files_.get_attributes(from.dir));
      CO_TRY_VOID(co_await staging_.unlock(parent));
    } else {
      CO_TRY(from, co_await staging_.place_for(Staging::Kind::moved, ino));
    }
    CO_TRY_VOID(co_await files_.rename(from.dir, from.name, place.dir, place.name, Rename::plain));
    CO_TRY(inode.copy, co_await files_.get_attributes(ino));
    co_return Result<void>();
  }

  /// Only an administrator removes snapshots, so their directory leaves the mirror, and its schedule ends.
  awaitable<Result<void>> set_aside(const Place& place, Ino dir) {
    REACHED("removed directory with snapshots is set aside");
    CO_TRY(const auto schedules, co_await list_schedules(task_.client, dir));
    wire::Schedule none;
    none.set_dir(dir);
    if (!schedules.empty()) CO_TRY_VOID(co_await set_schedule(task_.client, std::move(none)));
    CO_TRY(auto removed, co_await look_up(files_, {kRootIno, std::string(kRemovedName)}));
    if (removed.ino() == 0) {
      CO_TRY(removed, co_await files_.make(kRootIno, std::string(kRemovedName),
                                           {.type = wire::FILE_DIRECTORY, .mode = 0700}, {}));
    }
    CO_TRY(const auto path, co_await copy_.path_of(dir));
    constexpr std::size_t kKeptNameBytes = 200;
    const auto name = fmt::format("{}-{:x}", split_last(path.value_or("")).second.substr(0, kKeptNameBytes), dir);
    CO_TRY_VOID(co_await files_.rename(place.dir, place.name, removed.ino(), name, Rename::plain));
    spdlog::warn("{} was removed at the primary. Its snapshots here are now in /{}/{}", printable(path.value_or(name)),
                 kRemovedName, printable(name));
    co_return Result<void>();
  }

  awaitable<Result<void>> make_here(Inode& inode, const Place& place) {
    if (is_directory(inode.newer) || inode.newer.nlink() <= 1) co_return co_await make(inode, place);
    CO_TRY(const auto staged, co_await staging_.place_for(Staging::Kind::linked, inode.newer.ino()));
    CO_TRY(inode.copy, co_await look_up(files_, staged));
    if (inode.copy.ino() == 0) {
      CO_TRY(const auto dir, co_await files_.get_attributes(place.dir));
      CO_TRY_VOID(co_await make(inode, staged, class_of(dir)));
    }
    // The last name of a file that has as many as it can have takes the place of the staged one.
    if (inode.copy.nlink() == kLinksMax)
      co_return co_await files_.rename(staged.dir, staged.name, place.dir, place.name, Rename::plain);
    CO_TRY_VOID(co_await files_.link(inode.copy.ino(), place.dir, place.name));
    co_return Result<void>();
  }

  /// Only its owner can use it until it is complete.
  awaitable<Result<void>> make(Inode& inode, const Place& place, std::optional<ClassNumber> storage_class = {}) {
    const auto& like = inode.newer;
    NewObject object{
        .type = like.type(), .mode = like.mode() & 0700, .rdev = like.rdev(), .storage_class = storage_class};
    if (like.type() == wire::FILE_SYMLINK) {
      CO_TRY(auto details, co_await read_details({newer_, like}));
      object.target = std::move(details.target);
    }
    CO_TRY(inode.copy,
           co_await files_.make(place.dir, place.name, std::move(object), {.uid = like.uid(), .gid = like.gid()}));
    inode.is_fresh = true;
    co_return Result<void>();
  }

  // ---- Inodes ----

  static bool is_unchanged(const Inode& inode) {
    return !is_directory(inode.newer) && is_untouched(inode.older, inode.newer);
  }

  /// The modification time is set last. It shows that a file is done, unless the file had that time before.
  bool is_done(const Inode& inode) const {
    const auto mtime = inode.newer.mtime();
    return (!inode.is_detached && (done_.contains(inode.newer.ino()) || closed_.contains(inode.newer.ino()))) ||
           (!inode.is_fresh && inode.copy.mtime() == mtime && inode.copy.size() == inode.newer.size() &&
            (inode.older.ino() == 0 || inode.older.mtime() != mtime));
  }

  awaitable<Result<void>> sync_inode(const std::string& path, const Inode& inode) {
    if (is_unchanged(inode)) co_return Result<void>();
    const auto &older = inode.older, &newer = inode.newer, &copy = inode.copy;
    CO_TRY_VOID(co_await staging_.unlock(copy));
    if (is_directory(newer) || !is_done(inode)) CO_TRY_VOID(co_await rewrite(path, inode));
    if (((older.flags() | newer.flags() | copy.flags()) & kFlagsSticking) != 0)
      co_return co_await staging_.set_flags_last(copy.ino(), newer.flags());
    if (copy.flags() != newer.flags()) co_return co_await set_flags(files_, copy.ino(), newer.flags());
    co_return Result<void>();
  }

  /// Permissions narrow before the contents change, and widen afterwards.
  awaitable<Result<void>> rewrite(const std::string& path, const Inode& inode) {
    const auto &newer = inode.newer, &copy = inode.copy;
    Details details;
    if (inode.has_other_names) {
      CO_TRY_VOID(co_await cli::close_to_all(files_, copy));
    } else {
      if (!newer.no_xattrs()) {
        CO_TRY(details, co_await read_details({newer_, newer}));
      }
      if (!inode.is_fresh) CO_TRY_VOID(co_await cli::restrict_to(files_, copy, {newer, details.xattrs}));
    }
    if (is_directory(newer)) CO_TRY_VOID(co_await sync_entries(path, inode));
    if (newer.type() == wire::FILE_REGULAR && (newer.size() > 0 || copy.size() > 0)) {
      FileSync file({task_.source, files_, transfer_, staging_}, {older_, inode.older}, {newer_, newer}, newer.size());
      CO_TRY_VOID(co_await file.run(copy.ino()));
    }
    if (inode.has_other_names) {
      closed_[newer.ino()] = {.newer = newer, .copy = copy};
      co_return Result<void>();
    }
    CO_TRY_VOID(co_await sync_attributes(inode, details.xattrs));
    if (!is_directory(newer) && newer.nlink() > 1 && !inode.is_detached) done_.put(newer.ino(), true);
    co_return Result<void>();
  }

  /// After an interruption their times show that they are not done, so they come here again.
  awaitable<Result<void>> finish_closed_files() {
    auto next = closed_.begin();
    co_return co_await at_once(runtime_, closed_.size(), kPathsAtOnce, [&](std::size_t) -> awaitable<Result<void>> {
      const auto& inode = next++->second;
      CO_TRY_VOID(transfer_.check());
      CO_TRY(const auto details, co_await read_details({newer_, inode.newer}));
      co_return co_await sync_attributes(inode, details.xattrs);
    });
  }

  awaitable<Result<void>> sync_attributes(const Inode& inode, const Xattrs& xattrs) {
    const auto& wanted = inode.newer;
    const auto ino = inode.copy.ino();
    if (wanted.quota() != inode.copy.quota()) {
      wire::SetQuota quota;
      quota.set_dir(ino);
      *quota.mutable_limit() = wanted.quota();
      CO_TRY_VOID(co_await files_.set_limit(std::move(quota)));
    }
    // A power cut must not take the contents and leave the time.
    if (files_.client().relaxed()) CO_TRY_VOID(co_await files_.sync_directory(ino));
    co_return co_await cli::copy_attributes(files_, ino, {wanted, xattrs}, cli::Clocks::may_differ);
  }

  const SyncTask task_;
  Transfer& transfer_;
  FileSystem& files_ = task_.files;
  Runtime& runtime_ = files_.client().runtime();
  const bool is_incremental_ = task_.older.id() != 0;
  TreeView copy_{files_.client(), task_.copy.dir(), task_.copy.cut()};
  /// In a full copy, it tells which names are in the way.
  TreeView older_ = is_incremental_ ? TreeView(task_.source, task_.older.dir(), task_.older.cut(), transfer_.meter())
                                    : TreeView(files_.client(), task_.copy.dir(), task_.copy.cut());
  TreeView newer_{task_.source, task_.newer.dir(), task_.newer.cut(), transfer_.meter()};
  TreeWalk walk_{older_, newer_, transfer_, {.copy = task_.copy.dir(), .source = task_.newer.dir()}};
  Staging staging_{files_,
                   transfer_,
                   {task_.copy.dir(), fmt::format(".chordfs-mirror-{:016x}", task_.copy.id())},
                   std::bind_front(&TreeSync::set_aside, this)};
  Lru<std::string, Ino> copies_{kRememberedMax};
  Lru<Ino, bool> done_{kRememberedMax}, linked_outside_{kRememberedMax};
  bool has_broken_names_ = false, has_skipped_ = false;
  Semaphore moving_{1};
  std::set<Ino> busy_;
  Signal not_busy_;
  std::map<Ino, Inode> closed_;  ///< Nobody can read these files until all names and directories are right.
  /// By the path of their directory. Nothing: all names are compared.
  std::optional<std::map<std::string, TreeWalk::Selection>> wanted_;
  SyncedNames synced_{std::in_place};
  std::size_t synced_count_ = 0;
};

}  // namespace

awaitable<Result<Synced>> sync_tree(SyncTask task, Transfer& transfer) {
  TreeSync sync(std::move(task), transfer);
  co_return co_await sync.run();
}

}  // namespace chordfs::mirror
