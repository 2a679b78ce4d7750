#pragma once
// RecentTimes: how long something has taken lately. A mean since the start would hide a disk that turns slow after a
// year, and show a single stall for days. Pure. Thread: its owner's.

#include <algorithm>
#include <array>
#include <cstddef>

#include "proto/base/clock.h"

namespace chordfs {

class RecentTimes {
 public:
  static constexpr std::size_t kCount = 64;

  void add(Duration took) { times_[added_++ % kCount] = took; }
  /// Of the last kCount; 0 until there were half as many.
  Duration median() const {
    auto times = times_;
    std::ranges::nth_element(times, times.begin() + kCount / 2);
    return times[kCount / 2];
  }

 private:
  std::array<Duration, kCount> times_{};
  std::size_t added_ = 0;
};

/// Whether a disk that takes so long for a sync is slow beside the others.
constexpr bool is_slow_disk(Duration sync, Duration of_others) {
  return sync > 20ms && sync > 4 * of_others;
}

}  // namespace chordfs
