#pragma once
// RangeSet is a set of byte offsets, kept as ranges that neither overlap nor touch. It is a plain value.

#include <cstdint>
#include <map>
#include <vector>

namespace chordfs {

class RangeSet {
 public:
  /// A range holds the bytes [from, to).
  struct Range {
    std::uint64_t from = 0, to = 0;
    std::uint64_t length() const { return to - from; }
    friend bool operator==(const Range&, const Range&) = default;
  };

  bool empty() const { return ranges_.empty(); }
  /// Returns the number of ranges.
  std::size_t size() const { return ranges_.size(); }
  std::uint64_t end() const { return empty() ? 0 : ranges_.rbegin()->second; }
  std::vector<Range> all() const;

  void add(Range range);
  void remove(Range range);
  void clear() { ranges_.clear(); }
  /// Returns the parts of the range that are not in the set, in order.
  std::vector<Range> without(Range range) const;

 private:
  std::map<std::uint64_t, std::uint64_t> ranges_;
};

}  // namespace chordfs
