// How a program waits for a lock: until the arc's leader says that nothing is in the way, or a deadlock is found.
#include <spdlog/spdlog.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "fuse/fs/locks/file_locks.h"
#include "proto/base/at_end.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
/// Most locks are free again before this time. Only then the mount looks for a deadlock.
constexpr Duration kWatchAfter = 100ms;
constexpr Duration kWatchEvery = 500ms;
/// Between two questions that were answered at once though a lock is in the way, or not at all.
constexpr Duration kAskAgainAfter = 50ms;
/// Those behind a waiter that has given up lose at most this time.
constexpr Duration kRestartWithin = 100ms;
constexpr Duration kMappedWaitLoggedAfter = 3s;
}  // namespace

// ---- Waiting ----

struct FileLocks::Wait {
  wire::LockWait told;
  Time since;
  Signal changed;
  bool polling = false, watching = false;
  bool ended = false;
  bool free = false;  ///< Nothing was in the way a moment ago.
  bool deadlock = false;
  bool is_logged = false;
  std::uint64_t calls = 0;  ///< So many calls have waited in this place, one after the other.
  std::optional<Error> error;
};

FileLocks::WaitKey FileLocks::key_of(const wire::SetLock& step) {
  const auto& lock = step.lock();
  return {step.ino(), owner_of(lock), lock.type(), lock.start(), lock.end()};
}

awaitable<Result<wire::Answer>> FileLocks::wait_and_lock(std::shared_ptr<OpenFile> file, wire::SetLock step,
                                                         std::shared_ptr<Interruption> interruption) {
  const auto restarted = interrupted_.extract(key_of(step));
  REACHED_IF(!restarted.empty(), "restarted wait for a lock keeps its place");
  const auto wait = restarted ? restarted.mapped() : std::make_shared<Wait>();
  if (wait->calls++ == 0) {
    wait->since = core_.runtime().now();
    wait->told.set_waiter(next_waiter_++);
  }
  wait->ended = wait->deadlock = false;
  step.set_waiter(wait->told.waiter());
  step.clear_may_queue();
  wait->told.set_ino(step.ino());
  *wait->told.mutable_lock() = step.lock();
  wait->told.mutable_lock()->set_session(core_.client.last_session());
  interruption->wakes([weak = std::weak_ptr(wait)] {
    if (auto one = weak.lock()) one->changed.notify_all();
  });
  if (step.lock().kind() == wire::FileLock::RECORD) core_.tasks.spawn("look for a deadlock", watch(wait));
  Result<wire::Answer> outcome = Error{Errc::interrupted, "interrupted by a signal"};
  {
    const AtEnd end([&] {
      wait->ended = true;
      wait->changed.notify_all();
      interruption->wakes({});
    });
    while (!interruption->requested()) {
      if (wait->deadlock) {
        outcome = Error{Errc::deadlock, "the lock's holder is waiting for a lock that this process holds"};
        break;
      }
      if (core_.tasks.stopping()) {
        outcome = Error{Errc::cancelled, "the mount is stopping"};
        break;
      }
      if (std::exchange(wait->free, false)) {
        outcome = co_await send(file, step);
        if (outcome.code() != Errc::would_block) break;
      } else if (wait->error) {
        outcome = *wait->error;
        break;
      }
      if (!wait->polling) core_.tasks.spawn("wait for a lock", poll(wait));
      if (!wait->free && !wait->error && !interruption->requested() && !core_.tasks.stopping())
        co_await wait->changed.wait();
    }
  }
  // watch() ends once the session's arc no longer believes that this owner waits. If the program went on before, it
  // could be taken for a part of a deadlock.
  while (wait->watching) co_await wait->changed.wait();
  if (outcome.code() == Errc::would_block) outcome = Error{Errc::interrupted, "interrupted by a signal"};
  if (outcome || core_.tasks.stopping()) co_return outcome;
  const bool may_restart = outcome.code() == Errc::interrupted && interrupted_.emplace(key_of(step), wait).second;
  core_.tasks.spawn("wait no longer", may_restart ? await_restart(wait, step) : leave(step));
  co_return outcome;
}

awaitable<void> FileLocks::await_restart(std::shared_ptr<Wait> wait, wire::SetLock step) {
  const auto calls = wait->calls;
  co_await core_.runtime().sleep(kRestartWithin);
  if (wait->calls != calls) co_return;
  interrupted_.erase(key_of(step));
  co_await leave(std::move(step));
}

awaitable<void> FileLocks::poll(std::shared_ptr<Wait> wait) {
  const AtEnd end([&wait] {
    wait->polling = false;
    wait->changed.notify_all();
  });
  wait->polling = true;
  const auto begun = core_.runtime().now();
  wire::Query query;
  auto& await = *query.mutable_await_lock();
  await.set_ino(wait->told.ino());
  await.set_waiter(wait->told.waiter());
  *await.mutable_lock() = wait->told.lock();
  await.mutable_lock()->set_session(core_.client.last_session());
  auto answer = co_await core_.metadata.ask(wait->told.ino(), std::move(query));
  if (answer && answer->locks().empty()) {
    wait->free = true;
    co_return;
  }
  if (answer && core_.runtime().now() >= wait->since + kMappedWaitLoggedAfter &&
      (wait->told.lock().mapped() ||
       std::ranges::count(answer->locks(), wire::FileLock::MAPPED, &wire::FileLock::kind) > 0) &&
      !std::exchange(wait->is_logged, true))
    spdlog::warn(
        "process {} waits for a lock on inode {}, which is written through mmap: only one host at a time can hold "
        "locks on such a file. To read an LMDB data set on several hosts, open it with lock=False or mount with -o ro",
        wait->told.lock().pid(), wait->told.ino());
  // While no node answers, the program waits on: a signal ends that.
  if (!answer && answer.code() != Errc::unavailable && answer.code() != Errc::timed_out)
    wait->error = answer.error();
  else if (core_.runtime().now() - begun < kAskAgainAfter)
    co_await core_.runtime().sleep(kAskAgainAfter);
}

awaitable<void> FileLocks::leave(wire::SetLock step) {
  wire::Query query;
  auto& await = *query.mutable_await_lock();
  await.set_ino(step.ino());
  await.set_waiter(step.waiter());
  await.set_leave(true);
  *await.mutable_lock() = step.lock();
  await.mutable_lock()->set_session(core_.client.last_session());
  std::ignore =
      co_await core_.metadata.ask(step.ino(), std::move(query));  // If it fails, the leader drops the waiter later.
}

// ---- Deadlocks ----

awaitable<Result<void>> FileLocks::tell(wire::LockWait wait, bool ended) {
  wire::Query query;
  auto home = core_.client.arc_of_ino(wait.lock().session());
  query.mutable_tell_wait()->set_ended(ended);
  *query.mutable_tell_wait()->mutable_wait() = std::move(wait);
  CO_TRY_VOID(co_await core_.client.query(home, std::move(query)));
  co_return Result<void>();
}

awaitable<void> FileLocks::watch(std::shared_ptr<Wait> wait) {
  const AtEnd end([&wait] {
    wait->watching = false;
    wait->changed.notify_all();
  });
  wait->watching = true;
  auto& runtime = core_.runtime();
  std::optional<Time> told_at;
  int rounds = 0;
  for (auto pause = kWatchAfter; !wait->ended && !wait->deadlock; pause = kWatchEvery) {
    const auto until = runtime.now() + pause;
    while (!wait->ended && runtime.now() < until) co_await wait->changed.wait_for(runtime, until - runtime.now());
    if (wait->ended) break;
    auto mine = wait->told;
    mine.set_age_ms(static_cast<std::uint64_t>((runtime.now() - wait->since) / 1ms));
    told_at = runtime.now();
    const auto told = co_await tell(mine, false);
    if (!told || wait->ended) continue;
    const auto must_give_up = co_await deadlocks_.must_give_up(mine, rounds);
    if (must_give_up && !wait->ended) {
      wait->deadlock = true;
      wait->changed.notify_all();
    }
  }
  if (!told_at) co_return;
  if (co_await tell(wait->told, true)) co_return;
  // No node has heard that the wait is over. The arc forgets it by itself after a while, and until then the program has
  // to wait.
  const auto forgotten = *told_at + kClientDeadline + kLockWaitAge;
  if (runtime.now() < forgotten) co_await runtime.sleep(forgotten - runtime.now());
}

}  // namespace chordfs::fs
