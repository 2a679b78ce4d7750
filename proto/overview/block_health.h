#pragma once
// BlockHealth says how safe the blocks of one placement table are, from the table and from what each node says that it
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
  /// `said` has the rows of this table by the identity of each node that answers. A row is null if the node has none.
  /// `sole_voter` is named as in NodeHealth, and is empty if the arc has several voters.
  BlockHealth(const PlacementTable& table, const std::map<std::string, const wire::BlockStatus::Survey*>& said,
              const std::string& sole_voter = {});

  /// Returns how many further nodes may be lost, besides `nodes`, while every bucket keeps a majority of its replicas,
  /// and enough fragments to be read. It is negative if one has not. Nodes are named as in NodeHealth.
  int tolerance_without(const std::set<std::string>& nodes) const;
  /// Does the same while every block can still be read.
  int margin_without(const std::set<std::string>& nodes) const;
  /// Returns true if every bucket has all its fragments and replicas, and at least `wanted` of these.
  bool has_all(std::size_t wanted) const;
  /// Returns true if too few nodes of some bucket answer to read it, or if those that answer cannot supply a block.
  bool is_unreachable() const;
  /// Returns true if the loss of these nodes would leave a bucket that needs one of them without service.
  bool needs(const std::set<std::string>& nodes) const;
  Layout layout() const { return layout_; }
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
    bool has_sole_voter = false;  ///< One of its holders is the arc's only voter.
    Nodes ineligible = {};        ///< These are among `complete`, but take no new blocks.
    bool operator<(const Row& other) const;
  };

  /// Coded blocks survive the loss of `margin` of these nodes.
  struct Stripe {
    int margin = 0;
    std::vector<NodeIndex> nodes = {};
    auto operator<=>(const Stripe&) const = default;
    int margin_without(const std::vector<bool>& gone) const;
  };

  /// Adds what a node has found of blocks whose fragments are not where the table wants them.
  void add_margins(const PlacementTable& table, const wire::BlockStatus::Survey& said,
                   const std::vector<bool>& is_current);
  int coded_margin(const std::vector<bool>& gone) const;
  /// Returns whether each node is among `nodes`.
  std::vector<bool> among(const std::set<std::string>& nodes) const;
  int replicas_without(const Row& row, const std::vector<bool>& gone) const;
  /// Returns how many further holders may be lost while puts find their quorum.
  int spare_holders(const Row& row, const std::vector<bool>& gone) const;

  std::map<std::string, NodeIndex> indices_;
  std::vector<bool> answers_;
  std::set<Row> rows_;
  std::set<Stripe> stripes_;
  Layout layout_;
  std::set<std::string> incomplete_;
  bool has_unreachable_blocks_ = false, is_moving_ = false, has_lost_blocks_ = false;
};

struct Transfers {
  struct Stall {
    std::string node, why;
  };

  std::uint64_t repair_bytes = 0, move_bytes = 0, convert_bytes = 0, bytes_per_second = 0;
  std::uint64_t unconverted_bytes = 0;  ///< Shards of so many bytes are in another layout than their class's.
  std::uint64_t lost_blocks = 0;
  std::uint64_t damaged_shards = 0;  ///< So many replicas and fragments are marked as damaged.
  bool needs_verify = false;         ///< More may be lost with nodes that were given up.
  /// The slowest node needs so long. It is unknown until every node with work has made progress.
  std::optional<Duration> time_left;
  bool is_paused = false;
  std::vector<Stall> stalls;

  std::uint64_t bytes_left() const { return repair_bytes + move_bytes + convert_bytes; }
};
Transfers transfers_of(const std::vector<wire::Status>& statuses);

}  // namespace chordfs
