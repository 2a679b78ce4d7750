#pragma once
// The MountSession keeps this mount's session with the ring open, and decides what is lost in an outage.
//
// A mount that was silent keeps its session, and loses only the locks of files on which another mount wanted one. After
// the ring's session timeout it loses all locks and its journal. An expired session is replaced at once, so that other
// work goes on, and dirty data is committed in the new one unless another mount has written the file meanwhile.
// A file that has lost a lock also loses its dirty data, and its handles fail from then on. No other file is affected.
//
// Owner: Core. Thread: the Runtime's.

#include <functional>
#include <string>
#include <utility>

#include "fuse/fs/core/writeback_errors.h"
#include "fuse/fs/handoff/session_memo.h"
#include "proto/client/client.h"

namespace chordfs::fs {

class MountSession {
 public:
  /// `on_expiry` is called once for each expired session, before its replacement is opened.
  MountSession(Client& client, Memos& memos, InodeTable& inodes, WritebackErrors& errors,
               std::function<void()> on_expiry)
      : client_(client), memos_(memos), inodes_(inodes), errors_(errors), on_expiry_(std::move(on_expiry)) {}

  awaitable<Result<void>> open(std::string name);
  /// Continues the session of a crashed process instead of opening one.
  void resume(std::string name);
  /// From now on the session is not replaced, so its expiry fences this process.
  void make_final() { is_final_ = true; }

  /// Returns a number that grows with each new session of this mount.
  std::uint64_t number() const { return number_; }
  /// Returns a number that also grows when the session was renewed too late, which may have ended its quota grants.
  std::uint64_t tenure() const { return number_ + client_.session_lapses(); }
  bool has_expired(std::uint64_t number) const { return expired_ != 0 && number <= expired_; }

  /// Returns a number that tells this mount from others and survives a remount, like the client ID of NFSv4.
  std::uint64_t origin() const { return origin_; }

  /// Replaces the session if it has expired. This needs no message while the session is renewed in time.
  awaitable<Result<void>> confirm();
  /// Call this before acting under a file lock: a process that was suspended for long may have lost the lock.
  awaitable<Result<void>> confirm_locks();
  /// Does the same, and afterwards the file's handles fail if its locks were revoked.
  awaitable<Result<void>> confirm_locks(std::shared_ptr<InodeState> inode);
  void locks_revoked(const wire::Revocations& revoked);
  /// Makes the arc refuse the transaction's steps if the locks under which they are made were revoked. It fails if this
  /// mount knows that already. `epoch` is as in Purpose.
  Result<void> fence(wire::Transaction& transaction, std::uint64_t epoch) const;
  /// Returns true if the transaction has set a lock that was revoked before its answer came.
  bool was_overtaken_by_revocation(const wire::Transaction& transaction) const;
  /// Opens a new session after a call has failed in the session with the number `expired`, unless another call has.
  awaitable<Result<void>> replace(std::uint64_t expired);

 private:
  Client& client_;
  Memos& memos_;
  InodeTable& inodes_;
  WritebackErrors& errors_;
  const std::function<void()> on_expiry_;
  SessionMemo session_memo_{memos_, client_};
  std::string name_;
  std::uint64_t origin_ = 0;
  std::uint64_t number_ = 0;
  std::uint64_t expired_ = 0;  ///< This is the last session whose losses have been handled.
  bool is_final_ = false;
  Semaphore replacing_{1};
};

}  // namespace chordfs::fs
