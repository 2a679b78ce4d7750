#pragma once
// BlockCache: blocks and parts of blocks that were read, or are about to be. Blocks are immutable, so nothing here is
// ever out of date. Reads that want the same range at once share one fetch. Only the same range finds a part again.
// Owner: Core. Thread: the Runtime's. Errors: those of Client::get_block; `corrupt` if the bytes are not those that
// the map promises. Limits: the bytes that it is given; the oldest blocks go first.

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "fuse/fs/cache/disk_cache.h"
#include "proto/base/lru.h"
#include "proto/client/client.h"

namespace chordfs::fs {

/// In Counts: how often find() found one, and how often the DiskCache had one.
inline constexpr std::string_view kBlocksFound = "blocks found in memory", kBlocksOnDisk = "blocks found on disk";

/// Returns what a read of any part of the extent's block is checked against.
inline BlockFacts block_facts(const wire::Extent& extent) {
  return {extent.block_length(), extent.block_crc()};
}
/// Returns the part of its block that the extent names.
inline BlockRange block_range(const wire::Extent& extent) {
  return {extent.block(), extent.block_length(), extent.block_crc(), extent.block_offset(),
          static_cast<std::uint32_t>(extent.length())};
}
/// Returns a string that is equal only for equal ranges.
std::string key_of(const BlockRange& range);

class BlockCache {
 public:
  BlockCache(Client& client, std::size_t bytes_max)
      : client_(client), blocks_(bytes_max), behind_bytes_max_(bytes_max / 4) {}

  /// `disk` must outlive all reads.
  void use_disk_cache(DiskCache& disk) { disk_ = &disk; }

  std::optional<Bytes> find(const BlockRange& range);
  /// Returns the range if it is cached itself, or as a part of its whole block.
  std::optional<Bytes> find_within(const BlockRange& range);
  /// In the cache or on its way into it.
  bool expected(const BlockRange& range) const;
  awaitable<Result<Bytes>> fetch(BlockRange range);
  /// Gets the range without keeping it in memory.
  awaitable<Result<Bytes>> load(BlockRange range);
  void keep(const BlockRange& range, const Bytes& bytes);
  /// So many bytes of it were read by a program that will not come back to them. Once all were, the range is soon
  /// dropped, so that those of other files stay. The delay is for pages that the kernel reads ahead and then loses.
  void passed(const BlockRange& range, std::size_t bytes);

 private:
  struct Kept {
    Bytes bytes;
    std::size_t passed = 0;
  };
  struct Flight {
    Signal over;
    std::optional<Result<Bytes>> result;  ///< Still nothing when it is over: the read that fetched it was cancelled.
  };
  awaitable<Result<Bytes>> load_from_node(BlockRange range);
  awaitable<Result<Bytes>> load_through_disk(BlockRange range);

  Client& client_;
  DiskCache* disk_ = nullptr;
  Lru<std::string, Kept> blocks_;
  /// Streams have passed these ranges, the oldest first. Each has its size.
  std::deque<std::pair<std::string, std::size_t>> behind_;
  std::size_t behind_bytes_ = 0;
  const std::size_t behind_bytes_max_;
  std::map<std::string, std::shared_ptr<Flight>> flights_;
};

}  // namespace chordfs::fs
