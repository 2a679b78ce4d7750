#pragma once
// ActiveStreams counts the handles that are being read sequentially, so that they can share the block cache. With a
// full read-ahead window for each, they would evict each other's blocks before these are read.
// Pure. Owner: Reader. Thread: the Runtime's.

#include <cstddef>
#include <map>

#include "fuse/fs/calls.h"
#include "proto/base/clock.h"

namespace chordfs::fs {

class ActiveStreams {
 public:
  /// A stream without a read for this long, or at most twice as long, no longer counts.
  static constexpr Duration kIdleAfter = 2s;

  void note_read(Handle handle, Time now) { last_read_[handle] = now; }
  void end(Handle handle) { last_read_.erase(handle); }
  /// Returns the number of streams, and counts this handle as one.
  std::size_t count_with(Handle handle, Time now) {
    if (now >= next_expiry_) {
      std::erase_if(last_read_, [now](const auto& stream) { return stream.second + kIdleAfter <= now; });
      next_expiry_ = now + kIdleAfter;
    }
    return last_read_.size() + (last_read_.contains(handle) ? 0 : 1);
  }

 private:
  std::map<Handle, Time> last_read_;
  Time next_expiry_{};
};

}  // namespace chordfs::fs
