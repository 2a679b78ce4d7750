#pragma once
// What FileLocks notes while it asks the arc: for file_locks.cc and keeping.cc alone.

#include "fuse/fs/locks/file_locks.h"

namespace chordfs::fs {

inline bool covers_file(const wire::FileLock& lock) {
  return lock.start() == 0 && lock.end() == kLockEndMax;
}

inline bool locks_file_exclusively(const wire::FileLock& lock) {
  return lock.type() == wire::FileLock::EXCLUSIVE && lock.kind() != wire::FileLock::KEPT && covers_file(lock);
}

/// All bytes of the file, by this owner. Default: unlocked.
inline wire::SetLock whole_file(Ino ino, LockOwner owner, wire::FileLock::Type type = wire::FileLock::NONE) {
  wire::SetLock step;
  step.set_ino(ino);
  step.mutable_lock()->set_kind(owner.kind);
  step.mutable_lock()->set_owner(owner.number);
  step.mutable_lock()->set_type(type);
  step.mutable_lock()->set_end(kLockEndMax);
  return step;
}

/// Lives while an owner's locks are being given up: what it locks next has to wait (wait_for_giving_up()).
class FileLocks::GivingUp {
 public:
  GivingUp(FileLocks& locks, Ino ino, LockOwner owner) : locks_(locks), key_(ino, owner) { ++locks_.giving_up_[key_]; }
  GivingUp(const GivingUp&) = delete;
  ~GivingUp() {
    if (--locks_.giving_up_[key_] == 0) locks_.giving_up_.erase(key_);
    locks_.given_up_.notify_all();
  }

 private:
  FileLocks& locks_;
  const std::pair<Ino, LockOwner> key_;
};

/// Notes that a program asks the arc for a lock, before it does. If no answer comes, the arc may have granted the lock
/// all the same: then it is given up with the program's other locks. Only a clear refusal leaves no note.
class FileLocks::Asking {
 public:
  Asking(std::shared_ptr<InodeState> inode, LockOwner owner, const OpenFile* through)
      : inode_(std::move(inode)), owner_(owner) {
    inode_->locks.asks(owner_, through);
  }
  Asking(const Asking&) = delete;
  void answered(Errc code) {
    switch (code) {
      case Errc::would_block:
      case Errc::deadlock:
      case Errc::interrupted:
      case Errc::no_locks:
      case Errc::invalid:
      case Errc::bad_handle:
        answer_ = InodeLocks::Answer::refused;
        break;
      default:
        break;
    }
  }
  ~Asking() { inode_->locks.asked(owner_, answer_); }

 private:
  std::shared_ptr<InodeState> inode_;
  LockOwner owner_;
  InodeLocks::Answer answer_ = InodeLocks::Answer::granted_perhaps;
};

}  // namespace chordfs::fs
