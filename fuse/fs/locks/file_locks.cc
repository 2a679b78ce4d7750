#include "fuse/fs/locks/file_locks.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <utility>
#include <vector>

#include "fuse/fs/locks/lock_notes.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
constexpr Duration kGiveUpAgainAfter = 1s;
constexpr Duration kGivingUpPoll = 20ms;
}  // namespace

// ---- Locking ----

awaitable<Result<void>> FileLocks::wait_for_giving_up(Ino ino, LockOwner owner, const Interruption* interruption) {
  const auto until = core_.runtime().now() + std::max(kClientDeadline, core_.client.timeout());
  while (giving_up_.contains({ino, owner})) {
    if (core_.tasks.stopping()) co_return Error{Errc::cancelled, "the mount is stopping"};
    if (interruption && interruption->requested()) co_return Error{Errc::interrupted, "interrupted by a signal"};
    // A program that waits for its lock waits on; another gets an error, as if the arc had not answered.
    if (!interruption && core_.runtime().now() >= until)
      co_return Error{Errc::unavailable, fmt::format("inode {:x}: an earlier lock on it cannot be released yet", ino)};
    co_await given_up_.wait_for(core_.runtime(), kGivingUpPoll);
  }
  co_return Result<void>();
}

awaitable<Result<wire::Answer>> FileLocks::send(std::shared_ptr<OpenFile> file, wire::SetLock step) {
  auto& inode = *file->inode;
  // The write delegation lets the commit share a log entry with the unlock. Leases have to be recalled for it, so a
  // program that must not wait does not ask.
  step.set_wants_delegation(step.waits() && locks_file_exclusively(step.lock()) && !file->is_read_only &&
                            history_.expects_write(inode.ino) && !inode.locks.is_mapped());
  Purpose purpose{.epoch = file->epoch};
  if (step.lock().type() != wire::FileLock::NONE)
    purpose.is_withdrawn = core_.abandoned.test_for(co_await asio::this_coro::cancellation_state);
  for (bool is_new_session = false;;) {
    wire::Step one;
    *one.mutable_set_lock() = step;
    const auto request = core_.writers.begin_request(inode);
    const auto asked = core_.runtime().now();
    auto answer =
        co_await core_.metadata.transact_data(transaction_of(core_.client, inode.ino, std::move(one)), purpose);
    if (const auto* attr = answer && answer->delegated() ? attr_in(*answer, inode.ino) : nullptr) {
      REACHED("lock brings the write delegation");
      core_.attrs.note_change(*attr);
      // A commit in flight may end the delegation. Its own answer says who the writer is.
      REACHED_IF(!inode.committing.is_free(), "lock's write delegation meets a commit");
      if (inode.committing.is_free()) core_.writers.note_writer(inode, *attr, request);
    }
    // The lock that was in the way has just been revoked.
    if (answer && static_cast<Errc>(answer->error()) == Errc::stale) continue;
    if (answer) file->inode->locks.confirm(asked);
    // Sent again in the new session, unless what this handle had locked or written was lost with the old one.
    if (answer.code() != Errc::session_closed || std::exchange(is_new_session, true)) co_return answer;
    CO_TRY_VOID(file->usable());
  }
}

awaitable<Result<bool>> FileLocks::set(std::shared_ptr<OpenFile> file, wire::FileLock lock,
                                       std::shared_ptr<Interruption> interruption) {
  auto inode = file->inode;
  if (lock.mapped()) inode->locks.note_mapped_write();
  CO_TRY_VOID(co_await keep_few(inode));
  if (mappings_.is_full(inode->ino)) std::ignore = co_await mappings_.write_back(inode->ino);
  if (lock.type() == wire::FileLock::NONE) {
    CO_TRY_VOID(co_await unlock(file, std::move(lock)));
    // The lock is gone, but so is something that was written. The error stays for the next write, fsync or close.
    CO_TRY_VOID(file->usable());
    const auto told = std::max(file->reported, std::exchange(file->reported_by_unlock, inode->failures.mark()));
    if (const auto* lost = inode->failures.since(told); lost && !file->is_read_only && !file->is_harmless(*lost, told))
      co_return *lost;
    co_return false;
  }
  // The owner's earlier release waits for this commit, and on a full ring only that tells why.
  if (!interruption && giving_up_.contains({inode->ino, owner_of(lock)}) && !inode->writing.unsent().empty())
    CO_TRY_VOID(co_await writes_.commit(inode));
  CO_TRY_VOID(co_await wait_for_giving_up(inode->ino, owner_of(lock), interruption.get()));
  CO_TRY_VOID(core_.abandoned.check(co_await asio::this_coro::cancellation_state));
  CO_TRY(auto here, co_await lock_here(file, lock, interruption != nullptr));
  if (here != Here::ask_the_arc) co_return here == Here::pages_old;
  const auto owner = owner_of(lock);
  const bool is_exclusive = locks_file_exclusively(lock);
  // A shared lock may replace an exclusive one of the same owner, and then releases what was written under that.
  const bool may_downgrade = lock.type() == wire::FileLock::SHARED && inode->locks.was_granted(owner);
  wire::SetLock step;
  step.set_ino(inode->ino);
  step.set_waits(interruption != nullptr);
  step.set_may_queue(interruption != nullptr && !inode->locks.was_granted(owner));
  *step.mutable_lock() = std::move(lock);
  Result<wire::Answer> answer = Error{Errc::cancelled, "the mount is stopping"};
  {
    // Before anything is waited for: while an owner is noted, this mount does not take over the file's locks.
    Asking asking(inode, owner, file.get());
    // What was written before the lock is committed before it. Later it could overwrite what others have written under
    // their locks.
    Result<void> written;
    if (may_downgrade) {
      co_await write_back_mappings(*inode);
      written = co_await mappings_.write_back(inode->ino);
    }
    if (written && !inode->writing.unsent().empty()) written = co_await writes_.commit(inode);
    step.mutable_lock()->set_mapped(inode->locks.is_mapped());
    if (written) answer = co_await lock_or_wait(file, std::move(step), std::move(interruption));
    asking.answered(written ? answer.code() : Errc::would_block);
    if (!written) co_return written.error();
  }
  if (!answer) co_return answer.error();
  CO_TRY_VOID(co_await core_.session.confirm_locks(inode));
  if (auto usable = file->usable(); !usable) {
    // The file's other locks were lost meanwhile. This one is given up as well: the program must
    // not believe that it still holds any.
    std::ignore = co_await give_up(inode, owner);
    co_return usable.error();
  }
  if (is_exclusive) inode->locks.note_exclusive(inode->writing.last_change());
  const auto* attr = attr_in(*answer, inode->ino);
  if (!attr) co_return true;
  core_.attrs.update(*attr);
  co_return !inode->pages.seen_at(attr->version());
}

awaitable<Result<wire::Answer>> FileLocks::lock_or_wait(std::shared_ptr<OpenFile> file, wire::SetLock step,
                                                        std::shared_ptr<Interruption> interruption) {
  if (interruption && interrupted_.contains(key_of(step)))
    co_return co_await wait_and_lock(std::move(file), std::move(step), std::move(interruption));
  auto answer = co_await send(file, step);
  if (answer.code() != Errc::would_block) co_return answer;
  const auto owner = owner_of(step.lock());
  if (owner.kind == wire::FileLock::FLOCK && file->inode->locks.was_granted(owner)) {
    // flock(2): a conversion removes the old lock first. Otherwise two programs that share a lock, and both want it for
    // themselves, would wait for each other for ever.
    auto none = whole_file(step.ino(), owner);
    CO_TRY_VOID(co_await send(file, std::move(none)));
  }
  if (!interruption) co_return answer;
  co_return co_await wait_and_lock(std::move(file), std::move(step), std::move(interruption));
}

// ---- Unlocking ----

awaitable<void> FileLocks::write_back_mappings(const InodeState& inode) {
  if (inode.write_handles > 0) co_return co_await core_.write_back_pages(inode.ino);
  co_await core_.mapped.wait_for(inode.ino);
}

awaitable<Result<void>> FileLocks::unlock(std::shared_ptr<OpenFile> file, wire::FileLock lock) {
  auto inode = file->inode;
  // Nothing to ask the arc: this owner has no lock, or had it in a session that is over, or the lock was kept here.
  if (!inode->locks.may_have(owner_of(lock))) co_return Result<void>();
  CO_TRY(const bool was_kept, co_await unlock_here(inode, lock, HolderMappings::Holder::waiting));
  if (was_kept) co_return Result<void>();
  // The next holder must see what was written under this lock. If that cannot be committed, the lock stays: a later
  // commit would change the file while the next holder has it.
  co_await write_back_mappings(*inode);
  CO_TRY_VOID(co_await mappings_.write_back(inode->ino));
  lock.set_mapped(inode->locks.is_mapped());
  const auto owner = owner_of(lock);
  const bool all = covers_file(lock);
  wire::SetLock step;
  step.set_ino(inode->ino);
  *step.mutable_lock() = std::move(lock);
  // A partial unlock can be refused, and a mapping may be dirty again.
  const bool may_merge = all && !inode->locks.is_mapped() && file->usable();
  WriteBehind::Unlock merged{step};
  const auto grants = inode->locks.grants();
  if (const auto locked_after = inode->locks.take_exclusive())
    history_.note_unlock(inode->ino, inode->writing.last_change() > *locked_after);
  auto* const to_merge = may_merge ? &merged : nullptr;
  CO_TRY_VOID(co_await writes_.commit(inode, WriteBehind::After::done, to_merge));
  if (!merged.is_done) {
    CO_TRY_VOID(file->usable());
    step.mutable_lock()->set_mapped(inode->locks.is_mapped());
    CO_TRY_VOID(co_await send(file, std::move(step)));
  }
  if (all) inode->locks.released(owner, grants);
  co_return Result<void>();
}

awaitable<Result<void>> FileLocks::give_up(std::shared_ptr<InodeState> inode, LockOwner owner) {
  if (owner == kKeeper) co_return co_await hand_over(inode);
  if (!inode->locks.may_have(owner)) co_return Result<void>();
  const GivingUp under_way(*this, inode->ino, owner);
  CO_TRY(const bool was_kept,
         co_await unlock_here(inode, whole_file(inode->ino, owner).lock(), HolderMappings::Holder::may_exit));
  if (was_kept) co_return Result<void>();
  const auto session = core_.session.number();
  CO_TRY_VOID(co_await mappings_.write_back(inode->ino));
  if (!inode->writing.unsent().empty()) CO_TRY_VOID(co_await writes_.commit(inode));
  if (session != core_.session.number()) co_return Result<void>();
  wire::Step step;
  *step.mutable_set_lock() = whole_file(inode->ino, owner);
  const auto grants = inode->locks.grants();
  auto answer = co_await core_.metadata.transact_data(transaction_of(core_.client, inode->ino, std::move(step)));
  // With the session, or the inode, the lock has gone as well.
  if (!answer && answer.code() != Errc::session_closed && answer.code() != Errc::bad_handle) co_return answer.error();
  if (session == core_.session.number()) inode->locks.released(owner, grants);
  co_return Result<void>();
}

awaitable<void> FileLocks::give_up_later(std::shared_ptr<InodeState> inode, LockOwner owner) {
  const GivingUp under_way(*this, inode->ino, owner);
  for (;;) {
    co_await core_.runtime().sleep(kGiveUpAgainAfter);
    auto done = co_await give_up(inode, owner);
    if (done) co_return;
    spdlog::warn("inode {:x}: cannot release a file lock yet: {}", inode->ino, done.error().text());
  }
}

awaitable<void> FileLocks::closed_by(std::shared_ptr<InodeState> inode, std::uint64_t number) {
  const LockOwner owner{wire::FileLock::RECORD, number};
  if (!inode->locks.may_have(owner)) co_return;
  if (!co_await give_up(inode, owner)) core_.tasks.spawn("give up a lock", give_up_later(inode, owner));
}

FileLocks::Closing FileLocks::begin_close(const OpenFile& file) {
  Closing closing;
  for (const auto owner : file.inode->locks.closed(&file))
    closing[owner] = std::make_shared<GivingUp>(*this, file.inode->ino, owner);
  return closing;
}

awaitable<void> FileLocks::closed(std::shared_ptr<InodeState> inode, Closing closing) {
  for (const auto& [owner, mark] : closing)
    if (!co_await give_up(inode, owner)) core_.tasks.spawn("give up a lock", give_up_later(inode, owner));
}

awaitable<void> FileLocks::abandon(std::shared_ptr<OpenFile> file, LockOwner owner) {
  // The close has forgotten the owner, but the arc may have heard of that before it granted the lock.
  Asking(file->inode, owner, file.get()).answered(Errc::ok);
  co_await closed(file->inode, begin_close(*file));
}

// ---- Asking ----

awaitable<Result<wire::QueryAnswer>> FileLocks::find_conflicts(std::shared_ptr<OpenFile> file, wire::FindLocks find) {
  const auto inode = file->inode;
  auto& lock = *find.mutable_lock();
  bool unleased = false;
  {
    auto turn = co_await inode->locks.turn();
    if (const auto* kept = inode->locks.kept()) {
      wire::QueryAnswer local;
      local.set_releases_done(true);
      if (auto blocker = kept->blocker(lock)) *local.add_locks() = *std::move(blocker);
      const bool knows_all = !inode->locks.keeps_only_shared() || lock.type() == wire::FileLock::SHARED;
      unleased = !keeps(*inode);
      if (!local.locks().empty() || (!unleased && knows_all)) co_return local;
    }
  }
  // The arc has to know the locks that were kept here before it can answer. Until then it knows only that this session
  // keeps them, and a session's own keeping is never in its way.
  if (unleased) CO_TRY_VOID(co_await hand_over(inode));
  find.set_ino(inode->ino);
  lock.set_session(core_.client.last_session());
  lock.set_mapped(inode->locks.is_mapped());
  wire::Query query;
  *query.mutable_find_locks() = std::move(find);
  co_return co_await core_.metadata.ask(inode->ino, std::move(query));
}

awaitable<Result<std::optional<wire::FileLock>>> FileLocks::test(std::shared_ptr<OpenFile> file, wire::FileLock lock) {
  wire::FindLocks find;
  *find.mutable_lock() = std::move(lock);
  CO_TRY(const auto answer, co_await find_conflicts(std::move(file), std::move(find)));
  std::optional<wire::FileLock> found;
  for (const auto& held : answer.locks())
    if (!found || held.start() < found->start()) found = held;
  co_return found;
}

awaitable<Result<FileLocks::Conflict>> FileLocks::test_after_releases(std::shared_ptr<OpenFile> file,
                                                                      wire::FileLock lock) {
  co_await releases_.drain(file->inode->ino);
  wire::FindLocks find;
  *find.mutable_lock() = std::move(lock);
  find.set_awaits_releases(true);
  CO_TRY(const auto answer, co_await find_conflicts(std::move(file), std::move(find)));
  if (answer.locks().empty()) co_return Conflict::free;
  co_return answer.releases_done() ? Conflict::held : Conflict::unknown;
}

}  // namespace chordfs::fs
