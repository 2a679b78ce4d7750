#pragma once
// What fits on disks of different sizes if every byte has copies on several of them. Pure.

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <numeric>
#include <vector>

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

}  // namespace chordfs::fs
