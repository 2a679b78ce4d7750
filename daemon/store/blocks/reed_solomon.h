#pragma once
// These functions cut a block into the fragments of a Reed-Solomon code, and reconstruct lost ones. ISA-L computes them
// with its Cauchy matrix, which is part of the store's format (../FORMAT.md). Pure; any thread.

#include <cstddef>
#include <map>
#include <vector>

#include "daemon/store/blocks/block_file.h"

namespace chordfs {

/// Returns the shards of a whole block by slot; for replicas that is the block itself. Data fragments share the block's
/// memory. corrupt: the fragments do not add up to the block's checksum.
Result<std::vector<BlockPart>> encode_block(Layout layout, const BlockPart& block);

/// `known` has the same range of at least `layout.data` fragments, by slot. This adds that range of the data fragments
/// from `first` to `last`.
void reconstruct_data(Layout layout, std::map<std::size_t, Bytes>& known, std::size_t first, std::size_t last);

}  // namespace chordfs
