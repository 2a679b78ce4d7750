#pragma once
// The BlockReader reads a range of a block file, and verifies the pieces around it.
// Owner: BlockStore. Thread: the Runtime's. Errors: those of the Volume; corrupt names the block and its file.

#include <memory>
#include <string>
#include <tuple>

#include "daemon/store/blocks/block_file.h"
#include "daemon/store/volume.h"
#include "proto/base/lru.h"

namespace chordfs {

class BlockReader {
 public:
  /// Returns the bytes [offset, offset + length), or fewer at the end. The index has given `block_length`.
  awaitable<Result<BlockPart>> read(Volume& volume, BlockName name, std::uint32_t block_length, std::uint32_t offset,
                                    std::uint32_t length);
  /// The block's file is about to change.
  void forget(const BlockName& name);

 private:
  using Header = std::shared_ptr<const BlockHeader>;
  struct Raw {
    Header header;
    Bytes data;
  };
  static constexpr std::size_t kHeaderBytesMax = 4U << 20;

  awaitable<Result<Raw>> read_pieces(Volume& volume, BlockName name, std::uint32_t block_length, PieceRange range);

  std::uint64_t changes_ = 0;
  /// With these, a read in the middle of a block opens its file once, not twice.
  Lru<std::tuple<TableId, std::string, std::uint16_t>, Header> headers_{kHeaderBytesMax};
};

}  // namespace chordfs
