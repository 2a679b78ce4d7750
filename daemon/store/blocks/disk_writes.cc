#include "daemon/store/blocks/disk_writes.h"

#include <algorithm>

#include "proto/base/recent_times.h"

namespace chordfs {
namespace {

constexpr Duration kHiccupMax = 300ms, kConfirmRiseAfter = 2s, kSyncTestPauseMax = 15s;
constexpr int kTestsForRise = 3, kRiseSmoothing = 8;
/// Tests take at most one of so many parts of the disk's time.
constexpr int kSyncTestShare = 100;

bool is_quick_sync(Duration took) {
  return !is_slow_disk(took, Duration());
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
    const auto took = co_await test();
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
