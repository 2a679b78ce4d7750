#pragma once
// BlockCache: whole blocks that were read, or are about to be. Blocks are immutable, so nothing here is ever out of
// date. Reads that want the same block at once share one fetch.
// Owner: Reader. Thread: the Runtime's. Errors: those of Client::get_block; `corrupt` if the bytes are not those that
// the map promises. Limits: the bytes that it is given; the oldest blocks go first.

#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "proto/base/lru.h"
#include "proto/client/client.h"

namespace chordfs::fs {

/// In Counts: how often find() found one.
inline constexpr std::string_view kBlocksFound = "blocks found in memory";

/// Returns what a read of any part of the extent's block is checked against.
inline BlockFacts block_facts(const wire::Extent& extent) {
  return {extent.block_length(), extent.block_crc()};
}

class BlockCache {
 public:
  BlockCache(Client& client, std::size_t bytes_max)
      : client_(client), blocks_(bytes_max), behind_bytes_max_(bytes_max / 4) {}

  std::optional<Bytes> find(const std::string& block);
  /// In the cache or on its way into it.
  bool expected(const std::string& block) const { return blocks_.contains(block) || flights_.contains(block); }
  /// The whole block that an extent names.
  awaitable<Result<Bytes>> fetch(std::string block, std::uint32_t length, std::uint32_t crc);
  /// So many bytes of it were read by a program that will not come back to them. Once all were, the block is soon
  /// dropped, so that those of other files stay. The delay is for pages that the kernel reads ahead and then loses.
  void passed(const std::string& block, std::size_t bytes);

  /// Small parts of blocks are cached for reads that bypass the page cache. Only the same range finds one again.
  std::optional<Bytes> find_part(const std::string& block, std::uint64_t from, std::uint64_t length);
  void keep_part(const std::string& block, std::uint64_t from, const Bytes& bytes);

 private:
  struct Kept {
    Bytes bytes;
    std::size_t passed = 0;
  };
  struct Flight {
    Signal over;
    std::optional<Result<Bytes>> result;  ///< Still nothing when it is over: the read that fetched it was cancelled.
  };
  awaitable<Result<Bytes>> fetch_verified(std::string block, std::uint32_t length, std::uint32_t crc);

  Client& client_;
  Lru<std::string, Kept> blocks_;
  /// Streams have passed these blocks, the oldest first. Each has its size.
  std::deque<std::pair<std::string, std::size_t>> behind_;
  std::size_t behind_bytes_ = 0;
  const std::size_t behind_bytes_max_;
  std::map<std::string, std::shared_ptr<Flight>> flights_;
};

}  // namespace chordfs::fs
