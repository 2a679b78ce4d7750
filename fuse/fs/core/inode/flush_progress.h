#pragma once
// FlushProgress tells a slow write-back of one file from one that is stuck. Other mounts wait only for a slow one.
// Pure: time comes in. Owner: InodeState.

#include <algorithm>

#include "proto/client/session/safety_timeouts.h"

namespace chordfs::fs {

/// Blocks that share a slow link all end late, so a mount may store none for this long.
inline constexpr Duration kUploadStallMax = 30s;

class FlushProgress {
 public:
  void upload_begins(Time now) {
    ++uploads_;
    waits_since_ = std::min(waits_since_, now);
  }
  void upload_ends() { --uploads_; }
  void note_stored(Time now) { advanced_ = now; }
  /// Bytes were stored that no commit has tried to name yet, so earlier refusals are over.
  void note_new_bytes() { refusals_ = 0; }
  void note_committed(Time now) {
    advanced_ = now;
    waits_since_ = uploads_ > 0 ? now : Time::max();
    refusals_ = 0;
  }
  /// A block was refused, as for lack of space, or a commit has failed.
  void note_refusal() { refusals_ = std::min(refusals_ + 1, kRefusalsMax); }

  /// `any_stored`: the mount last stored a block of any file then. This file's may be queued behind those.
  bool is_advancing(Time any_stored, Time now) const {
    if (refusals_ == kRefusalsMax) return false;
    return now < advanced_ + kProgressReportedFor ||
           (uploads_ > 0 && now < std::max(waits_since_, any_stored) + kUploadStallMax);
  }

 private:
  /// Each retry uploads blocks again, which would pass for progress without end.
  static constexpr int kRefusalsMax = 3;

  int uploads_ = 0, refusals_ = 0;
  Time advanced_ = Time::min();
  Time waits_since_ = Time::max();  ///< The first upload after the last commit began then.
};

}  // namespace chordfs::fs
