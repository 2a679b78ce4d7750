#pragma once
// A DiskCache keeps blocks on a disk of the mount's machine. Blocks never change, so nothing is ever invalidated.
// It has no errors: what it cannot return intact and soon is a miss. Thread: the Runtime's.

#include <cstdint>
#include <optional>
#include <string>

#include "proto/base/bytes.h"
#include "proto/base/runtime.h"

namespace chordfs::fs {

struct BlockRange {
  std::string block;
  std::uint32_t block_length = 0, block_crc = 0;
  std::uint32_t from = 0, length = 0;

  bool is_whole() const { return length == block_length; }
  BlockRange whole() const { return {block, block_length, block_crc, 0, block_length}; }
};

class DiskCache {
 public:
  /// Ranges begin at a multiple of this, and end at one or with their block.
  static constexpr std::uint32_t kChunkBytes = 4096;

  DiskCache() = default;
  virtual ~DiskCache() = default;
  DiskCache(const DiskCache&) = delete;
  DiskCache& operator=(const DiskCache&) = delete;
  DiskCache(DiskCache&&) = delete;
  DiskCache& operator=(DiskCache&&) = delete;

  virtual awaitable<std::optional<Bytes>> read(BlockRange range) = 0;
  /// Stores the bytes in the background, or drops them.
  virtual void write(BlockRange range, Bytes bytes) = 0;
};

}  // namespace chordfs::fs
