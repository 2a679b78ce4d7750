// This part of the Node tells its arcs' leaders which nodes should have a replica.
#include "daemon/arc/arcs.h"
#include "daemon/node/decommission.h"
#include "daemon/node/node.h"
#include "daemon/node/placement/order.h"
#include "proto/base/reached.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

namespace {
Replica replica_of(const wire::Peer& peer) {
  Replica replica{.at = endpoint_of(peer)};
  Uuid::parse(peer.node(), replica.node);
  return replica;
}
}  // namespace

awaitable<std::optional<Arcs::Desired>> Node::desired(ArcNumber arc, Replicas members) {
  Arcs::Desired desired;
  auto candidates = candidates_by_roster(arc, members);
  if (candidates) {
    for (const auto& one : *candidates)
      if (one.is_member || desired.listed.size() < kOrderNodes) desired.listed.push_back(replica_of(one.peer));
  } else {
    REACHED("arc is placed without the roster");
    candidates = co_await candidates_by_chord(arc, std::move(members), desired.listed);
  }
  if (!candidates) co_return std::nullopt;
  for (auto& one : *candidates)
    if (one.peer.node() == self_.node()) one.leaving = decommission_->is_leaving();
  for (const auto& peer : choose(*candidates, ring_->replicas())) desired.chosen.push_back(replica_of(peer));
  if (settings_->is_sure()) desired.promised = settings_->known().replicas();
  co_return desired;
}

std::optional<std::vector<Candidate>> Node::candidates_by_roster(ArcNumber arc, const Replicas& members) {
  if (!follows_roster()) return std::nullopt;
  if (!roster_order_) roster_order_.emplace(roster_->known(), ring_->positions());
  std::set<std::string> identities;
  for (const auto& member : members) identities.insert(member.node.bytes());
  return roster_order_->around(
      map_.point(arc), std::move(identities), ring_->replicas(), [this](const wire::Peer& peer) {
        const auto node = replica_of(peer).node;
        return !roster_->is_in_maintenance(node) && !is_fenced(node) && !routing_.health().silent_for(peer);
      });
}

/// Clockwise from the arc's point: the ring's nodes, and among them members that it does not see at this moment.
awaitable<std::optional<std::vector<Candidate>>> Node::candidates_by_chord(ArcNumber arc, Replicas members,
                                                                           Replicas& listed) {
  auto found = co_await order_->of(arc);
  if (!found) co_return std::nullopt;
  std::vector<Position> nodes;
  for (const auto& member : members) nodes.push_back({.id = {}, .node = member.node, .index = 0, .at = member.at});
  const auto described = co_await order_->describe(std::move(nodes));
  const auto distance = [this, point = map_.point(arc)](const Candidate& candidate) {
    const auto node = replica_of(candidate.peer).node;
    auto nearest = position_id(node, 0) - point;
    for (int i = 1; i < ring_->positions(); ++i)
      nearest = std::min(nearest, position_id(node, static_cast<std::uint32_t>(i)) - point);
    return nearest;
  };
  std::map<Id, Candidate> by_distance;
  for (const auto& candidate : *found) {
    listed.push_back(replica_of(candidate.peer));
    by_distance.emplace(distance(candidate), candidate);
  }
  for (const auto& member : described) by_distance.emplace(distance(member), member).first->second.is_member = true;
  std::vector<Candidate> candidates;
  candidates.reserve(by_distance.size());
  for (auto& [far, candidate] : by_distance) candidates.push_back(std::move(candidate));
  co_return candidates;
}

bool Node::is_evicted(const Uuid& node, bool is_overdue) const {
  const auto* listed = find_in_roster(roster_->known(), node.bytes());
  if (listed != nullptr && follows_roster()) {
    if (listed->state() >= wire::Roster::OUT) return true;
    // Behind a firewall a node's heartbeats keep it in the roster, though no message reaches it.
    if (!routing_.health().is_suspect(endpoint_of(listed->peer()))) return false;
  }
  return roster_->is_out(node) || (is_overdue && !roster_->is_in_maintenance(node));
}

}  // namespace chordfs
