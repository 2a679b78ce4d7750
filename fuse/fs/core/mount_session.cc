#include "fuse/fs/core/mount_session.h"

#include <spdlog/spdlog.h>

#include <utility>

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
    // A lock on one file may stand for others, as that of a database for its log. What was written under it must not
    // arrive while another mount has it.
    const bool had_locks = inodes_.has_locks();
    for (const auto& [ino, state] : inodes_.all()) {
      state->writer.named(std::nullopt, 0);
      const bool unsent = !state->writing.unsent().empty();
      if (state->locks.lose_session())
        dirty_.fail_handles(*state, expired, "the session expired: its locks are lost");
      else if (unsent && (had_locks || !client_.leases()))
        dirty_.fail_handles(*state, expired, "the session expired: unsynced data is lost");
      else if (unsent)
        state->writer.written_in(client_.last_session());
    }
  }
  auto turn = co_await replacing_.acquire();
  if (number_ != expired) co_return Result<void>();
  spdlog::warn("the session has expired; opening a new one");
  CO_TRY_VOID(co_await client_.open_session(name_));
  ++number_;
  co_return Result<void>();
}

awaitable<Result<void>> MountSession::confirm_locks() {
  if (!inodes_.has_locks()) co_return Result<void>();
  co_return co_await confirm();
}

awaitable<Result<void>> MountSession::confirm() {
  auto present = number_;
  auto sure = co_await client_.confirm_session();
  if (sure.code() != Errc::session_closed) co_return sure;
  co_return co_await replace(present);
}

}  // namespace chordfs::fs
