#pragma once
// These functions turn the raw space of the nodes' disks into usable space, as `df` and the status page show it. Pure.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <numeric>
#include <vector>

#include "proto/client/whole_ring.h"

namespace chordfs {

/// Returns how many bytes of files fit if each has so many replicas, each on another disk. With fewer disks there are
/// fewer replicas.
inline std::uint64_t what_fits(std::vector<std::uint64_t> disks, std::size_t copies) {
  copies = std::min(copies, disks.size());
  if (copies == 0) return 0;
  std::ranges::sort(disks, std::greater());
  // The largest disks may hold a replica of everything. Then the others have to hold the remaining replicas.
  auto left = std::accumulate(disks.begin(), disks.end(), std::uint64_t{0});
  auto fits = left / copies;
  for (std::size_t whole = 1; whole < copies; ++whole) {
    left -= disks[whole - 1];
    fits = std::min(fits, left / (copies - whole));
  }
  return fits;
}

struct RingSpace {
  std::uint64_t bytes_total = 0, bytes_free = 0, inodes = 0;
};

/// The trash counts as free, because it gives way.
inline RingSpace space_of(const std::vector<wire::Status>& nodes) {
  RingSpace space;
  std::vector<std::uint64_t> disks, free;
  std::uint64_t trash = 0;
  for (const auto& node : nodes) {
    disks.push_back(node.disk_total());
    free.push_back(node.disk_free());
    trash += node.trash_bytes();
    space.inodes += node.files_total();
  }
  const auto copies = static_cast<std::size_t>(std::max(replicas_in(nodes), 1));
  space.bytes_total = what_fits(std::move(disks), copies);
  space.bytes_free = std::min(what_fits(std::move(free), copies) + trash, space.bytes_total);
  return space;
}

}  // namespace chordfs
