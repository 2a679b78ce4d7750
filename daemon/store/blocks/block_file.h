#pragma once
// A block as a file: its name, its header with checksums, and which bytes to read for a range. Pure; any thread.
// Format: daemon/store/FORMAT.md, "Block file". Errors: corrupt, naming the file.

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/bytes.h"
#include "proto/base/result.h"
#include "proto/wire/block_layout.h"
#include "proto/wire/layout.h"
#include "proto/wire/limits.h"
#include "proto/wire/table_id.h"

namespace chordfs {

/// This names one shard of a block.
struct BlockName {
  TableId table = {};
  std::string id;  ///< kBlockIdBytes
  Shard shard = {};

  std::string file() const;
  /// Nothing, if it is not a name that file() makes.
  static std::optional<BlockName> parse(std::string_view file);
};

/// These are bytes of a block, or of one of its fragments.
struct BlockPart {
  Bytes bytes;
  std::uint32_t block_length = 0;
  std::uint32_t block_crc = 0;  ///< This covers the whole block.
  KnownCrc crc = {};            ///< This covers `bytes`. A whole shard has it.

  static BlockPart whole(Bytes block, std::uint32_t crc) {
    const auto length = static_cast<std::uint32_t>(block.size());
    return {std::move(block), length, crc, crc};
  }
  std::uint32_t checksum() const { return crc ? *crc : crc32c(bytes.view()); }
};

struct BlockHeader {
  std::uint32_t length = 0;
  std::uint32_t crc = 0;                          ///< Of the whole shard.
  std::vector<std::uint32_t> piece_crcs;          ///< Of each piece; the last may be short.
  std::uint32_t block_length = 0, block_crc = 0;  ///< These differ from the first two only in a fragment.

  /// Computes all checksums in one pass over the contents.
  static BlockHeader of(std::string_view contents);
  /// Does the same for a whole shard, and checks its length and checksum.
  static Result<BlockHeader> of(const BlockName& name, const BlockPart& shard);
  /// Returns the checksum of the bytes [begin, end) if these are whole pieces.
  KnownCrc crc_of(std::size_t begin, std::size_t end) const;
  std::string encode(const BlockName& name) const;
  /// From a file's beginning; `name` is the name it lies under.
  static Result<BlockHeader> decode(const BlockName& name, std::string_view beginning);
};

inline constexpr std::size_t kBlockHeaderBytesMax = block_header_bytes(kBlockBytesMax);
/// The length of the block in a file of this size; nothing, if no block makes such a file.
std::optional<std::uint32_t> block_length_of_file(std::uint64_t size);

/// The pieces that hold [offset, offset + length), cut at the block's end: [begin, end) within the block.
struct PieceRange {
  std::size_t begin = 0, end = 0;
};
PieceRange pieces_around(std::uint32_t block_length, std::uint32_t offset, std::uint32_t length);
/// `data`: the block's bytes from range.begin on.
Result<void> verify_pieces(const BlockName& name, const BlockHeader& header, PieceRange range, std::string_view data);

}  // namespace chordfs
