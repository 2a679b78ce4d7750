#pragma once
// A put whose holders lack a quorum is refused if the writer can do better under another identifier. Pure; any thread.

#include <algorithm>
#include <functional>
#include <utility>

#include "proto/wire/placement_table.h"

namespace chordfs {

/// Returns true if most holders of some bucket are usable.
inline bool has_usable_bucket(const PlacementTable& table, const std::function<bool(NodeIndex)>& is_usable) {
  return std::ranges::any_of(table.rows, [&](const BucketRow& row) {
    return std::cmp_greater(std::ranges::count_if(row.holders(), is_usable), row.holders().size() / 2);
  });
}

}  // namespace chordfs
