#pragma once
// Findings are what one comparison of an arc's buckets means for this node. Pure; any thread.

#include <functional>
#include <map>
#include <string>

#include "daemon/node/blocks/transfer_rules.h"

namespace chordfs {

struct Findings {
  /// Takes in a block of a bucket that differs.
  void add(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison, const BlockShards& block);
  /// Takes in a block of which this comparison has told too little.
  void add_unclear(Bucket bucket) { differing_.set(bucket); }
  /// Takes in which nodes have not answered. `stored` are the buckets of which this node has blocks.
  void finish(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison, const Buckets& stored);
  Buckets& wanted(Need need) { return to_fetch.at(static_cast<std::size_t>(need)); }
  std::uint64_t& bytes_left(Need need);

  Buckets lacking;                      ///< This node may lack blocks of these buckets that have too few shards.
  Buckets moving;                       ///< It lacks blocks that have all their replicas.
  Buckets settled;                      ///< Every holder has every acknowledged block.
  std::map<std::string, Buckets> owed;  ///< These holders may lack blocks that have too few shards.
  std::set<NodeIndex> behind;           ///< These nodes have transfers to make.
  std::array<Buckets, kNeeds> to_fetch;
  std::vector<Buckets> margins;  ///< These two are as in wire::BlockStatus::Survey.
  std::vector<std::string> silent;
  std::uint64_t repair_bytes = 0, move_bytes = 0, convert_bytes = 0, lost = 0, listed = 0;
  bool lacks_fragments = false, is_at_risk = false;  ///< These are about coded blocks, whichever node lacks them.
  bool is_outdated = false;                          ///< Blocks have changed during the comparison.
  bool has_unreachable_blocks = false;               ///< This is as in wire::BlockStatus::Survey.

 private:
  void add_margin(Bucket bucket, int margin);
  void add_own(Bucket bucket, const ShardTransfer& transfer);

  Buckets differing_;
};

}  // namespace chordfs
