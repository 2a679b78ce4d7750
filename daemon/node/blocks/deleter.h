#pragma once
// The Deleter removes blocks from all nodes that list them. If one of these cannot be told, the others keep tombstones
// on their disks, so that its replica is deleted when it returns, and is not copied back. It also takes back
// the deletion of a block that a file turns out to name.
//
// Owner: BlockService. Thread: the Runtime's. Errors: busy if no node of a block has answered; those of the store.

#include <set>
#include <string>
#include <vector>

#include "daemon/node/blocks/block_peers.h"
#include "daemon/store/blocks/block_store.h"
#include "daemon/store/blocks/tombstones.h"
#include "proto/client/client.h"

namespace chordfs {

class Deleter {
 public:
  Deleter(Client& client, BlockStore& store, BlockPeers& peers)
      : runtime_(client.runtime()), client_(client), store_(store), peers_(peers) {}

  awaitable<Result<void>> delete_everywhere(TablePtr table, std::vector<std::string> blocks, Disposal disposal);
  awaitable<Result<void>> delete_here(TableId table, std::vector<std::string> blocks, BlockStore::Tombstone tombstone,
                                      Disposal disposal);
  /// Removes those from `blocks` that this node knows to be deleted, and tells the nodes that still have them.
  /// A block that a file names stays, and loses its tombstone. Returns false if that could not be found out.
  awaitable<Result<bool>> sift(TablePtr table, std::vector<BlockShards>& blocks);

  /// Returns true if the block was deleted a short while ago.
  bool is_just_deleted(TableId table, const std::string& block) const {
    return recent_.has(table, block, runtime_.now());
  }
  /// A read calls these two. Both restore a block that a file names.
  awaitable<Result<bool>> is_deleted(TableId table, std::string block);
  awaitable<Result<void>> look_in_quarantine(TableId table, std::string block);
  /// Does the same for a page of the quarantine. `chordfs verify` calls it until the end. The reply's `blocks`
  /// counts those that were skipped after an error.
  awaitable<Result<wire::ScrubReply>> review_quarantine(std::string after);
  /// Stores a shard, unless the block is deleted before that is done. Errors: stale if it is.
  awaitable<Result<void>> store_unless_deleted(BlockName name, BlockPart shard, Priority priority);

 private:
  using Orders = std::map<NodeIndex, std::vector<std::string>>;

  /// Returns the nodes that have not confirmed.
  awaitable<std::set<NodeIndex>> tell(TablePtr table, Orders orders, bool remember, Disposal disposal);
  void note_deleted(TableId table, const std::string& block, Disposal disposal);
  Disposal disposal_of(TableId table, const std::string& block) const;
  /// Returns those of the blocks that a file names.
  awaitable<Result<std::set<std::string>>> restore_named(std::vector<std::string> blocks);

  Runtime& runtime_;
  Client& client_;
  BlockStore& store_;
  BlockPeers& peers_;
  Tombstones recent_, collected_;  ///< The second has those that garbage collection has found.
};

}  // namespace chordfs
