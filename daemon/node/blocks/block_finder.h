#pragma once
// The BlockFinder reads a block that this node lacks from another node. It says that there is no such block only if
// the block cannot have slipped past it in a move.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction.
// Errors: no_block; corrupt (no replica is sound); busy (a node that may have it does not answer); unavailable (it has
// not for seconds).

#include <memory>
#include <optional>
#include <vector>

#include "daemon/node/blocks/block_peers.h"
#include "daemon/store/blocks/block_reader.h"

namespace chordfs {

/// Asks one node for its own replica, and verifies the reply.
awaitable<Result<BlockPart>> read_replica(BlockPeers& peers, TablePtr table, NodeIndex node, wire::GetBlock get,
                                          Duration timeout);

class BlockFinder {
 public:
  BlockFinder(Runtime& runtime, TableCache& tables, BlockPeers& peers)
      : runtime_(runtime), tables_(tables), peers_(peers), tasks_(runtime) {}
  awaitable<void> stop();

  awaitable<Result<BlockPart>> find(TablePtr table, wire::GetBlock get);

 private:
  struct Search {
    TablePtr table;
    wire::GetBlock get;
    std::optional<BlockPart> found = {};
    std::optional<Error> damage = {};
    std::set<NodeIndex> silent = {};
    std::size_t asking = 0;
    Signal changed = {};
  };

  /// Asks one node after the other, and does not wait long for a slow one. Returns once all have answered, or one has
  /// it.
  awaitable<void> ask_all(std::shared_ptr<Search> search, std::span<const NodeIndex> nodes);
  awaitable<void> ask_node(std::shared_ptr<Search> search, NodeIndex node);
  Result<void> check_answers(const Search& search);

  Runtime& runtime_;
  TableCache& tables_;
  BlockPeers& peers_;
  TaskGroup tasks_;
};

}  // namespace chordfs
