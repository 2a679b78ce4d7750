#pragma once
// KeptLocks: what programs of this mount have locked of one file, while the arc leaves that to the mount
// (FileLock::KEPT): no other session has a lock there, so nobody need be asked.
// Pure. Owner: InodeState. Thread: the Runtime's.

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "proto/wire/posix/lock_ranges.h"

namespace chordfs::fs {

/// Who locks: a process, or an open file description; the kernel's number for it.
struct LockOwner {
  wire::FileLock::Kind kind = wire::FileLock::RECORD;
  std::uint64_t number = 0;
  friend auto operator<=>(const LockOwner&, const LockOwner&) = default;
};
/// The mount itself, where it keeps the locks.
inline constexpr LockOwner kKeeper{wire::FileLock::KEPT, 0};
inline LockOwner owner_of(const wire::FileLock& lock) {
  return {lock.kind(), lock.owner()};
}

class KeptLocks {
 public:
  /// The first that another owner has and that is in the way.
  std::optional<wire::FileLock> blocker(const wire::FileLock& wanted) const;
  /// Takes, changes or (type NONE) gives up; nothing may be in the way.
  void set(const wire::FileLock& lock);
  bool has_any(LockOwner owner) const { return locks_.contains(owner); }
  std::vector<wire::FileLock> all() const;
  std::vector<wire::FileLock> of(LockOwner owner) const;
  std::size_t size() const;

 private:
  std::map<LockOwner, LockRanges> locks_;
};

}  // namespace chordfs::fs
