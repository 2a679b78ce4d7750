#pragma once
// DiskWrites are the writes in flight on one disk, their throttle, and the time of a sync there without a queue.
// A quick write proves that the disk is fast. A slow one may only have queued, so it leads to test writes that have the
// disk to themselves. These go on for as long as the disk is slow, so that it recovers also while it is idle.
// Owner: BlockDisk. Thread: the Runtime's.

#include <functional>

#include "daemon/store/blocks/write_throttle.h"
#include "daemon/store/pending_requests.h"

namespace chordfs {

class DiskWrites : public PendingRequests {
 public:
  /// Makes a small write, and returns the time of one sync.
  using Test = std::function<awaitable<Result<Duration>>()>;

  explicit DiskWrites(Runtime& runtime) : PendingRequests(runtime), runtime_(runtime) {}

  WriteThrottle& throttle() { return throttle_; }
  /// Returns 0 while it is unknown.
  Duration sync_time() const { return sync_time_; }
  /// `took` may include the wait behind other writes.
  void note_sync(Duration took);
  /// Runs `test` whenever the sync time is in doubt, until it is cancelled.
  awaitable<void> keep_measuring(Test test);

 private:
  awaitable<void> measure(Test test);

  Runtime& runtime_;
  Duration sync_time_{};
  bool is_in_doubt_ = false;
  Signal doubted_;
  WriteThrottle throttle_{runtime_, sync_time_};
};

}  // namespace chordfs
