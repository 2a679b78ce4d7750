#pragma once
// What fits below a quota. Pure.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <vector>

#include "fuse/fs/calls.h"

namespace chordfs::fs {

/// What `df` shows below a directory with this quota and this sum. `outside`: what it shows above it.
inline Usage within_quota(Usage outside, const wire::Amount& limit, const wire::Amount& sum) {
  const auto left = [](std::int64_t most, std::int64_t used) {
    return static_cast<std::uint64_t>(most - std::clamp<std::int64_t>(used, 0, most));
  };
  if (limit.bytes() > 0) {
    outside.bytes_total = static_cast<std::uint64_t>(limit.bytes());
    outside.bytes_unused = left(limit.bytes(), sum.bytes());
    outside.bytes_free = std::min(outside.bytes_free, *outside.bytes_unused);
  }
  if (limit.files() > 0) {
    const auto files = left(limit.files(), sum.files());
    outside.inodes = static_cast<std::uint64_t>(limit.files()) - files;
    outside.inodes_free = std::min(outside.inodes_free.value_or(files), files);
  }
  return outside;
}

}  // namespace chordfs::fs
