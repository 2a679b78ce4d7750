#pragma once
// The BlockFinder reads a range of a block from whichever shards the listed nodes have, in any layout. It says that
// there is no such block only if the block cannot have slipped past it in a move or a conversion.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction.
// Errors: no_block; corrupt (too few shards are sound); busy (a node that may have one does not answer); unavailable
// (it has not for seconds).

#include <memory>
#include <optional>
#include <vector>

#include "daemon/node/blocks/block_peers.h"
#include "daemon/node/blocks/range_read.h"

namespace chordfs {

class BlockFinder {
 public:
  BlockFinder(Runtime& runtime, TableCache& tables, BlockPeers& peers)
      : runtime_(runtime), tables_(tables), peers_(peers), tasks_(runtime) {}
  awaitable<void> stop();

  awaitable<Result<BlockPart>> find(TablePtr table, wire::GetBlock get);
  /// Reads the whole block, verifies it, and returns its shards in this layout.
  awaitable<Result<std::vector<BlockPart>>> encode(TablePtr table, std::string block, Layout layout, Priority priority);
  std::uint64_t decodings() const { return decodings_; }

 private:
  struct Search {
    TablePtr table;
    wire::GetBlock get;
    RangeRead range;
    std::optional<BlockPart> found = {};
    std::optional<Error> damage = {};
    std::set<NodeIndex> silent = {};
    bool has_seen_shards = false, has_seen_fragments = false;
    std::size_t asking = 0, reading = 0;
    Signal changed = {};
  };

  /// Asks all listed nodes what they have, and reads that. Returns once it has the range, or nothing is left to try.
  awaitable<std::shared_ptr<Search>> search_once(TablePtr table, wire::GetBlock get);
  awaitable<void> ask_node(std::shared_ptr<Search> search, NodeIndex node);
  awaitable<void> read_shard(std::shared_ptr<Search> search, RangeRead::Step step);
  Error failure_of(const Search& search);

  Runtime& runtime_;
  TableCache& tables_;
  BlockPeers& peers_;
  AdaptiveTimeout background_timeout_{2s, 32s};  ///< This adapts to sources that pace their reads.
  std::uint64_t decodings_ = 0;
  TaskGroup tasks_;
};

}  // namespace chordfs
