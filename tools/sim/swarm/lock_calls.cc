// The calls of a Program that take, test and release locks.
#include <fmt/format.h>

#include <algorithm>

#include "tools/sim/swarm/program.h"

namespace chordfs::swarm {

namespace {
constexpr Duration kLockWaitMax = 500ms;
/// Ranges are so short that they often touch or overlap by one byte.
constexpr std::uint64_t kLockedBytes = 4;

std::string lock_text(Ino ino, const wire::FileLock& lock) {
  return fmt::format("{:x} from {} to {}, type {}", ino, lock.start(), lock.end(), static_cast<int>(lock.type()));
}
}  // namespace

awaitable<void> Program::on_lock(Open& open) {
  const auto write = [&] { return open.file->is_log ? append(open) : on_file(Call::write, open); };
  if (open.lock != nullptr) {
    // A program that holds a lock for long mostly writes under it.
    const bool holds_long = run_.config.has_long_outages() && rng_.chance(0.8);
    if (holds_long) co_return co_await write();
    co_return co_await release_lock(open);
  }
  if (rng_.chance(0.15)) co_return co_await test_lock(open);
  if (!open.file->is_log && rng_.chance(0.3)) co_return co_await lock_beside_write_back(open);
  co_await lock(open);
  // Most programs hold a lock for one change.
  if (open.lock == nullptr || rng_.chance(0.3)) co_return;
  co_await write();
  const bool downgrades = open.lock->range.type() == wire::FileLock::EXCLUSIVE && rng_.chance(0.2);
  co_await release_lock(open, downgrades ? wire::FileLock::SHARED : wire::FileLock::NONE);
}

wire::FileLock Program::draw_lock(const Open& open) {
  auto lock = whole_file_lock(open.file->ino, open.handle);
  if (rng_.chance(0.2)) lock.set_type(wire::FileLock::SHARED);
  if (lock.kind() == wire::FileLock::RECORD && rng_.chance(0.6)) {
    lock.set_start(rng_.below(kLockedBytes));
    lock.set_end(lock.start() + rng_.below(2));
  }
  return lock;
}

awaitable<void> Program::lock(Open& open) {
  const auto ino = open.file->ino;
  auto& lock = model_.locks().ask(client_.id(), ino, draw_lock(open));
  begin("lock " + lock_text(ino, lock.range), &open);
  const auto interruption = rng_.chance(0.5) ? std::make_shared<Interruption>() : nullptr;
  // A timer's signal may end the first wait, which the program then restarts.
  const auto tick = interruption && rng_.chance(0.5) ? std::make_shared<Interruption>() : interruption;
  if (interruption) run_.ring.world().after(kLockWaitMax, [interruption] { interruption->request(); });
  if (tick != interruption) run_.ring.world().after(rng_.between({}, kLockWaitMax), [tick] { tick->request(); });
  const auto done = co_await invoke([&](FileSystem& files, CallNumber) -> awaitable<Result<bool>> {
    auto first = co_await files.lock(open.handle, lock.range, tick);
    if (first.code() == Errc::interrupted && !interruption->requested())
      first = co_await files.lock(open.handle, lock.range, interruption);
    if (first.code() != Errc::would_block || lock.range.kind() != wire::FileLock::FLOCK) co_return first;
    co_return co_await files.lock_after_releases(open.handle, lock.range);
  });
  if (done && *done) client_.pages.invalidate(ino);
  if (interruption) deadline_ += deadline_ == Time::max() ? 0s : kLockWaitMax;
  const bool is_blocked = done.code() == Errc::would_block || done.code() == Errc::deadlock;
  if (is_blocked) model_.locks().check_blocked(lock);
  if (is_blocked || done.code() == Errc::interrupted) lock.gone = model_.now();
  if (!ok(done, {Errc::would_block, Errc::interrupted, Errc::deadlock})) co_return;
  open.lock = &lock;
  model_.locks().granted(lock);
}

awaitable<void> Program::test_lock(Open& open) {
  const auto range = draw_lock(open);
  if (range.kind() != wire::FileLock::RECORD) co_return;
  auto& lock = model_.locks().ask(client_.id(), open.file->ino, range);
  lock.gone = 0;
  begin("test the lock " + lock_text(lock.ino, range), &open);
  const auto found =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.test_lock(open.handle, range); });
  if (ok(found)) found->has_value() ? model_.locks().check_blocked(lock) : model_.locks().check_free(lock);
}

/// The kernel writes mapped pages back without the inode's lock, so their commit can meet a lock request and a write.
awaitable<void> Program::lock_beside_write_back(Open& open) {
  const auto [offset, length] = draw_range();
  const auto half = std::min<std::uint64_t>(length / 2, run_.config.scattered_bytes_max);
  // A lock asks for the write delegation only after one that was written under.
  for (auto left = log_uniform(rng_, 1, 8); left > 0 && half > 0 && !has_failed_; --left) {
    co_await write(open, offset + half, half, Source::mapping);
    run_.ring.world().after(rng_.between({}, 2ms),
                            [this, ino = open.file->ino] { client_.pages.start_write_back(ino); });
    co_await lock(open);
    if (open.lock != nullptr) co_await write(open, offset, half);
    co_await sleep(rng_.between({}, 10ms));
    if (open.lock != nullptr) co_await release_lock(open);
  }
}

/// Unlocks, or downgrades to a shared lock.
awaitable<void> Program::release_lock(Open& open, wire::FileLock::Type type) {
  auto& held = *std::exchange(open.lock, nullptr);
  held.pages = open.dirty_pages;
  auto range = held.range;
  range.set_type(type);
  auto* shared = type == wire::FileLock::SHARED ? &model_.locks().ask(client_.id(), held.ino, range) : nullptr;
  const auto begun = held.released = begin("release the lock " + lock_text(held.ino, range), &open);
  const auto done =
      co_await invoke([&](FileSystem& files, CallNumber) { return files.lock(open.handle, range, nullptr); });
  if (done && *done) client_.pages.invalidate(held.ino);
  if (done.code() == Errc::would_block && shared != nullptr) co_return model_.locks().check_blocked(*shared);
  if (!ok(done)) co_return;
  held.gone = model_.now();
  open.lock = shared;
  if (shared != nullptr) model_.locks().granted(*shared);
  model_.changes().written_through(client_.id(), held.ino, begun);
}

}  // namespace chordfs::swarm
