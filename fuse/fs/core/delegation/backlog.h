#pragma once
// The Backlog limits the journal to what the arcs take within kJournalAgeMax, by their measured speed. Batches leave
// one at a time and each is for one arc, so a program that alternates between arcs needs a commit for every change.
//
// Pure. Owner: Journal. Thread: the Runtime's.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>

#include "proto/base/clock.h"
#include "proto/base/tunable.h"
#include "proto/id/id.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

TUNABLE(std::size_t, kJournalBytesMax, 8U << 20, 8192);
/// One log entry holds up its arc for as long as it takes to apply it.
TUNABLE(std::size_t, kBatchBytesMax, 1U << 20, 1024);
inline constexpr Duration kJournalAgeMax = 50ms;
/// A change goes out immediately unless a batch has left within kBatchEvery. Otherwise it waits for that time to pass,
/// or for programs to pause for kJournalIdleAfter: a log entry for every round trip would double the CPU time of
/// `tar -x`. The other half of kJournalAgeMax is left for the commit.
inline constexpr Duration kBatchEvery = kJournalAgeMax / 2, kJournalIdleAfter = 2ms;

class Backlog {
 public:
  struct Size {
    int steps = 0;
    std::size_t bytes = 0;
  };

  /// Returns true if a change for this arc would wait too long, behind so many bytes.
  bool is_full(ArcNumber arc, std::size_t bytes) const {
    // One batch is in flight while the next fills.
    const auto batches_max = std::max<std::int64_t>(2, kJournalAgeMax / commit_time_);
    return std::ssize(batches_) + (fits_last(arc) ? 0 : 1) > batches_max ||
           bytes >= std::min(bytes_max_, kJournalBytesMax);
  }

  void add(ArcNumber arc, std::uint64_t position, Size size) {
    if (!fits_last(arc) || batches_.back().size.bytes + size.bytes > kBatchBytesMax) batches_.push_back({arc});
    batches_.back().last = position;
    batches_.back().size.steps += size.steps;
    batches_.back().size.bytes += size.bytes;
  }
  /// The changes up to this position are in flight.
  void note_sending(std::uint64_t position) { sending_ = std::max(sending_, position); }
  /// The arc's changes up to this position hold up no others any more.
  void remove(ArcNumber arc, std::uint64_t position) {
    std::erase_if(batches_, [&](const Batch& batch) { return batch.arc == arc && batch.last <= position; });
  }

  Duration commit_time() const { return commit_time_; }
  void measure_commit(Duration took) {
    // An outage must not count for long.
    commit_time_ = (commit_time_ + std::clamp<Duration>(took, 1us, kJournalAgeMax)) / 2;
  }
  /// So many bytes have left the journal in this time, with the blocks that they name.
  void measure_transfer(std::size_t bytes, Duration took) {
    const auto in_time = bytes * kTransferWithin.count() / std::max<Duration>(took, 1us).count();
    // A small batch that was quick says nothing about the rate.
    bytes_max_ = std::max(in_time, took > kTransferWithin ? kBytesMin : bytes_max_);
  }

 private:
  static constexpr Duration kTransferWithin = 250ms;
  static constexpr std::size_t kBytesMin = 128U << 10;

  struct Batch {
    ArcNumber arc = 0;
    std::uint64_t last = 0;
    Size size = {};
  };

  bool fits_last(ArcNumber arc) const {
    return !batches_.empty() && batches_.back().arc == arc && batches_.back().last > sending_ &&
           batches_.back().size.steps < kStepsBehindMax;
  }

  std::deque<Batch> batches_;
  std::uint64_t sending_ = 0;
  Duration commit_time_ = kJournalAgeMax / 2;
  std::size_t bytes_max_ = 1U << 20;
};

}  // namespace chordfs::fs
