#pragma once
// Findings are what one comparison of an arc's buckets means for this node. Pure; any thread.

#include <functional>
#include <map>
#include <string>

#include "proto/client/bucket_comparison.h"

namespace chordfs {

/// This says why a holder has to fetch a block.
enum class Need : std::uint8_t {
  urgent,  ///< One replica is left.
  repair,  ///< It has too few replicas.
  drain,   ///< It has all its replicas, and one of them is on a node that leaves.
  move,
};
/// A sound replica of the block must exist.
Need need_of(const PlacementTable& table, const BlockReplicas& block);

/// Returns true if no node has the block, and all that may have it have answered or are out.
bool is_lost(const PlacementTable& table, const BucketComparison& comparison, const BlockReplicas& block);

/// Returns true if a former holder may delete its replica.
bool may_release(const PlacementTable& table, const BlockReplicas& block, bool is_leaving);

struct Findings {
  /// Takes in a block of a bucket that differs.
  void add(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison, const BlockReplicas& block);
  /// Takes in which nodes have not answered. `stored` are the buckets of which this node has blocks.
  void finish(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison, const Buckets& stored);
  Buckets& wanted(Need need) { return to_fetch.at(static_cast<std::size_t>(need)); }

  Buckets lacking;                      ///< This node may lack blocks of these buckets that have too few replicas.
  Buckets moving;                       ///< It lacks blocks that have all their replicas.
  Buckets settled;                      ///< Every holder has every acknowledged block.
  std::map<std::string, Buckets> owed;  ///< These holders may lack blocks that have too few replicas.
  std::set<NodeIndex> behind;           ///< These holders lack blocks that this node has.
  std::array<Buckets, 4> to_fetch;
  std::uint64_t repair_bytes = 0, move_bytes = 0, lost = 0, listed = 0;

 private:
  Buckets differing_;
};

}  // namespace chordfs
