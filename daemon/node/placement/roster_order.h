#pragma once
// The RosterOrder lists the nodes clockwise from an arc's point, as Chord would, but from the roster. So all leaders
// see the same nodes, zones and hosts, and ask nobody. Pure. Owner: Node.

#include <functional>
#include <optional>
#include <set>

#include "daemon/node/placement/arc_members.h"
#include "proto/id/id.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

class RosterOrder {
 public:
  RosterOrder(wire::Roster roster, int positions);

  /// Returns the arc's members, and the available nodes among which its replicas are chosen. Returns nothing if the
  /// roster lacks a member.
  std::optional<std::vector<Candidate>> around(const Id& point, std::set<std::string> members, int replicas,
                                               const std::function<bool(const wire::Peer&)>& is_available) const;

 private:
  wire::Roster roster_;
  bool has_zones_ = false;
  std::vector<std::pair<Id, int>> circle_;  ///< Each position has the index of its node.
};

}  // namespace chordfs
