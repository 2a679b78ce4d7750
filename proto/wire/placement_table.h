#pragma once
// A PlacementTable names the nodes that store each bucket of one arc in one storage class. The arc's leader plans it,
// and nodes and mounts cache it. Pure; any thread.

#include <array>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "proto/base/result.h"
#include "proto/wire/bucket.h"
#include "proto/wire/layout.h"
#include "proto/wire/limits.h"
#include "proto/wire/placement.pb.h"
#include "proto/wire/table_id.h"
#include "proto/wire/table_nodes.h"

namespace chordfs {

/// This is an index of PlacementTable::nodes.
using NodeIndex = std::uint16_t;

/// A block is acknowledged once so many of its holders have synced it. One of two is enough only if it is the arc's
/// sole voter, on which the records depend alone as well. The default gives the number that every block is known to
/// have.
enum class SoleVoter : bool { absent, included };
constexpr std::size_t write_quorum(std::size_t holders, SoleVoter voter = SoleVoter::included) {
  return holders == 2 && voter == SoleVoter::included ? 1 : holders / 2 + 1;
}

class BucketRow {
 public:
  BucketRow() = default;
  BucketRow(std::span<const NodeIndex> holders, std::span<const NodeIndex> formers, std::span<const NodeIndex> hints,
            std::size_t min_copies, std::span<const NodeIndex> slots = {});

  /// Holders take new replicas, and are to have all blocks that are not coded.
  std::span<const NodeIndex> holders() const { return all().first(holders_); }
  /// These nodes hold the fragments of the table's code, by slot. They may be holders of replicas too.
  std::span<const NodeIndex> slots() const { return all().last(slots_); }
  /// Returns each holder of replicas or of fragments once.
  std::span<const NodeIndex> all_holders() const { return all().first(all_holders_); }
  /// Former holders may still have blocks.
  std::span<const NodeIndex> formers() const { return listed().last(formers_); }
  /// Returns all holders, followed by the former holders. Any of them may have shards of an earlier layout.
  std::span<const NodeIndex> listed() const { return all().first(std::size_t{all_holders_} + formers_); }
  /// These nodes were replaced while they were out. The planner gives them the bucket back when they return.
  std::span<const NodeIndex> hints() const { return all().first(nodes_.size() - slots_).subspan(listed().size()); }
  /// Every acknowledged block was stored on at least so many listed nodes.
  std::size_t min_copies() const { return min_copies_; }
  /// A new block is stored on at least so many nodes.
  std::size_t min_copies_of_new_blocks() const;

  bool is_holder(NodeIndex node) const;
  bool is_any_holder(NodeIndex node) const;
  bool is_listed(NodeIndex node) const;
  friend bool operator==(const BucketRow&, const BucketRow&) = default;

 private:
  std::span<const NodeIndex> all() const { return {nodes_.data(), nodes_.size()}; }

  boost::container::small_vector<NodeIndex, 4> nodes_;
  std::uint16_t formers_ = 0;
  std::uint8_t holders_ = 0, all_holders_ = 0, slots_ = 0, min_copies_ = 1;
};

/// A table wants this shard on this node.
struct ShardPlace {
  NodeIndex node = 0;
  Shard shard = {};
};

/// This node lost the slot while it was out, and gets it back when it returns.
struct SlotHint {
  Bucket bucket = 0;
  std::uint8_t slot = 0;
  NodeIndex node = 0;
};

struct PlacementTable {
  /// No row lists this index.
  static constexpr NodeIndex kNobody = 0xffff;

  /// Errors: bad_message.
  static Result<PlacementTable> parse(const wire::Placement& from);
  wire::Placement to_wire() const;

  /// Returns kNobody for a node that the table does not name.
  NodeIndex index_of(std::string_view identity) const;
  const BucketRow& row_of(std::string_view block) const { return rows.at(bucket_of(block)); }
  /// A forgotten node keeps the slots of a code until another node can take them.
  bool is_out(NodeIndex node) const {
    return nodes[node].state() == wire::Roster::OUT || nodes[node].state() == wire::Roster::FORGOTTEN;
  }
  bool is_leaving(NodeIndex node) const { return nodes[node].state() == wire::Roster::LEAVING; }
  Layout layout_for(std::size_t block_length) const { return layout.codes(block_length) ? layout : Layout(); }
  /// `of` is the table's own layout, or that of replicas.
  std::vector<ShardPlace> places(Bucket bucket, Layout of) const;
  bool wants(Bucket bucket, ShardPlace place) const;
  /// Returns the buckets in which the node holds replicas or fragments.
  Buckets held_by(NodeIndex node) const;
  Buckets listing(NodeIndex node) const;

  TableId id = {};
  std::uint64_t version = 0, epoch = 0, roster = 0;
  TableNodes nodes = {};
  std::array<BucketRow, kBuckets> rows = {};
  Layout layout = {};  ///< Large blocks are to have it.
  std::vector<SlotHint> slot_hints = {};
};

/// Returns null for a node that the roster does not list.
const wire::Roster::Node* find_in_roster(const wire::Roster& roster, std::string_view identity);

}  // namespace chordfs
