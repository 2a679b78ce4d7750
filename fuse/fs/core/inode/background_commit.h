#pragma once
// BackgroundCommit: when a file may be committed without a program that waits for it: one commit at a time, and not
// soon after one that failed. Pure. Owner: InodeState. Thread: the Runtime's.

#include "proto/base/runtime.h"

namespace chordfs::fs {

inline constexpr Duration kRetryAfter = 5s;

class BackgroundCommit {
 public:
  /// The last commit failed less than kRetryAfter ago.
  bool rests(Time now) const { return now < retry_at_; }
  /// True: a commit may begin; call ended() after it.
  bool begin(Time now) {
    if (under_way_ || rests(now)) return false;
    under_way_ = true;
    return true;
  }
  enum class Outcome { committed, failed };
  void ended(Outcome outcome, Time now) {
    under_way_ = false;
    if (outcome == Outcome::failed) retry_at_ = now + kRetryAfter;
  }

 private:
  bool under_way_ = false;
  Time retry_at_{};
};

}  // namespace chordfs::fs
