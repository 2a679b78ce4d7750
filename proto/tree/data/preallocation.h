#pragma once
// These functions change the ranges that fallocate(2) has preallocated in a file. No disk space is reserved: the ranges
// count in quotas, so that a write into them needs no further allowance.
//
// Writes never split a range. State::allocate() keeps Attr.unwritten equal to the preallocated bytes without data.
// Limits: kPreallocatedRangesMax. A change reads the extents of the bytes whose state it changes.

#include "proto/base/range_set.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

void preallocate(State& state, wire::Inode& inode, RangeSet::Range range);
void release_preallocated(State& state, wire::Inode& inode, RangeSet::Range range);

}  // namespace chordfs::tree
