#include "fuse/fs/cache/kept_locks.h"

namespace chordfs::fs {

namespace {
wire::FileLock lock_of(LockOwner owner, const LockRange& range) {
  wire::FileLock lock;
  lock.set_kind(owner.kind);
  lock.set_owner(owner.number);
  lock.set_type(range.type);
  lock.set_start(range.start);
  lock.set_end(range.end);
  lock.set_pid(range.pid);
  return lock;
}
}  // namespace

std::optional<wire::FileLock> KeptLocks::blocker(const wire::FileLock& wanted) const {
  std::optional<wire::FileLock> first;
  for (const auto& [owner, ranges] : locks_) {
    if (owner.kind != wanted.kind() || owner == owner_of(wanted)) continue;
    for (const auto& range : ranges.all()) {
      if (!exclude(range, range_of(wanted))) continue;
      if (!first || range.start < first->start()) first = lock_of(owner, range);
      break;
    }
  }
  return first;
}

void KeptLocks::set(const wire::FileLock& lock) {
  auto& ranges = locks_[owner_of(lock)];
  ranges.set(range_of(lock));
  if (ranges.all().empty()) locks_.erase(owner_of(lock));
}

std::size_t KeptLocks::size() const {
  std::size_t size = 0;
  for (const auto& [owner, ranges] : locks_) size += ranges.all().size();
  return size;
}

std::vector<wire::FileLock> KeptLocks::of(LockOwner owner) const {
  std::vector<wire::FileLock> locks;
  if (const auto found = locks_.find(owner); found != locks_.end())
    for (const auto& range : found->second.all()) locks.push_back(lock_of(owner, range));
  return locks;
}

std::vector<wire::FileLock> KeptLocks::all() const {
  std::vector<wire::FileLock> all;
  for (const auto& [owner, ranges] : locks_)
    for (const auto& range : ranges.all()) all.push_back(lock_of(owner, range));
  return all;
}

}  // namespace chordfs::fs
