#pragma once
// The StallWatch tells whether the node's first disk hangs. It counts in Raft ticks, so that a process which
// was suspended does not blame its disk. Owner: Arcs. Thread: the Runtime's.

#include <algorithm>

#include "daemon/arc/arc.h"
#include "daemon/store/pending_requests.h"

namespace chordfs {

class StallWatch {
 public:
  /// Then the node hands its arcs to others, as if its syncs took so long.
  static constexpr Duration kSlowAfter = 1s;
  /// Then it withdraws from the ring, so that the others treat it as a frozen node.
  static constexpr Duration kHungAfter = 10s;

  /// Reads may queue for long on a sound disk.
  static constexpr Duration kReadsHungAfter = 30s;

  StallWatch(const PendingRequests& writes, const PendingRequests& reads) : writes_(writes), reads_(reads) {}

  /// A write that waits for free space is no stall.
  void tick(bool is_full) {
    stall_ = is_full ? Duration() : std::min(writes_.without_progress(), stall_ + kRaftTick);
    read_stall_ = std::min(reads_.without_progress(), read_stall_ + kRaftTick);
  }

  /// Returns 0 until a write has taken kSlowAfter, or reads hang.
  Duration stall() const {
    return std::max(stall_ < kSlowAfter ? Duration() : stall_,
                    read_stall_ < kReadsHungAfter ? Duration() : read_stall_);
  }
  bool is_hung() const { return stall() >= kHungAfter; }

 private:
  const PendingRequests &writes_, &reads_;
  Duration stall_{}, read_stall_{};
};

}  // namespace chordfs
