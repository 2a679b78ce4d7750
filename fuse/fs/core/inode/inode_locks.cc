#include "fuse/fs/core/inode/inode_locks.h"

#include <algorithm>

#include "fuse/fs/core/inode/open_file.h"

namespace chordfs::fs {

// ---- Memos ----

void InodeLocks::keep_memos(Memos& memos, Ino ino) {
  if (memos.kept()) memos_ = &memos;
  ino_ = ino;
}

void InodeLocks::write_memo(LockOwner owner) {
  const auto held = owners_.find(owner);
  if (!memos_ || held == owners_.end()) return;
  memo::Head head;
  auto& noted = *head.mutable_lock_owner();
  noted.set_ino(ino_);
  noted.set_kind(owner.kind);
  noted.set_number(owner.number);
  noted.set_revocations(revocations_);
  noted.set_mapped(mapped_);
  noted.set_keeps_only_shared(keeps_only_shared());
  noted.mutable_handles()->Add(held->second.through.begin(), held->second.through.end());
  if (kept_)
    for (auto& lock : kept_->of(owner)) *noted.add_kept() = std::move(lock);
  memos_->replace(held->second.memo, head);
}

void InodeLocks::inherit(Memo memo, std::set<Handle> through) {
  const auto head = memo.head();
  const LockOwner owner{head.lock_owner().kind(), head.lock_owner().number()};
  if (owners_.insert_or_assign(owner, Held{.through = std::move(through), .granted = true, .memo = std::move(memo)})
          .second)
    ++owners_everywhere_;
  revocations_ = std::max(revocations_, head.lock_owner().revocations());
  mapped_ |= head.lock_owner().mapped();
  if (!may_have(kKeeper)) return;
  for (const auto& lock : head.lock_owner().kept()) {
    if (!kept_) keep(0, head.lock_owner().keeps_only_shared() ? wire::FileLock::SHARED : wire::FileLock::EXCLUSIVE);
    kept_->set(lock);
  }
}

// ---- Who may have locks ----

InodeLocks::Held& InodeLocks::note(LockOwner owner, const OpenFile* through) {
  auto [held, is_new] = owners_.try_emplace(owner);
  if (is_new) ++owners_everywhere_;
  if (held->second.through.insert(through->handle).second) write_memo(owner);
  return held->second;
}

void InodeLocks::forget(LockOwner owner) {
  owners_everywhere_ -= owners_.erase(owner);
}

void InodeLocks::released(LockOwner owner, std::uint64_t grants_before) {
  const auto found = owners_.find(owner);
  if (found == owners_.end()) return;
  auto& held = found->second;
  held.granted = held.last_grant > grants_before;
  if (held.through.empty() || (!held.granted && held.asking == 0)) forget(owner);
}

bool InodeLocks::was_granted(LockOwner owner) const {
  const auto held = owners_.find(owner);
  return held != owners_.end() && held->second.granted;
}

void InodeLocks::asks(LockOwner owner, const OpenFile* through) {
  ++note(owner, through).asking;
}

void InodeLocks::asked(LockOwner owner, Answer answer) {
  auto held = owners_.find(owner);
  if (held == owners_.end()) return;  // Lost with the session.
  --held->second.asking;
  if (answer == Answer::granted_perhaps) {
    held->second.granted = true;
    held->second.last_grant = ++grants_;
  } else if (!held->second.granted && held->second.asking <= 0) {
    forget(owner);
  }
}

std::vector<LockOwner> InodeLocks::closed(const OpenFile* handle) {
  std::vector<LockOwner> left;
  for (auto& [owner, held] : owners_)
    if (held.through.erase(handle->handle) > 0 && held.through.empty()) left.push_back(owner);
  return left;
}

bool InodeLocks::has_program_locks() const {
  return std::ranges::any_of(owners_, [](const auto& one) { return one.second.granted && one.first != kKeeper; });
}

bool InodeLocks::lose_all(std::uint32_t revocations) {
  const bool lost = has_program_locks();
  kept_.reset();
  revocations_ = revocations;
  confirmed_ = Time::min();
  owners_everywhere_ -= std::erase_if(owners_, [](const auto& one) { return one.second.asking == 0; });
  for (auto& [owner, held] : owners_) {
    held.granted = false;
    write_memo(owner);
  }
  return lost;
}

// ---- Kept here ----

void InodeLocks::keep(std::uint64_t lease, wire::FileLock::Type type) {
  kept_type_ = type;
  kept_.emplace();
  kept_under_ = lease;
}

void InodeLocks::lock_here(const wire::FileLock& lock, const OpenFile* through) {
  kept_->set(lock);
  for (auto owner : {owner_of(lock), kKeeper}) note(owner, through).granted = true;
  write_memo(owner_of(lock));
}

bool InodeLocks::unlock_here(const wire::FileLock& lock) {
  if (!kept_) return false;
  kept_->set(lock);
  // After a crash or a failed hand-over the arc may have this lock too, and the next hand-over would not remove it.
  const bool is_only_here = kept_under_ != 0;
  if (is_only_here && !kept_->has_any(owner_of(lock))) forget(owner_of(lock));
  write_memo(owner_of(lock));
  return is_only_here;
}

void InodeLocks::handed_over() {
  kept_.reset();
  forget(kKeeper);
}

}  // namespace chordfs::fs
