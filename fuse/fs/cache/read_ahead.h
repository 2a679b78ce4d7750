#pragma once
// ReadAhead: is one handle's program reading a file from one end to the other, and how far ahead of it should be
// fetched? Pure.

#include <algorithm>
#include <cstdint>

#include "proto/base/tunable.h"

namespace chordfs::fs {

inline constexpr std::uint64_t kReadAheadBytesMax = std::uint64_t{8} << 20;
TUNABLE(std::uint64_t, kReadAheadBytesFirst, std::uint64_t{1} << 20, 4096);
/// A first request of this size is taken for the beginning of more; one elsewhere in the file is not.
TUNABLE(std::uint64_t, kLargeReadBytes, 64U << 10, 2048);

/// After a seek, a stream begins only once so many requests have followed. Fewer may be the parts of one random read.
inline constexpr int kRequestsAfterSeek = 3;
/// They must also have read so much, because a stream fetches whole blocks. A few pages in a row may be one record.
TUNABLE(std::uint64_t, kBytesAfterSeek, 256U << 10, 0);

class ReadAhead {
 public:
  struct Advice {
    bool whole_blocks = false;
    std::uint64_t from = 0, to = 0;  ///< To be fetched before it is asked for; empty: nothing.
  };

  /// The program reads [from, to) of a file with `size` bytes.
  Advice read(std::uint64_t from, std::uint64_t to, std::uint64_t size, std::uint64_t window_max = kReadAheadBytesMax) {
    // The kernel sends several requests at once, and they may overtake one another.
    // A small read that lands near the last one by chance does not begin a stream, which is costly in a fragmented
    // file.
    const auto slack = window_ > 0 || to - from >= kLargeReadBytes ? kReadAheadBytesFirst : to - from;
    bool follows = from + std::max(slack, window_) >= next_ && from <= next_ + slack;
    if (!follows) {
      fetched_to_ = 0;
      window_ = 0;
    }
    const bool is_first = next_ == 0;
    if (!is_first) requests_awaited_ = follows ? std::max(requests_awaited_ - 1, 0) : kRequestsAfterSeek;
    if (!is_first) bytes_awaited_ = follows ? bytes_awaited_ : kBytesAfterSeek;
    bytes_awaited_ -= std::min(bytes_awaited_, to - from);
    const bool goes_on = !is_first && requests_awaited_ == 0 && bytes_awaited_ == 0;
    next_ = follows ? std::max(next_, to) : to;
    Advice advice{goes_on || (to - from >= kLargeReadBytes && is_first && from == 0)};
    if (!goes_on) return advice;
    window_ = std::clamp(window_ * 2, kReadAheadBytesFirst, window_max);
    advice.from = std::max(to, fetched_to_);
    advice.to = std::min(size, to + window_);
    // In steps of a quarter of the window at least: not a task for every request.
    if (advice.from >= advice.to || (advice.to < size && advice.to - advice.from < window_ / 4)) {
      advice.from = advice.to = 0;
      return advice;
    }
    fetched_to_ = advice.to;
    return advice;
  }
  bool is_streaming() const { return window_ > 0; }

 private:
  std::uint64_t next_ = 0;        ///< Where the next request starts if it is read in order.
  std::uint64_t window_ = 0;      ///< Grows while it goes on like this.
  std::uint64_t fetched_to_ = 0;  ///< Advised so far.
  std::uint64_t bytes_awaited_ = 0;
  int requests_awaited_ = 0;
};

}  // namespace chordfs::fs
