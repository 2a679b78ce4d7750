#pragma once
// FileLocks: what programs of this mount lock (fcntl, flock), all the way to the inode's arc; and data that are right
// under a lock: what others wrote before they unlocked is seen after locking, and unlocking makes known first what was
// written here.
// A program that waits asks the arc's leader, which answers when nothing is in the way (AwaitLock), and then locks; it
// can be interrupted until then. The session's arc is told of each program that waits longer than a moment for a record
// lock, so that deadlocks are found (deadlocks.h). A mount that is alone with a file keeps its locks to itself
// (FileLock::KEPT, kept_locks.h): its programs then lock without a word to the arc, until another mount wants one, or a
// program has to wait; then all are handed over to the arc. MountSession decides what follows when locks are lost.
//
// Owner: FileSystem. Thread: the Runtime's. Errors: would_block, deadlock, interrupted, no_locks.

#include <memory>
#include <optional>
#include <tuple>

#include "fuse/fs/core/inode/open_file.h"
#include "fuse/fs/data/write_behind.h"
#include "fuse/fs/interruption.h"
#include "fuse/fs/locks/deadlocks.h"
#include "fuse/fs/locks/holder_mappings.h"
#include "fuse/fs/locks/lock_history.h"
#include "fuse/fs/locks/pending_releases.h"

namespace chordfs::fs {

class FileLocks {
 public:
  FileLocks(Core& core, WriteBehind& writes)
      : core_(core), writes_(writes), deadlocks_(core), releases_(core.runtime()), mappings_(core, writes) {}

  /// `lock` without session. Waits if there is an `interruption`. True: pages that the kernel has of the file may be
  /// old.
  awaitable<Result<bool>> set(std::shared_ptr<OpenFile> file, wire::FileLock lock,
                              std::shared_ptr<Interruption> interruption);
  /// A lock that is in the way of this one, if there is any.
  awaitable<Result<std::optional<wire::FileLock>>> test(std::shared_ptr<OpenFile> file, wire::FileLock lock);
  /// `free`: no lock conflicts. `held`: one of a file that is still open does. `unknown`: its holder has not answered.
  enum class Conflict : std::uint8_t { free, held, unknown };
  /// Like test(), after the holders have released the locks of files that they have closed.
  awaitable<Result<Conflict>> test_after_releases(std::shared_ptr<OpenFile> file, wire::FileLock lock);
  PendingReleases& releases() { return releases_; }
  HolderMappings& mappings() { return mappings_; }
  /// A process has closed one of its descriptors: POSIX takes all its record locks on the file.
  awaitable<void> closed_by(std::shared_ptr<InodeState> inode, std::uint64_t owner);
  /// The last descriptor of an open file description is closed, and with it go its own locks: those of flock(2), and
  /// of F_OFD_SETLK, which the kernel does not tell from others. (A process has given its own up when it closed.)
  /// The kernel may give the next description the same owner, whose locks wait for as long as the result lives.
  using Closing = std::map<LockOwner, std::shared_ptr<void>>;
  Closing begin_close(const OpenFile& file);
  awaitable<void> closed(std::shared_ptr<InodeState> inode, Closing closing);
  /// The owner was granted a lock after its program was killed and its handle closed.
  awaitable<void> abandon(std::shared_ptr<OpenFile> file, LockOwner owner);

  /// Tries until the arc has heard that the owner has no locks any more.
  awaitable<void> give_up_later(std::shared_ptr<InodeState> inode, LockOwner owner);

  /// Another mount wants a lock. Returns when the arc has all that were kept here, or the mount stops.
  awaitable<void> asked_back(std::shared_ptr<InodeState> inode);
  /// Tries that once although the file's dirty data finds no space, so that the arc can refuse a lock without waiting.
  awaitable<void> asked_back_without_space(std::shared_ptr<InodeState> inode);
  /// Hands over kept locks without a lease, which no other mount could recall, and idle shared delegations. Keeps the
  /// leases in use by which leaders ask for releases. Call now and then.
  void look_after_kept();
  /// Returns true from a recall, or the end of the lease, until the arc has the file's kept locks.
  bool is_handing_over(Ino ino) const;

 private:
  class Asking;
  struct Wait;

  awaitable<Result<wire::Answer>> send(std::shared_ptr<OpenFile> file, wire::SetLock step);
  awaitable<Result<wire::Answer>> lock_or_wait(std::shared_ptr<OpenFile> file, wire::SetLock step,
                                               std::shared_ptr<Interruption> interruption);
  awaitable<Result<wire::QueryAnswer>> find_conflicts(std::shared_ptr<OpenFile> file, wire::FindLocks find);

  // Waiting (waiting.cc).
  awaitable<Result<wire::Answer>> wait_and_lock(std::shared_ptr<OpenFile> file, wire::SetLock step,
                                                std::shared_ptr<Interruption> interruption);
  awaitable<void> poll(std::shared_ptr<Wait> wait);
  awaitable<void> watch(std::shared_ptr<Wait> wait);
  awaitable<Result<void>> tell(wire::LockWait wait, bool ended);
  awaitable<void> leave(wire::SetLock step);
  using WaitKey = std::tuple<Ino, LockOwner, wire::FileLock::Type, std::uint64_t, std::uint64_t>;
  static WaitKey key_of(const wire::SetLock& step);
  /// Keeps the waiter's place in the queue for a moment, because most programs repeat a call that a signal has ended.
  awaitable<void> await_restart(std::shared_ptr<Wait> wait, wire::SetLock step);

  // Kept here (keeping.cc).
  enum class Here { locked, pages_old, ask_the_arc };
  /// Locks without asking, if that can be.
  awaitable<Result<Here>> lock_here(std::shared_ptr<OpenFile> file, const wire::FileLock& lock, bool waits);
  awaitable<Result<Here>> keep(std::shared_ptr<OpenFile> file, wire::FileLock::Type wanted);
  /// Hands the kept locks over before they are too many for one transaction.
  awaitable<Result<void>> keep_few(std::shared_ptr<InodeState> inode);
  /// Sends the file's dirty data and all earlier metadata changes. That needs no request if there are none.
  awaitable<Result<void>> flush_before_release(std::shared_ptr<InodeState> inode, wire::FileLock released,
                                               HolderMappings::Holder holder);
  /// True: it was kept here.
  awaitable<Result<bool>> unlock_here(std::shared_ptr<InodeState> inode, const wire::FileLock& lock,
                                      HolderMappings::Holder holder);
  bool keeps(const InodeState& inode);
  awaitable<Result<void>> hand_over(std::shared_ptr<InodeState> inode);
  awaitable<void> hand_over_until_done(std::shared_ptr<InodeState> inode);

  // Given up (file_locks.cc).
  /// Makes the kernel write back dirty pages of shared mappings. Without a writable handle there can be none.
  awaitable<void> write_back_mappings(const InodeState& inode);
  awaitable<Result<void>> unlock(std::shared_ptr<OpenFile> file, wire::FileLock lock);
  awaitable<Result<void>> give_up(std::shared_ptr<InodeState> inode, LockOwner owner);
  class GivingUp;
  /// Waits until the arc has heard what this owner gave up. If the arc heard of it after the owner's next lock, that
  /// lock would go as well.
  awaitable<Result<void>> wait_for_giving_up(Ino ino, LockOwner owner, const Interruption* interruption);

  Core& core_;
  WriteBehind& writes_;
  Deadlocks deadlocks_;
  PendingReleases releases_;
  HolderMappings mappings_;
  LockHistory history_;
  std::uint64_t next_waiter_ = first_number(core_.memos.generation());
  std::map<WaitKey, std::shared_ptr<Wait>> interrupted_;
  std::set<Ino> handing_over_;                          ///< In the background.
  std::map<std::pair<Ino, LockOwner>, int> giving_up_;  ///< Under way, or tried again until a node answers.
  Signal given_up_;
};

}  // namespace chordfs::fs
