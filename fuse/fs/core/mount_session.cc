#include "fuse/fs/core/mount_session.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <utility>

#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/wire/steps.h"

namespace chordfs::fs {

awaitable<Result<void>> MountSession::open(std::string name) {
  name_ = std::move(name);
  origin_ = Id::hash(name_).top() | 1U;
  CO_TRY_VOID(co_await client_.open_session(name_));
  ++number_;
  co_return Result<void>();
}

void MountSession::resume(std::string name) {
  name_ = std::move(name);
  origin_ = Id::hash(name_).top() | 1U;
  number_ = first_number(memos_.generation());
}

awaitable<Result<void>> MountSession::replace(std::uint64_t expired) {
  if (expired_ < expired) {
    expired_ = expired;
    on_expiry_();
    const Memos::Together together(memos_);
    for (const auto& [ino, state] : inodes_.all()) {
      state->writer.named(std::nullopt, 0);
      const bool unsent = !state->writing.unsent().empty();
      if (state->locks.lose_all(0))
        errors_.fence(*state, "the session expired: its locks are lost", LossCause::locks_expired);
      else if (unsent && !client_.leases())
        errors_.fence(*state, "the session expired: unsynced data is lost");
      else if (unsent)
        state->writer.written_in(client_.last_session());
    }
  }
  if (is_final_) co_return Error{Errc::session_closed, "the session has expired"};
  auto turn = co_await replacing_.acquire();
  if (number_ != expired) co_return Result<void>();
  spdlog::warn("the session has expired; opening a new one");
  CO_TRY_VOID(co_await client_.open_session(name_));
  ++number_;
  co_return Result<void>();
}

awaitable<Result<void>> MountSession::confirm_locks() {
  if (!inodes_.has_locks() && !is_final_) co_return Result<void>();
  co_return co_await confirm();
}

awaitable<Result<void>> MountSession::confirm_locks(std::shared_ptr<InodeState> inode) {
  if (inode->locks.none()) co_return Result<void>();
  CO_TRY_VOID(co_await confirm());
  if (!inode->locks.has_program_locks() && inode->locks.kept() == nullptr) co_return Result<void>();
  if (client_.runtime().now() < inode->locks.confirmed() + kSessionSureFor) co_return Result<void>();
  const auto present = number_;
  const auto sure = co_await client_.confirm_locks(client_.arc_of_ino(inode->ino));
  if (sure.code() == Errc::session_closed) co_return co_await replace(present);
  co_return sure;
}

void MountSession::locks_revoked(const wire::Revocations& revoked) {
  const auto inode = inodes_.find(revoked.ino());
  if (!inode || revoked.count() <= inode->locks.revocations()) return;
  const Memos::Together together(memos_);
  if (!inode->locks.lose_all(revoked.count()) || planted(Defect::revoked_holder_writes)) return;
  REACHED("returning mount has lost a lock");
  errors_.fence(*inode, "another mount took its lock while this one was silent", LossCause::lock_revoked);
  inode->writer.stop_keeping();
  inode->forget_version();
}

Result<void> MountSession::fence(wire::Transaction& transaction, std::uint64_t epoch) const {
  for (auto& step : *transaction.mutable_parts(0)->mutable_steps()) {
    step.clear_revocations();
    const auto ino = fenced_inode(step);
    const auto inode = ino != 0 ? inodes_.find(ino) : nullptr;
    if (!inode) continue;
    if (epoch != 0) TRY_VOID(inode->failures.check_not_fenced(epoch));
    if (step.has_set_lock() || inode->locks.has_program_locks()) step.set_revocations(inode->locks.revocations());
  }
  return {};
}

bool MountSession::was_overtaken_by_revocation(const wire::Transaction& transaction) const {
  return std::ranges::any_of(transaction.parts(0).steps(), [this](const wire::Step& step) {
    const auto inode = step.has_set_lock() ? inodes_.find(step.set_lock().ino()) : nullptr;
    return inode && step.has_revocations() && step.revocations() < inode->locks.revocations();
  });
}

awaitable<Result<void>> MountSession::confirm() {
  auto present = number_;
  auto sure = co_await client_.confirm_session();
  if (sure.code() != Errc::session_closed) co_return sure;
  co_return co_await replace(present);
}

}  // namespace chordfs::fs
