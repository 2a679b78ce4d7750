#pragma once
// Only the arc of a block's inode decides that the block is deleted. Thread: the Runtime's.

#include <string>
#include <vector>

#include "daemon/store/blocks/block_store.h"
#include "proto/client/ring_client.h"

namespace chordfs {

/// Has the leader of the table's arc delete blocks on all their holders. The arcs of their inodes must have decided
/// that durably.
awaitable<Result<void>> delete_dead_blocks(RingClient& client, TableId table, std::vector<std::string> blocks,
                                           Disposal disposal);
/// Proposes to the arcs of their inodes that the blocks be deleted, and returns those that may be.
awaitable<Result<std::vector<std::string>>> propose_deletion(Client& client, std::vector<std::string> blocks);

}  // namespace chordfs
