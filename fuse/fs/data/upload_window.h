#pragma once
// The UploadWindow bounds a mount's dirty data by its measured upload rate, so that a recall finds only a few seconds
// of work. As in BBR, each stored block gives a sample: the bytes that were stored while it was under way. A quick
// block may not have filled the link, so it can only raise the bounds. A late one sets them.
// Pure: time comes in. Owner: WriteBehind.

#include <algorithm>
#include <bit>
#include <cstdint>

#include "proto/base/clock.h"
#include "proto/base/tunable.h"

namespace chordfs::fs {

/// The blocks under way should be stored within this time.
inline constexpr Duration kUploadQueueTime = 2s;
TUNABLE(std::uint64_t, kUploadWindowMin, 2U << 20, 16384);
/// Dirty data that cannot be stored gives no samples, and must not keep writers out for good.
inline constexpr Duration kSlowLinkRememberedFor = 10s;
/// In bytes a second. This is a mount's share of 1 Mbit/s among 16.
inline constexpr std::uint64_t kUploadRateMin = 8000;

class UploadWindow {
 public:
  struct Ticket {
    std::uint64_t bytes = 0, stored_before = 0;
    Time queued{};
  };

  Ticket begin(std::uint64_t bytes, Time now) {
    queued_ += bytes;
    return {bytes, stored_, now};
  }
  /// Call this for every ticket, whether its block was stored or not.
  void end(const Ticket& ticket) { queued_ -= ticket.bytes; }

  void note_stored(const Ticket& ticket, Time now) {
    stored_ += ticket.bytes;
    // A few bytes may pass a traffic shaper at any speed, so a sample is extrapolated only so far.
    const auto took = std::max(now - ticket.queued, kUploadQueueTime / 32);
    const auto sample = (stored_ - ticket.stored_before) * std::uint64_t{kUploadQueueTime / 1ms} /
                        static_cast<std::uint64_t>(took / 1ms);
    const bool is_late = took > kUploadQueueTime;
    window_ = std::max(sample, is_late ? kUploadWindowMin : window_);
    if (is_late) slow_until_ = now + kSlowLinkRememberedFor;
  }

  /// Even the slowest link carries the queued blocks within this time.
  Duration drain_time_max() const { return std::chrono::seconds(queued_ / kUploadRateMin); }
  /// A node passes a block on only when it has all of it. So the window must hold several, or links stand idle.
  std::uint64_t block_bytes_max() const { return std::bit_floor(window_ / 8); }
  bool is_full() const { return queued_ >= window_; }
  /// Dirty data also includes what is no block yet, and what is stored and waits for its commit.
  bool allows_dirty(std::uint64_t bytes, Time now) const { return now >= slow_until_ || bytes < 4 * window_; }

 private:
  std::uint64_t window_ = 2 * kUploadWindowMin;
  std::uint64_t queued_ = 0, stored_ = 0;
  Time slow_until_ = Time::min();
};

}  // namespace chordfs::fs
