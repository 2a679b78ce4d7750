#include "tools/sim/swarm/oracle/lock_table.h"

#include <fmt/format.h>

#include <algorithm>

#include "fuse/fs/locks/lock_notes.h"
#include "proto/wire/posix/lock_ranges.h"
#include "proto/wire/settings.h"

namespace chordfs::swarm {

namespace {
bool exclude_each_other(const LockTable::Lock& one, const LockTable::Lock& other) {
  const auto &a = one.range, &b = other.range;
  return (one.mount != other.mount || a.owner() != b.owner()) && a.start() <= b.end() && b.start() <= a.end() &&
         (a.type() == wire::FileLock::EXCLUSIVE || b.type() == wire::FileLock::EXCLUSIVE);
}
}  // namespace

wire::FileLock whole_file_lock(Ino ino, std::uint64_t owner) {
  const auto kind = ino % 2 == 0 ? wire::FileLock::FLOCK : wire::FileLock::RECORD;
  return fs::whole_file(ino, {kind, owner}, wire::FileLock::EXCLUSIVE).lock();
}

LockTable::Lock& LockTable::ask(std::size_t mount, Ino ino, const wire::FileLock& range) {
  return locks_[ino].emplace_back(mount, ino, range, incidents_.now());
}

void LockTable::granted(Lock& lock) {
  lock.granted = incidents_.now();
  for (auto& held : locks_[lock.ino]) {
    check_pages(held, lock);
    if (held.granted == kNever || held.released != kNever || !exclude_each_other(held, lock)) continue;
    check_revoked(held, lock);
    held.taken = std::min(held.taken, lock.granted);
  }
}

void LockTable::check_free(const Lock& lock) {
  for (const auto& held : locks_[lock.ino])
    if (held.granted < lock.asked && held.released == kNever && exclude_each_other(held, lock))
      check_revoked(held, lock);
}

void LockTable::check_pages(const Lock& released, const Lock& next) {
  const auto pages = released.pages.lock();
  if (!pages || released.mount == next.mount || !exclude_each_other(released, next) ||
      ring_.world().now() >= pages->held_up_at)
    return;
  const auto* outage = incidents_.outage(released.mount, incidents_.time_of(released.released));
  if (!incidents_.excuse(outage, clause::kUnsent, released.mount, next.ino))
    ring_.violation(fmt::format("W9: mount {} gets a lock of {:x}, and mount {} has dirty pages from its own",
                                next.mount, next.ino, released.mount));
}

void LockTable::check_revoked(const Lock& held, const Lock& wanted) {
  const auto* silence = incidents_.silence(held.mount, incidents_.time_of(held.asked));
  if (!incidents_.excuse(silence, clause::kLockRevoked, held.mount, held.ino) &&
      !incidents_.excuse(incidents_.find(Cause::death, held.mount), clause::kLockRevoked, held.mount, held.ino))
    ring_.violation(fmt::format("W9: at moment {} mount {} finds a range of {:x} free that mount {} holds since {}",
                                wanted.asked, wanted.mount, held.ino, held.mount, held.granted));
}

void LockTable::check_blocked(const Lock& lock) {
  const auto& all = locks_[lock.ino];
  const auto is_in_the_way = [&](const Lock& other) {
    return other.gone > lock.asked &&
           (exclude_each_other(other, lock) || (other.mount != lock.mount && mapped_.contains(lock.ino)));
  };
  const auto may_linger = [&](const Lock& other) {
    const auto* incident = incidents_.find(Cause::death, other.mount);
    if (incident == nullptr) incident = incidents_.outage(kAnyMount, incidents_.time_of(lock.asked) - kLockTimeout);
    return &other != &lock && incidents_.excuse(incident, clause::kLockLingers, other.mount, lock.ino);
  };
  if (std::ranges::none_of(all, is_in_the_way) && std::ranges::none_of(all, may_linger))
    ring_.violation(fmt::format("W9: at moment {} mount {} finds a range of {:x} locked that nobody holds", lock.asked,
                                lock.mount, lock.ino));
}

void LockTable::closed(std::size_t mount, Ino ino, std::uint64_t owner) {
  for (auto& lock : locks_[ino])
    if (lock.mount == mount && lock.range.owner() == owner && lock.gone == kNever) lock.gone = incidents_.now();
}

bool LockTable::was_asked_by_others(std::size_t mount, Ino ino) {
  return std::ranges::any_of(locks_[ino], [mount](const Lock& lock) { return lock.mount != mount; });
}

}  // namespace chordfs::swarm
