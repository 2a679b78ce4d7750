// An AdaptiveTimeout follows how long the recent calls of one kind have taken. A lost request is then repeated soon,
// and a busy node is not sent every request twice.
#pragma once

#include <algorithm>

#include "proto/base/clock.h"

namespace chordfs {

class AdaptiveTimeout {
 public:
  AdaptiveTimeout(Duration shortest, Duration longest) : shortest_(shortest), longest_(longest), now_(shortest) {}

  Duration get() const { return now_; }
  /// A call has ended after so long, with a reply or by its timeout.
  void observe(Duration took) { now_ = std::clamp(std::max(now_ * 9 / 10, 2 * took), shortest_, longest_); }

 private:
  Duration shortest_, longest_, now_;
};

}  // namespace chordfs
