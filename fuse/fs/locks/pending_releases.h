#pragma once
// Locks of flock(2) and of open file descriptions end with the last close(2), but the kernel sends its RELEASE without
// waiting for the reply. PendingReleases lets a lock request wait for those releases, so that it is not refused because
// of a file that is closed already.
// Owner: FileLocks. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <set>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/task.h"

namespace chordfs::fs {

class PendingReleases {
 public:
  /// A Release marks the release of a handle whose file has locks, for as long as it lives.
  class Release {
   public:
    Release(PendingReleases& owner, Ino ino) : owner_(owner), key_(++owner.begun_, ino) {
      owner_.pending_.insert(key_);
    }
    Release(const Release&) = delete;
    Release& operator=(const Release&) = delete;
    ~Release() {
      owner_.pending_.erase(key_);
      owner_.ended_.notify_all();
    }

   private:
    PendingReleases& owner_;
    std::pair<std::uint64_t, Ino> key_;
  };

  explicit PendingReleases(Runtime& runtime) : runtime_(runtime) {}

  /// `read_queued` returns once the requests that the kernel has queued so far have been read.
  void connect_kernel(std::function<awaitable<void>()> read_queued) { read_queued_ = std::move(read_queued); }

  /// Waits for the releases of all files that programs have closed.
  awaitable<void> drain();
  /// Waits for those releases of the file that have begun. Returns false if they outlast `until`.
  awaitable<bool> wait_for(Ino ino, Time until);

 private:
  Runtime& runtime_;
  std::function<awaitable<void>()> read_queued_;
  std::set<std::pair<std::uint64_t, Ino>> pending_;  ///< In the order in which they began.
  std::uint64_t begun_ = 0;
  Signal ended_;
};

}  // namespace chordfs::fs
