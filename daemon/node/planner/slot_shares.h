#pragma once
// These functions say how many of an arc's replica slots each node should have. They use integers only, so every leader
// gets the same result. Pure; any thread.

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "proto/cluster/failure_domains.h"
#include "proto/id/id.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

/// The nodes that can take blocks are numbered from 0.
class EligibleNodes {
 public:
  /// Each bucket has `slots` for replicas or for fragments.
  EligibleNodes(const wire::Roster& roster, std::size_t slots, ArcNumber arc, ArcNumber arcs);

  std::size_t size() const { return nodes_.size(); }
  const std::string& identity(std::size_t node) const { return nodes_[node].identity; }
  std::size_t quota(std::size_t node) const { return nodes_[node].quota; }
  /// Returns true if `node` can join `others` in a bucket without breaking the limit of a node, a host or a zone.
  bool fits(std::size_t node, std::span<const std::size_t> others) const { return domains_.fits(node, others); }

 private:
  struct Node {
    std::string identity;
    std::string origin;  ///< A node rounds its shares as the one did whose disks it has adopted.
    std::uint64_t weight = 0;
    std::size_t quota = 0;
  };

  void hand_out(ArcNumber arc, ArcNumber arcs);

  std::vector<Node> nodes_;
  FailureDomains domains_;
};

}  // namespace chordfs
