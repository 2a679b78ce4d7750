#include "proto/base/range_set.h"

#include <algorithm>

namespace chordfs {

std::vector<RangeSet::Range> RangeSet::all() const {
  std::vector<Range> ranges;
  for (auto [from, to] : ranges_) ranges.push_back({from, to});
  return ranges;
}

void RangeSet::add(Range range) {
  if (range.from >= range.to) return;
  auto at = ranges_.upper_bound(range.from);
  if (at != ranges_.begin() && std::prev(at)->second >= range.from) --at;
  while (at != ranges_.end() && at->first <= range.to) {
    range.from = std::min(range.from, at->first);
    range.to = std::max(range.to, at->second);
    at = ranges_.erase(at);
  }
  ranges_.emplace(range.from, range.to);
}

void RangeSet::remove(Range range) {
  if (range.from >= range.to) return;
  auto at = ranges_.upper_bound(range.from);
  if (at != ranges_.begin() && std::prev(at)->second > range.from) --at;
  while (at != ranges_.end() && at->first < range.to) {
    const Range met{at->first, at->second};
    at = ranges_.erase(at);
    if (met.from < range.from) ranges_.emplace(met.from, range.from);
    if (met.to > range.to) ranges_.emplace(range.to, met.to);
  }
}

std::vector<RangeSet::Range> RangeSet::without(Range range) const {
  std::vector<Range> rest;
  auto at = ranges_.upper_bound(range.from);
  if (at != ranges_.begin()) --at;
  for (; at != ranges_.end() && at->first < range.to; ++at) {
    if (at->first > range.from) rest.push_back({range.from, at->first});
    range.from = std::max(range.from, at->second);
  }
  if (range.from < range.to) rest.push_back(range);
  return rest;
}

}  // namespace chordfs
