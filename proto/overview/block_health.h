#pragma once
// BlockHealth says how safe the blocks of one arc are, from its placement table and from what each node says that it
// lacks. Transfers say what the nodes have still to copy. Pure.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "proto/base/runtime.h"
#include "proto/wire/placement_table.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

class BlockHealth {
 public:
  /// `said` has the rows of this arc by the identity of each node that answers. A row is null if the node has none.
  BlockHealth(const PlacementTable& table, const std::map<std::string, const wire::BlockStatus::Arc*>& said);

  /// Returns how many further nodes may be lost, besides `nodes`, while every bucket keeps a majority of its replicas.
  /// It is negative if one has none. Nodes are named as in NodeHealth.
  int tolerance_without(const std::set<std::string>& nodes) const;
  /// Returns true if every bucket has all its replicas, and at least `wanted`.
  bool has_all(std::size_t wanted) const;
  /// Returns true if no node of some bucket answers.
  bool is_unreachable() const;
  /// Returns true if the loss of these nodes would leave a bucket that needs one of them without a majority.
  bool needs(const std::set<std::string>& nodes) const;
  bool is_moving() const { return is_moving_; }
  /// Returns the holders that do not answer, or may lack blocks that have too few replicas.
  const std::set<std::string>& incomplete() const { return incomplete_; }

 private:
  using Nodes = boost::container::small_vector<NodeIndex, 4>;
  /// Buckets that are alike share a Row.
  struct Row {
    std::size_t holders = 0;
    Nodes complete = {};
    Nodes sources = {};  ///< These former holders stand in for holders that are being filled.
    bool is_reachable = false;
    bool operator<(const Row& other) const;
  };

  /// Returns whether each node is among `nodes`.
  std::vector<bool> among(const std::set<std::string>& nodes) const;
  int replicas_without(const Row& row, const std::vector<bool>& gone) const;

  std::map<std::string, NodeIndex> indices_;
  std::vector<bool> answers_;
  std::set<Row> rows_;
  std::set<std::string> incomplete_;
  bool is_moving_ = false;
};

struct Transfers {
  struct Stall {
    std::string node, why;
  };

  std::uint64_t repair_bytes = 0, move_bytes = 0, bytes_per_second = 0;
  std::uint64_t lost_blocks = 0;
  /// The slowest node needs so long. It is unknown until every node with work has made progress.
  std::optional<Duration> time_left;
  bool is_paused = false;
  std::vector<Stall> stalls;
};
Transfers transfers_of(const std::vector<wire::Status>& statuses);

}  // namespace chordfs
