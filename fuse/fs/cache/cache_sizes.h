#pragma once
// CacheSizes: what each part of one FileSystem may take of the memory that it is given (--cache-size). Pure.
//
// What is not here is in proportion to what programs hold open: an inode's state, a handle, a page of each listing.

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "fuse/fs/cache/read_ahead.h"
#include "fuse/fs/calls.h"

namespace chordfs::fs {

struct CacheSizes {
  explicit CacheSizes(std::uint64_t all);

  /// Returns the read-ahead window of each of so many streams. Blocks of a larger one would be evicted unread.
  std::uint64_t ahead_bytes(std::size_t streams = 1) const {
    return std::clamp<std::uint64_t>(block_bytes / streams / 3, kReadAheadBytesFirst, window_bytes);
  }
  /// Returns the largest block that each of so many streams can keep cached beside its window.
  std::uint64_t whole_block_bytes(std::size_t streams) const { return block_bytes / streams / 2; }

  std::uint64_t dirty_bytes;    ///< Written and not committed; then writers wait.
  std::uint64_t commit_bytes;   ///< Of one file: that much is committed at once.
  std::size_t blocks_queued;    ///< Written blocks on their way, or waiting for it.
  std::size_t block_bytes;      ///< Blocks that were read.
  std::size_t fetch_bytes;      ///< Blocks of one storage class that are on their way here.
  std::uint64_t window_bytes;   ///< The read-ahead of one stream.
  std::size_t puts;             ///< Large blocks that are on their way to the nodes.
  std::size_t answer_bytes;     ///< What arcs answered and leased.
  std::size_t delegated_bytes;  ///< Delegated directories take about 500 bytes for a file.
  std::size_t map_bytes;        ///< Where the blocks of open files are.
  std::uint32_t piece_extents;  ///< A sequential reader of a fragmented file asks for so many of them at a time.
  std::size_t names, versions, directories;  ///< How many are remembered.
};

/// What one of these costs, by measurement: the entry, its place in the order, names of 20 to 255 bytes.
inline constexpr std::size_t kNameCost = 700;
inline constexpr std::size_t kVersionCost = 150;
inline constexpr std::size_t kDirectoryCost = 220;
inline constexpr std::size_t kExtentCost = 260;
inline constexpr std::size_t kPieceCost = 400;
inline constexpr std::size_t kFetchBytesMin = 8U << 20, kFetchBytesMax = 256U << 20;
inline constexpr std::size_t kBlocksInFlight = 8, kBlocksInFlightMax = 32;
inline constexpr std::size_t kBlocksQueuedMax = 256;

inline CacheSizes::CacheSizes(std::uint64_t all) {
  all = std::max(all, kCacheBytesMin);
  // The shares add up to 64.
  const auto share = [all](std::uint64_t of_64) { return all / 64 * of_64; };
  dirty_bytes = share(26);
  block_bytes = share(20);
  answer_bytes = share(4);
  delegated_bytes = share(8);
  map_bytes = share(2);
  piece_extents = static_cast<std::uint32_t>(std::clamp<std::size_t>(map_bytes / 8 / kExtentCost, 1024, 1U << 20));
  names = share(2) / kNameCost;
  versions = share(1) / kVersionCost;
  directories = share(1) / kDirectoryCost;
  commit_bytes = dirty_bytes / 2;
  blocks_queued = std::clamp<std::size_t>(dirty_bytes >> 20, 8, kBlocksQueuedMax);
  // So much for reads, and as much for reading ahead, may be in memory beside the blocks that are kept.
  fetch_bytes = std::clamp(block_bytes / 3 * 2, kFetchBytesMin, kFetchBytesMax);
  // The windows grow from the default size of the cache on.
  const auto scale = std::max<std::uint64_t>(all / kCacheBytesDefault, 1);
  window_bytes = kReadAheadBytesMax * std::min<std::uint64_t>(scale, 8);
  puts = std::min<std::size_t>(kBlocksInFlight * scale, kBlocksInFlightMax);
}

}  // namespace chordfs::fs
