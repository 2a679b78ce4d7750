#pragma once
// InodeLocks: which programs of this mount may have locks of one file; and the locks themselves while the arc leaves
// all locks of the file to this mount (kept locks: fuse/fs/locks/LOCKS.md). What is asked of the arc, FileLocks asks.
// Owner: InodeState. Thread: the Runtime's.

#include <algorithm>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "fuse/fs/cache/kept_locks.h"
#include "fuse/fs/handoff/memos.h"
#include "fuse/fs/ino.h"
#include "proto/base/task.h"

namespace chordfs::fs {

struct OpenFile;

class InodeLocks {
 public:
  /// `owners_everywhere` counts the owners of all files together. It must outlive this.
  explicit InodeLocks(std::size_t& owners_everywhere) : owners_everywhere_(owners_everywhere) {}

  /// From now on each owner has a memo.
  void keep_memos(Memos& memos, Ino ino);
  /// An owner as an earlier process has left it, kKeeper before the others. Kept locks are without a lease then.
  void inherit(Memo memo, std::set<Handle> through);

  // ---- Who may have locks ----

  bool none() const { return owners_.empty(); }
  bool may_have(LockOwner owner) const { return owners_.contains(owner); }
  /// It has, or had, a lock; otherwise it has only asked.
  bool was_granted(LockOwner owner) const;

  /// The arc is about to be asked. If no answer comes, the owner may have the lock all the same.
  void asks(LockOwner owner, const OpenFile* through);
  enum class Answer { refused, granted_perhaps };
  /// Call once for each asks().
  void asked(LockOwner owner, Answer answer);
  /// The owner has given up all its locks.
  void forget(LockOwner owner);
  /// The same after an unlock at the arc that was sent at this count of grants(). The owner stays if another of its
  /// threads still asks, or was answered since: the arc may grant that lock after the unlock.
  void released(LockOwner owner, std::uint64_t grants_before);
  std::uint64_t grants() const { return grants_; }
  /// A handle is closed. Returns the owners that have locked through it, and through none that is still open.
  std::vector<LockOwner> closed(const OpenFile* handle);
  /// All locks are lost, by a revocation or with the session. An owner that still asks may get its lock afterwards.
  /// `revocations` is the arc's new count. Returns true if programs had locks.
  bool lose_all(std::uint32_t revocations);
  /// Returns true if a program has a lock, or may have one.
  bool has_program_locks() const;
  std::uint32_t revocations() const { return revocations_; }
  /// The arc has granted a lock that was asked for at this time, so no revocation is older.
  void confirm(Time asked) { confirmed_ = std::max(confirmed_, asked); }
  Time confirmed() const { return confirmed_; }

  /// An exclusive lock of the whole file was granted after this change (Writing::last_change).
  void note_exclusive(std::uint64_t change) { exclusive_after_ = change; }
  std::optional<std::uint64_t> take_exclusive() { return std::exchange(exclusive_after_, {}); }

  /// Programs here write the file through a shared mapping. That holds until its last handle is closed.
  void note_mapped_write() {
    if (mapped_) return;
    mapped_ = true;
    for (const auto& [owner, held] : owners_) write_memo(owner);
  }
  bool is_mapped() const { return mapped_; }

  // ---- Kept here ----

  /// Hold this to take over, change or hand over the locks that are kept here: one operation at a time.
  awaitable<Semaphore::Hold> turn() { return turns_.acquire(); }
  /// The locks that the arc has left to this mount. Null: the arc has the file's locks itself.
  const KeptLocks* kept() const { return kept_ ? &*kept_ : nullptr; }
  /// The stamp of the lease under which this mount hears that another one wants a lock.
  std::uint64_t kept_under() const { return kept_under_; }

  /// Under a shared delegation other mounts may have shared locks, so only those can be granted here.
  bool keeps_only_shared() const { return kept_ && kept_type_ == wire::FileLock::SHARED; }
  void keep(std::uint64_t lease, wire::FileLock::Type type = wire::FileLock::EXCLUSIVE);
  void note_use(Time now) { used_ = now; }
  Time used() const { return used_; }
  /// Call only while the locks are kept here, and no other lock is in the way.
  void lock_here(const wire::FileLock& lock, const OpenFile* through);
  /// False: the arc has the file's locks, or may have them, and must be asked to unlock.
  bool unlock_here(const wire::FileLock& lock);
  void handed_over();
  /// The arc may have got the locks all the same, so none is granted or released without it from now on.
  void hand_over_failed() { kept_under_ = 0; }

 private:
  struct Held {
    std::set<Handle> through;  ///< Handles that it locked through and that are still open.
    bool granted = false;
    int asking = 0;
    std::uint64_t last_grant = 0;
    Memo memo;
  };
  Held& note(LockOwner owner, const OpenFile* through);
  void write_memo(LockOwner owner);

  Memos* memos_ = nullptr;
  Ino ino_ = 0;
  std::size_t& owners_everywhere_;
  std::map<LockOwner, Held> owners_;  ///< Each was granted something, or asks.
  std::optional<KeptLocks> kept_;
  std::uint64_t kept_under_ = 0, grants_ = 0;
  std::uint32_t revocations_ = 0;
  Time confirmed_ = Time::min();
  wire::FileLock::Type kept_type_ = wire::FileLock::EXCLUSIVE;
  Time used_{};
  std::optional<std::uint64_t> exclusive_after_;
  bool mapped_ = false;
  Semaphore turns_{1};
};

}  // namespace chordfs::fs
