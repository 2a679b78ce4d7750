#pragma once
// EmptyRanges: where no record is. What was deleted stays in RocksDB until it is merged away, and a scan steps over
// every piece of it: in a queue, in a directory whose files come and go, in a file that is emptied and written again.
// So a scan that found many deleted records between two others notes the range here, and later scans begin behind it.
//
// No record can be missed. A range is empty at the moment of the view that noted it, and is used only by views of that
// moment or a later one. Who puts a record says so first (begin_write), and the range no longer contains that key
// before it is written. A range that is noted late loses the keys of all puts which its view may not have seen; if
// those are no longer remembered, it is not noted.
//
// Owner: RecordEngine and its views, through SharedRanges (real_scan.h), which locks. Pure.
// Limits: kRangesMax ranges (at more, all are forgotten, and found again by scans), kPutsMax puts.

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>

#include "daemon/store/disk.h"

namespace chordfs {

class EmptyRanges {
 public:
  static constexpr std::size_t kRangesMax = 1U << 14;
  static constexpr std::size_t kPutsMax = 1U << 13;
  /// To step over fewer deleted records takes no longer than to begin behind them.
  static constexpr std::uint64_t kStepsMin = 64;

  /// [from, to) holds no record, but about so many deleted ones.
  struct Range {
    std::string from, to;
    std::uint64_t steps = 0;
  };

  /// What a view shows.
  struct Moment {
    std::uint64_t puts = 0;      ///< All puts with a lower number, and maybe others: what puts_written() said before.
    std::uint64_t sequence = 0;  ///< RocksDB's number of the last change.
  };

  /// Before the batches are written. Returns what end_write() wants once they can be read, or have failed.
  std::uint64_t begin_write(std::span<const Batch* const> batches);
  void end_write(std::uint64_t first);
  /// Every put with a lower number can be read by now.
  std::uint64_t puts_written() const;

  /// A view of that moment shows no record in the range.
  void note(Range range, const Moment& moment);
  /// The first range that a scan of [from, to) at that moment meets. It may begin before `from` and end behind `to`.
  std::optional<Range> next(std::string_view from, std::string_view to, const Moment& moment) const;

  std::size_t size() const { return ranges_.size(); }

 private:
  struct Found {
    std::string to;
    std::uint64_t since = 0;  ///< The sequence number from which on it is empty.
    std::uint64_t steps = 0;
  };

  void add(std::string from, Found range);
  void cut_out(std::string_view key);

  std::map<std::string, Found, std::less<>> ranges_;  ///< By where they begin. None overlap.
  std::deque<std::string> puts_;                      ///< Keys of the last puts.
  std::uint64_t puts_end_ = 0;                        ///< The number of the next put.
  std::multiset<std::uint64_t> under_way_;            ///< The first put of each write that is under way.
};

}  // namespace chordfs
