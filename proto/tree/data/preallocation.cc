#include "proto/tree/data/preallocation.h"

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/tree/data/extents.h"
#include "proto/wire/features.h"
#include "proto/wire/posix/preallocation.h"

namespace chordfs::tree {
namespace {

RangeSet preallocated_ranges(const wire::Attr& attr) {
  RangeSet ranges;
  for (const auto& range : attr.preallocated()) ranges.add({range.from(), range.to()});
  return ranges;
}

/// Truncated extents that are not cleaned yet count as data here, as they do in Attr.allocated.
std::uint64_t bytes_without_data(State& state, const wire::Inode& inode, RangeSet::Range range) {
  const std::uint64_t in_record = inode.inline_data().size();
  auto data = std::min(range.to, in_record) - std::min(range.from, in_record);
  if (inode.attr().allocated() > in_record)
    scan_extents(state.records(), inode.attr().ino(), range.from, range.to, [&](const wire::Extent& extent) {
      data += clipped(extent, range.from, range.to).length();
      return true;
    });
  return range.length() - data;
}

void store_ranges(State& state, wire::Inode& inode, RangeSet ranges) {
  auto& attr = *inode.mutable_attr();
  while (ranges.size() > kPreallocatedRangesMax) {
    REACHED("smallest preallocated range is dropped");
    const auto smallest = std::ranges::min(ranges.all(), {}, &RangeSet::Range::length);
    attr.set_unwritten(attr.unwritten() - bytes_without_data(state, inode, smallest));
    ranges.remove(smallest);
  }
  attr.clear_preallocated();
  for (const auto& range : ranges.all()) {
    auto& stored = *attr.add_preallocated();
    stored.set_from(range.from);
    stored.set_to(range.to);
  }
}

}  // namespace

void preallocate(State& state, wire::Inode& inode, RangeSet::Range range) {
  auto& attr = *inode.mutable_attr();
  auto ranges = preallocated_ranges(attr);
  for (const auto& added : ranges.without(range))
    attr.set_unwritten(attr.unwritten() + bytes_without_data(state, inode, added));
  ranges.add(range);
  store_ranges(state, inode, std::move(ranges));
}

void release_preallocated(State& state, wire::Inode& inode, RangeSet::Range range) {
  auto& attr = *inode.mutable_attr();
  if (attr.preallocated().empty() || !supports(state.level(), feature::kPreallocation)) return;
  auto ranges = preallocated_ranges(attr);
  const auto before = ranges.all();
  ranges.remove(range);
  if (ranges.empty()) {
    REACHED("all preallocated ranges are released");
    attr.clear_unwritten();
  } else {
    REACHED_IF(ranges.all() != before, "some preallocated bytes are released");
    for (const auto& old : before)
      for (const auto& released : ranges.without(old))
        attr.set_unwritten(attr.unwritten() - bytes_without_data(state, inode, released));
  }
  store_ranges(state, inode, std::move(ranges));
}

}  // namespace chordfs::tree
