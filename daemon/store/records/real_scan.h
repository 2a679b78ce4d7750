#pragma once
// RealScan: one scan of a view, past what was deleted. It notes each range in which it had to step over many deleted
// records, and passes at once those that were noted before (EmptyRanges).
// Owner: the call that scans. Thread: the caller's; scans of several threads share the ranges.

#include <rocksdb/options.h>
#include <rocksdb/status.h>

#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>

#include "daemon/store/records/empty_ranges.h"

namespace rocksdb {
class DB;
}  // namespace rocksdb

namespace chordfs {

/// The ranges of one database, for all who scan it and write to it.
class SharedRanges {
 public:
  template <class Do>
  auto locked(Do act) {
    std::lock_guard lock(mutex_);
    return act(ranges_);
  }

 private:
  std::mutex mutex_;  ///< Over ranges_.
  EmptyRanges ranges_;
};

class RealScan {
 public:
  using Visit = std::function<bool(std::string_view key, std::string_view value)>;

  /// `options` name the view's snapshot; `moment` is that snapshot's. With kBlockCacheTier the scan ends as Incomplete
  /// where it would have to step over many deleted records: one that may wait then notes their range.
  RealScan(rocksdb::DB& db, const rocksdb::ReadOptions& options, SharedRanges& empty, EmptyRanges::Moment moment);

  /// Calls `visit` for the records in [from, to), in order, until it returns false.
  rocksdb::Status run(std::string_view from, std::string_view to, const Visit& visit);

 private:
  /// Since the last record, or since the scan began: no record.
  struct Gap {
    std::string from;
    std::uint64_t passed = 0;   ///< Deleted records in ranges that were known to be empty.
    std::uint64_t stepped = 0;  ///< Those that were stepped over one by one.
    int ranges = 0;             ///< How many were known.
  };

  /// False if `visit` wants no more, or the records cannot be read.
  bool run_part(std::string_view from, std::string_view to, const Visit& visit);
  void end_gap(std::string_view to);
  bool in_memory() const { return options_.read_tier == rocksdb::kBlockCacheTier; }

  rocksdb::DB& db_;
  rocksdb::ReadOptions options_;
  SharedRanges& empty_;
  EmptyRanges::Moment moment_;
  Gap gap_;
  rocksdb::Status status_;
};

}  // namespace chordfs
