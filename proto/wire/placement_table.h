#pragma once
// A PlacementTable names the nodes that store each bucket of one arc. The arc's leader plans it, and nodes and mounts
// cache it. Pure; any thread.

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
#include "proto/wire/limits.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

/// This is an index of PlacementTable::nodes.
using NodeIndex = std::uint16_t;

/// A block is acknowledged once so many of its holders have synced it. A ring of two goes on with one, as its arcs do.
constexpr std::size_t write_quorum(std::size_t holders) {
  return holders == 2 ? 1 : holders / 2 + 1;
}

class BucketRow {
 public:
  BucketRow() = default;
  BucketRow(std::span<const NodeIndex> holders, std::span<const NodeIndex> formers, std::span<const NodeIndex> hints,
            std::size_t min_copies);

  /// Holders take new blocks, and are to have all blocks.
  std::span<const NodeIndex> holders() const { return all().first(holders_); }
  /// Former holders may still have blocks.
  std::span<const NodeIndex> formers() const { return all().subspan(holders_, formers_); }
  /// Returns the holders, followed by the former holders.
  std::span<const NodeIndex> listed() const { return all().first(std::size_t{holders_} + formers_); }
  /// These nodes were replaced while they were out. The planner gives them the bucket back when they return.
  std::span<const NodeIndex> hints() const { return all().subspan(std::size_t{holders_} + formers_); }
  /// Every acknowledged block was stored on at least so many listed nodes.
  std::size_t min_copies() const { return min_copies_; }

  bool is_holder(NodeIndex node) const;
  bool is_listed(NodeIndex node) const;
  friend bool operator==(const BucketRow&, const BucketRow&) = default;

 private:
  std::span<const NodeIndex> all() const { return {nodes_.data(), nodes_.size()}; }

  boost::container::small_vector<NodeIndex, 4> nodes_;
  std::uint16_t holders_ = 0, formers_ = 0, min_copies_ = 1;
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
  bool is_out(NodeIndex node) const { return nodes[node].state() == wire::Roster::OUT; }
  Buckets held_by(NodeIndex node) const;
  Buckets listing(NodeIndex node) const;

  std::uint32_t arc = 0;
  std::uint64_t version = 0, epoch = 0, roster = 0;
  std::vector<wire::Placement::Node> nodes = {};
  std::array<BucketRow, kBuckets> rows = {};
};

/// Returns null for a node that the roster does not list.
const wire::Roster::Node* find_in_roster(const wire::Roster& roster, std::string_view identity);

}  // namespace chordfs
