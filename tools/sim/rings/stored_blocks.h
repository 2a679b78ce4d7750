#pragma once
// These functions read the block index of a simulated disk, as no node could: at once, and without being noticed.

#include <string>
#include <vector>

#include "daemon/store/blocks/block_index.h"
#include "tools/sim/world/disk.h"

namespace chordfs {

/// Returns the blocks that have an entry and are not marked as damaged.
inline std::vector<BlockName> stored_blocks(const SimDisk& disk) {
  std::vector<BlockName> blocks;
  block_index::scan(*disk.visible(), {}, {}, [&](BlockName name, BlockEntry entry) {
    if (!entry.damaged) blocks.push_back(std::move(name));
    return true;
  });
  return blocks;
}

/// Returns true if the block has such an entry, and a file on a disk that is not broken.
inline bool stores(const SimDisk& disk, const BlockName& block) {
  const auto entry = block_index::find(*disk.visible(), block);
  return entry && !entry->damaged && disk.has_file(block.file());
}

}  // namespace chordfs
