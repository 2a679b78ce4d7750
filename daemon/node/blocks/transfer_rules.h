#pragma once
// These functions decide from one comparison which node copies, rebuilds or converts a block, and which shards may be
// deleted. All nodes that see the same comparison reach the same result. Pure; any thread.

#include <vector>

#include "proto/client/bucket_comparison.h"

namespace chordfs {

/// This says why a block has to be transferred.
enum class Need : std::uint8_t {
  urgent,  ///< It survives no further loss.
  repair,  ///< It has too few shards.
  drain,   ///< It has all its shards, and one of them is on a node that leaves, or has no disk for it.
  move,
  convert,
};
inline constexpr std::size_t kNeeds = std::to_underlying(Need::convert) + 1;

constexpr bool is_repair(Need need) {
  return need == Need::urgent || need == Need::repair;
}
/// `chordfs rebalance pause` stops this work.
constexpr bool can_wait(Need need) {
  return need == Need::move || need == Need::convert;
}

struct ShardTransfer {
  enum class Kind : std::uint8_t {
    copy,     ///< A holder fetches its shard from a node that has it.
    rebuild,  ///< A holder has another node compute its fragment.
    convert,  ///< One node sends the shards of `shard.layout` to all holders that lack them.
  };
  Kind kind = Kind::copy;
  NodeIndex by = 0;
  Shard shard = {};
  Need need = Need::move;
  std::uint32_t bytes = 0;
  bool is_due = true;  ///< Otherwise it waits for a silent node, or a conversion will make it needless.
};
std::vector<ShardTransfer> transfers_for(const PlacementTable& table, const BucketComparison& comparison,
                                         const BlockShards& block);

/// Returns true if the block's replicas have to be kept complete, because no code takes their place.
bool relies_on_replicas(const PlacementTable& table, const BlockShards& block);
/// Returns true if its node may delete this shard of the block.
bool may_release(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                 const StoredShard& stored);
/// Returns true if the holders have the block, but fewer than `replicas` of them: one is out, or there are too few
/// nodes. A node that leaves must then keep its shard in spite of may_release(), unless it is forced.
bool lacks_successor(const PlacementTable& table, const BlockShards& block, std::size_t replicas);
/// Is may_release() for a block that cannot be read and that no file names: its put has failed, or is still running.
bool may_discard(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                 const StoredShard& stored);

}  // namespace chordfs
