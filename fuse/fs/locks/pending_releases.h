#pragma once
// Locks of flock(2) and of open file descriptions end with the last close(2), but the kernel sends its RELEASE without
// waiting for the reply. PendingReleases lets a lock request wait for those releases, so that it is not refused because
// of a file that is closed already.
// Owner: FileLocks. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/task.h"

namespace chordfs::fs {

/// A release that takes longer is held up by an outage or a full ring, and must not delay locks of other files.
inline constexpr Duration kReleaseWaitMax = 1s;

class PendingReleases {
 public:
  /// A Release marks the release of a handle whose file has locks, for as long as it lives.
  class Release {
   public:
    Release(PendingReleases& owner, Ino ino) : owner_(owner), number_(++owner.begun_) {
      owner_.pending_[number_] = {.ino = ino, .awaited_until = owner_.runtime_.now() + kReleaseWaitMax};
    }
    Release(const Release&) = delete;
    Release& operator=(const Release&) = delete;
    ~Release() {
      owner_.pending_.erase(number_);
      owner_.ended_.notify_all();
    }

   private:
    PendingReleases& owner_;
    std::uint64_t number_;
  };

  explicit PendingReleases(Runtime& runtime) : runtime_(runtime) {}

  /// `read_queued` returns once the requests that the kernel has queued so far have been read.
  void connect_kernel(std::function<awaitable<void>()> read_queued) { read_queued_ = std::move(read_queued); }

  /// Waits for the releases of the handles that programs have closed, of this file or of all.
  awaitable<void> drain(std::optional<Ino> ino = std::nullopt);

 private:
  struct Pending {
    Ino ino = 0;
    Time awaited_until{};
  };

  Runtime& runtime_;
  std::function<awaitable<void>()> read_queued_;
  std::map<std::uint64_t, Pending> pending_;
  std::uint64_t begun_ = 0;
  Signal ended_;
};

}  // namespace chordfs::fs
