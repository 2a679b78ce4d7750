#pragma once
// Latencies: how often something was done and how long it took, in parts that a graph can show. Adding one costs a few
// comparisons. Pure. Owner: whoever does the work. Thread: the owner's.

#include <algorithm>
#include <array>
#include <cstdint>

#include "proto/base/clock.h"

namespace chordfs {

class Latencies {
 public:
  /// The longest time of each part but the last, which has no end. They are on the wire: Timed in
  /// proto/wire/work.proto.
  static constexpr std::array<Duration, 10> kBounds = {100us, 300us, 1ms, 3ms, 10ms, 30ms, 100ms, 300ms, 1s, 3s};
  using Parts = std::array<std::uint64_t, kBounds.size() + 1>;

  void add(Duration took) {
    const auto part = std::ranges::lower_bound(kBounds, took) - kBounds.begin();
    ++parts_[static_cast<std::size_t>(part)];
    ++count_;
    total_ += took;
  }

  std::uint64_t count() const { return count_; }
  Duration total() const { return total_; }
  const Parts& parts() const { return parts_; }

 private:
  std::uint64_t count_ = 0;
  Duration total_{};
  Parts parts_{};
};

}  // namespace chordfs
