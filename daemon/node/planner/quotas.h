#pragma once
// These functions say how many of an arc's replica slots each node should have. They use integers only, so every leader
// gets the same result. Pure; any thread.

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "proto/id/id.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

/// The nodes that can take blocks are numbered from 0, and so are their hosts and zones.
class EligibleNodes {
 public:
  /// Each bucket has `slots` for replicas or for fragments.
  EligibleNodes(const wire::Roster& roster, std::size_t slots, ArcNumber arc, ArcNumber arcs);

  std::size_t size() const { return nodes_.size(); }
  const std::string& identity(std::size_t node) const { return nodes_[node].identity; }
  std::size_t quota(std::size_t node) const { return nodes_[node].quota; }
  /// Returns true if `node` can join `others` in a bucket without breaking the limit of a node, a host or a zone.
  bool fits(std::size_t node, std::span<const std::size_t> others) const;

 private:
  struct Node {
    std::string identity;
    std::size_t host = 0, zone = 0;
    std::uint64_t weight = 0;
    std::size_t quota = 0;
  };

  /// Returns how many replicas of a bucket fit under these limits.
  std::size_t replicas_within(std::size_t zone_limit, std::size_t host_limit) const;
  void hand_out(std::size_t replicas, ArcNumber arc, ArcNumber arcs);

  std::vector<Node> nodes_;
  std::size_t zone_limit_ = 1, host_limit_ = 1;  ///< These are the smallest that the ring allows.
};

}  // namespace chordfs
