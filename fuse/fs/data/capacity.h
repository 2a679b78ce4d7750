#pragma once
// What fits on disks of different sizes if every byte has copies on several of them, and below a quota. Pure.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <vector>

#include "fuse/fs/calls.h"

namespace chordfs::fs {

/// Bytes of files that so many copies of each leave room for, each on another disk. With fewer disks there are fewer
/// copies.
inline std::uint64_t what_fits(std::vector<std::uint64_t> disks, std::size_t copies) {
  copies = std::min(copies, disks.size());
  if (copies == 0) return 0;
  std::ranges::sort(disks, std::greater());
  // The largest disks may hold a copy of everything: then the others have to hold the rest of the copies.
  auto left = std::accumulate(disks.begin(), disks.end(), std::uint64_t{0});
  auto fits = left / copies;
  for (std::size_t whole = 1; whole < copies; ++whole) {
    left -= disks[whole - 1];
    fits = std::min(fits, left / (copies - whole));
  }
  return fits;
}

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
