#include "daemon/store/blocks/disk_writes.h"

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/recent_times.h"

namespace chordfs {
namespace {

constexpr Duration kHiccupMax = 300ms, kConfirmRiseAfter = 2s, kSyncTestPauseMax = 15s;
constexpr int kTestsForRise = 3, kRiseSmoothing = 8;
/// Tests take at most one of so many parts of the disk's time.
constexpr int kSyncTestShare = 100;
constexpr Duration kLagTimerEvery = 10ms;

bool is_quick_sync(Duration took) {
  return !is_slow_disk(took, Duration());
}

/// A sync seems longer to a process that waits for a CPU, and a timer beside it shows those waits. The thread
/// that syncs may have waited as long again. Of the times that are then possible, this returns the nearest to `former`.
awaitable<Result<Duration>> time_without_lag(Runtime& runtime, DiskWrites::Test test, Duration former) {
  auto due = runtime.now();
  Duration lag{};
  Runtime::TimerId timer{};
  const auto add_lag = [&] {
    if (const auto late = runtime.now() - due; late >= kLagTimerEvery) lag += late;
  };
  const std::function<void()> tick = [&] {
    add_lag();
    due = runtime.now() + kLagTimerEvery;
    timer = runtime.schedule(due, tick);
  };
  tick();
  const AtEnd ended([&] { runtime.cancel(timer); });
  CO_TRY(const auto took, co_await test());
  add_lag();
  co_return std::clamp(former, lag > 0s ? std::max(took - 2 * lag, std::min(took, kLagTimerEvery)) : took, took);
}

}  // namespace

void DiskWrites::note_sync(Duration took) {
  is_in_doubt_ = !is_quick_sync(took);
  if (is_in_doubt_)
    doubted_.notify_all();
  else
    sync_time_ = sync_time_ == 0s ? took : std::min(took, sync_time_ + (took - sync_time_) / kRiseSmoothing);
}

awaitable<void> DiskWrites::measure(Test test) {
  auto best = Duration::max();
  is_in_doubt_ = false;
  for (int tests = 0; tests < kTestsForRise && !is_quick_sync(best) && best > sync_time_ * 5 / 4; ++tests) {
    const auto took = co_await time_without_lag(runtime_, test, sync_time_);
    if (!took) {
      sync_time_ = {};
      co_return;
    }
    best = std::min(best, *took);
  }
  sync_time_ = best;
}

awaitable<void> DiskWrites::keep_measuring(Test test) {
  const auto needs_test = [this] { return is_in_doubt_ || !is_quick_sync(sync_time_); };
  for (;;) {
    while (!needs_test()) co_await doubted_.wait();
    co_await runtime_.sleep(kHiccupMax);
    if (!needs_test()) continue;
    const auto began = runtime_.now();
    const auto before = sync_time_;
    co_await throttle_.run_alone(measure(test));
    co_await runtime_.sleep(std::min(kSyncTestShare * (runtime_.now() - began),
                                     is_slow_disk(sync_time_, before) ? kConfirmRiseAfter : kSyncTestPauseMax));
  }
}

}  // namespace chordfs
