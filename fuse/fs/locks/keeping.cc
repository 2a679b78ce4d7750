// Locks that this mount keeps to itself, and how the arc gets them back.
#include <algorithm>
#include <utility>

#include "fuse/fs/locks/lock_notes.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"

namespace chordfs::fs {

namespace {
/// If this host fails, its shared delegation blocks writers until the lock timeout. So it is not kept for long unused.
constexpr Duration kSharedIdleMax = 1s;
constexpr Duration kHandOverAgainAfter = 200ms;
/// With more locks on one file, the arc gets them: all must fit into one part of a transaction. One call of a program
/// may add two.
constexpr std::size_t kKeptMax = 100;
static_assert(kKeptMax + 2 < kStepsPerPartMax);

bool is_locked_whole(const InodeState& inode) {
  const auto* kept = inode.locks.kept();
  return kept != nullptr && std::ranges::any_of(kept->all(), locks_file_exclusively);
}
}  // namespace

bool FileLocks::keeps(const InodeState& inode) {
  return inode.locks.kept() && core_.client.holds(core_.client.arc_of_ino(inode.ino), inode.locks.kept_under());
}

awaitable<Result<void>> FileLocks::keep_few(std::shared_ptr<InodeState> inode) {
  const auto* kept = inode->locks.kept();
  if (!kept || kept->size() < kKeptMax) co_return Result<void>();
  history_.note_conflict(inode->ino, wire::FileLock::NONE, core_.runtime().now());
  co_return co_await hand_over(std::move(inode));
}

awaitable<Result<FileLocks::Here>> FileLocks::lock_here(std::shared_ptr<OpenFile> file, const wire::FileLock& lock,
                                                        bool waits) {
  auto inode = file->inode;
  CO_TRY(auto kept, co_await keep(file, lock.type()));
  if (kept == Here::ask_the_arc) co_return kept;
  // A downgrade, or a conversion by flock(2), releases the owner's present lock.
  if (const auto* held = inode->locks.kept();
      held && held->has_any(owner_of(lock)) &&
      (lock.type() == wire::FileLock::SHARED || lock.kind() == wire::FileLock::FLOCK))
    CO_TRY_VOID(co_await flush_before_release(inode, lock, HolderMappings::Holder::waiting));
  // If this mount was silent, these locks may be gone, and other mounts may have them.
  CO_TRY_VOID(co_await core_.session.confirm_locks(inode));
  CO_TRY_VOID(file->usable());
  {
    auto turn = co_await inode->locks.turn();
    const auto* there = inode->locks.kept();
    if (!there) co_return Here::ask_the_arc;
    if (inode->locks.keeps_only_shared() && (lock.type() != wire::FileLock::SHARED || inode->locks.is_mapped())) {
      history_.note_upgrade(inode->ino, core_.runtime().now());
    } else if (keeps(*inode) && there->size() < kKeptMax) {
      if (!there->blocker(lock)) {
        REACHED_IF(inode->locks.keeps_only_shared(), "shared lock is granted under a shared delegation");
        inode->locks.note_use(core_.runtime().now());
        inode->locks.lock_here(lock, file.get());
        co_return kept;
      }
      // As in lock_or_wait(): a conversion removes the old lock first.
      if (lock.kind() == wire::FileLock::FLOCK && there->has_any(owner_of(lock)))
        inode->locks.unlock_here(whole_file(inode->ino, owner_of(lock)).lock());
      if (!waits) co_return Error{Errc::would_block, "another process holds a conflicting lock"};
      // The program has to wait, and that is the arc's affair: it has a queue, and deadlocks are found there.
      history_.note_conflict(inode->ino, wire::FileLock::NONE, core_.runtime().now());
    }
  }
  CO_TRY_VOID(co_await hand_over(inode));
  co_return Here::ask_the_arc;
}

awaitable<Result<FileLocks::Here>> FileLocks::keep(std::shared_ptr<OpenFile> file, wire::FileLock::Type wanted) {
  auto inode = file->inode;
  auto turn = co_await inode->locks.turn();
  if (inode->locks.kept()) co_return Here::locked;
  const auto arc = core_.client.arc_of_ino(inode->ino);
  const auto type = history_.delegation_for(inode->ino, wanted, core_.runtime().now());
  const bool may = core_.client.leases() && core_.client.lease_stamp(arc) != 0 && inode->locks.none() &&
                   type != wire::FileLock::NONE && !(type == wire::FileLock::SHARED && inode->locks.is_mapped());
  // If this mount is still giving up what it kept before, that would take the new lock along.
  if (!may || giving_up_.contains({inode->ino, kKeeper})) co_return Here::ask_the_arc;
  const auto session = core_.session.number();
  Result<wire::Answer> answer = Error{Errc::cancelled, "the mount is stopping"};
  {
    Asking asking(inode, kKeeper, file.get());
    // What was written before the lock is committed before it, as in set().
    auto written = inode->writing.unsent().empty() ? Result<void>() : co_await writes_.commit(inode);
    if (written) answer = co_await send(file, whole_file(inode->ino, kKeeper, type));
    asking.answered(written ? answer.code() : Errc::would_block);
    if (!written) co_return written.error();
  }
  if (answer.code() == Errc::would_block) history_.note_conflict(inode->ino, type, core_.runtime().now());
  // Without an answer the arc may still have left the locks to this mount. Then it asks for them back as usual.
  const auto stamp = core_.client.lease_stamp(arc);
  if (!answer || session != core_.session.number() || !file->usable() || stamp == 0) co_return Here::ask_the_arc;
  inode->locks.keep(stamp, type);
  inode->locks.note_use(core_.runtime().now());
  const auto* attr = attr_in(*answer, inode->ino);
  if (!attr) co_return Here::pages_old;
  core_.attrs.update(*attr);
  co_return inode->pages.seen_at(attr->version()) ? Here::locked : Here::pages_old;
}

/// Programs take what they did under a lock for done once it is released: SQLite, that its journal is deleted.
awaitable<Result<void>> FileLocks::flush_before_release(std::shared_ptr<InodeState> inode, wire::FileLock released,
                                                        HolderMappings::Holder holder) {
  // Other mounts take shared locks without a recall, which would write these pages back.
  bool has_dirty_pages = inode->locks.keeps_only_shared();
  // Shared memory need not outlast its host.
  if (const auto* kept = inode->locks.kept();
      kept && !released.mapped() && core_.inodes.has_kernel() &&
      std::ranges::count(kept->of(owner_of(released)), wire::FileLock::EXCLUSIVE, &wire::FileLock::type) > 0) {
    // At a close the kernel has written the pages back by itself.
    if (holder == HolderMappings::Holder::waiting)
      co_await mappings_.probe(*inode, kept->of(owner_of(released)), released);
    const auto mapped = co_await mappings_.mappings_of_last(*inode, holder);
    has_dirty_pages = inode->shown_size() > 0 && (inode->locks.is_mapped() || mapped.locked_file);
    if (mapped.other_files) CO_TRY_VOID(co_await mappings_.write_back(inode->ino));
  }
  if (has_dirty_pages) co_await write_back_mappings(*inode);
  if (!inode->writing.unsent().empty() && !planted(Defect::unlock_without_flush)) {
    REACHED("unlock commits dirty data");
    CO_TRY_VOID(co_await writes_.commit(inode));
  }
  if (core_.delegations.journal().is_dirty(inode->ino)) co_return co_await core_.delegations.flush(inode->ino);
  co_return co_await core_.delegations.flush();
}

awaitable<Result<bool>> FileLocks::unlock_here(std::shared_ptr<InodeState> inode, const wire::FileLock& lock,
                                               HolderMappings::Holder holder) {
  // An unlock at the arc commits the dirty data itself, and follows the journal like any other transaction.
  if (inode->locks.kept()) CO_TRY_VOID(co_await flush_before_release(inode, lock, holder));
  // The arc has to hear of the mapping, to keep other mounts from locking the file.
  if (inode->locks.keeps_only_shared() && inode->locks.is_mapped()) CO_TRY_VOID(co_await hand_over(inode));
  auto turn = co_await inode->locks.turn();
  inode->locks.note_use(core_.runtime().now());
  co_return inode->locks.unlock_here(lock);
}

/// In one transaction: no other mount gets a lock in between.
awaitable<Result<void>> FileLocks::hand_over(std::shared_ptr<InodeState> inode) {
  auto turn = co_await inode->locks.turn();
  if (!inode->locks.may_have(kKeeper)) co_return Result<void>();
  const GivingUp under_way(*this, inode->ino, kKeeper);
  const auto session = core_.session.number();
  // The next holder must see what was written under these locks.
  co_await write_back_mappings(*inode);
  CO_TRY_VOID(co_await mappings_.write_back(inode->ino));
  const auto flushed = co_await writes_.commit(inode);
  // A lock of the whole file keeps that holder out as well as the delegation does, and its release flushes too.
  if (flushed.code() != Errc::disk_full || !is_locked_whole(*inode)) CO_TRY_VOID(flushed);
  wire::Step last;
  *last.mutable_set_lock() = whole_file(inode->ino, kKeeper);
  auto transaction = transaction_of(core_.client, inode->ino, std::move(last));
  if (const auto* kept = inode->locks.kept())
    for (auto& lock : kept->all()) {
      auto& step = *transaction.mutable_parts(0)->add_steps()->mutable_set_lock();
      step.set_ino(inode->ino);
      *step.mutable_lock() = std::move(lock);
      // Other readers would conflict with a mapped lock, and a hand-over must not be refused.
      step.mutable_lock()->set_mapped(inode->locks.is_mapped() && !inode->locks.keeps_only_shared());
    }
  if (session != core_.session.number()) co_return Result<void>();
  auto answer = co_await core_.metadata.transact_data(std::move(transaction), {.epoch = core_.errors.epoch()});
  // With the session, or the inode, they have gone as well.
  if (!answer && answer.code() != Errc::session_closed && answer.code() != Errc::bad_handle) {
    inode->locks.hand_over_failed();
    co_return answer.error();
  }
  if (session != core_.session.number()) co_return Result<void>();
  inode->locks.handed_over();
  co_return Result<void>();
}

bool FileLocks::is_handing_over(Ino ino) const {
  return giving_up_.contains({ino, kKeeper});
}

awaitable<void> FileLocks::hand_over_until_done(std::shared_ptr<InodeState> inode) {
  while (!co_await hand_over(inode)) {
    if (core_.tasks.stopping()) break;
    co_await core_.runtime().sleep(kHandOverAgainAfter);
  }
  handing_over_.erase(inode->ino);
}

awaitable<void> FileLocks::asked_back(std::shared_ptr<InodeState> inode) {
  if (!inode->locks.may_have(kKeeper)) co_return;
  history_.note_conflict(inode->ino,
                         inode->locks.keeps_only_shared() ? wire::FileLock::SHARED : wire::FileLock::EXCLUSIVE,
                         core_.runtime().now());
  co_await hand_over_until_done(std::move(inode));
}

awaitable<void> FileLocks::asked_back_without_space(std::shared_ptr<InodeState> inode) {
  if (is_locked_whole(*inode)) std::ignore = co_await hand_over(std::move(inode));
}

void FileLocks::look_after_kept() {
  for (const auto& [ino, inode] : core_.inodes.all()) {
    const auto& locks = inode->locks;
    // This keeps the lease in use, by which the leader asks for pending releases.
    if (!locks.none()) core_.client.lease_stamp(core_.client.arc_of_ino(ino));
    if (!locks.kept()) continue;
    const bool is_unwanted =
        locks.keeps_only_shared() && (locks.is_mapped() || core_.runtime().now() >= locks.used() + kSharedIdleMax);
    if ((is_unwanted || !keeps(*inode)) && handing_over_.insert(ino).second)
      core_.tasks.spawn("hand locks over", hand_over_until_done(inode));
  }
}

}  // namespace chordfs::fs
