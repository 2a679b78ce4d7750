#pragma once
// BlockShards says where the replicas and fragments of one block are, and how safe the block is with them.
// Pure; any thread.

#include <boost/container/small_vector.hpp>
#include <optional>
#include <string>
#include <vector>

#include "proto/wire/placement_table.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

struct StoredShard {
  NodeIndex node = 0;
  Shard shard = {};
  std::uint32_t length = 0;
  bool is_sound = true;       ///< Otherwise it is damaged, is on a failed disk, or is being changed.
  bool is_being_put = false;  ///< Its node is still sending the block to the other holders.

  /// Returns nothing if the node has listed a shard that no block has.
  static std::optional<StoredShard> parse(NodeIndex node, const wire::BucketsReply::Block& listed);
};

/// Returns the request with which a node lists its shards of a block.
wire::Request inventory_request(const PlacementTable& table, NodeIndex node, std::string block);
std::vector<StoredShard> inventory_in(const wire::Reply& reply, NodeIndex node);

struct BlockShards {
  std::string id;
  Bucket bucket = 0;
  boost::container::small_vector<StoredShard, 4> shards = {};

  /// These three look only at sound shards.
  bool has(ShardPlace place) const;
  bool is_held_by(NodeIndex node) const;
  std::vector<NodeIndex> nodes_with(Shard shard) const;

  bool has_fragments() const;
  /// Fragments are padded, so without a replica this is a lower bound.
  std::uint32_t length() const;
  /// Returns true if two sound shards of one layout have different lengths.
  bool lengths_differ() const;

  /// Returns how many nodes may be lost while the block can still be read in this layout, or -1 if it cannot be now.
  int margin(Layout layout) const;
  /// Returns the margin of the best layout.
  int margin() const;
  /// Returns true if the block is as safe in this layout as it would be on the table's holders.
  bool has_full_margin(const PlacementTable& table, Layout layout) const;

  /// A block that has a fragment of the table's code keeps that code. So no two nodes delete shards in favour of each
  /// other's, even if they estimate its length differently.
  Layout wanted_layout(const PlacementTable& table) const;
  /// Returns the safest layout besides `wanted` in which the block can be read.
  std::optional<Layout> other_layout(Layout wanted) const;
  /// Returns the wanted layout, unless the block is still to be converted from another.
  Layout present_layout(const PlacementTable& table) const;
  /// Returns the places of PlacementTable::places() that have no sound shard.
  std::vector<ShardPlace> lacking(const PlacementTable& table, Layout layout) const;
};

}  // namespace chordfs
