#pragma once
// Polling: whether the mount looks for the kernel's next request for a moment before it goes to sleep. A program that
// makes one call after another brings the next within microseconds, and to wake a sleeping processor takes longer than
// to answer it. After each look in vain the mount leaves out twice as many: an idle or overloaded machine loses next to
// nothing. Pure. Owner: Session. Thread: the Runtime's.

#include <algorithm>

#include "proto/base/clock.h"

namespace chordfs::mount {

inline constexpr Duration kPollFor = 60us;
/// Each look takes the lock of the kernel's queue, which the program needs for its next request.
inline constexpr Duration kPollEvery = 1500ns;

/// Leaves the core's resources to its other hardware thread for a moment.
inline void relax_processor() {
  constexpr int kHints = 8;
  for (int hint = 0; hint < kHints; ++hint) {
#if defined(__x86_64__)
    __builtin_ia32_pause();
#elif defined(__aarch64__)
    asm volatile("yield");
#endif
  }
}

class Polling {
 public:
  static constexpr int kPauseMax = 256;

  /// No request is there. True: look for kPollFor, then call looked().
  bool is_worth_it() {
    if (left_ == 0) return true;
    --left_;
    return false;
  }
  void looked(bool found) {
    if (!found) left_ = pause_;
    pause_ = found ? pause_ / 2 : std::min(2 * pause_ + 1, kPauseMax);
  }

 private:
  int left_ = 0;   ///< So many more looks are left out.
  int pause_ = 0;  ///< So many will be after the next look in vain.
};

}  // namespace chordfs::mount
