#include "daemon/node/placement/roster_order.h"

#include <algorithm>

#include "daemon/node/placement/order.h"

namespace chordfs {

RosterOrder::RosterOrder(wire::Roster roster, int positions) : roster_(std::move(roster)) {
  for (int index = 0; index < roster_.nodes_size(); ++index) {
    const auto& node = roster_.nodes(index);
    Uuid identity;
    // A node without a weight has never told its zone and host.
    if (node.weight() == 0 || node.state() == wire::Roster::FORGOTTEN || !Uuid::parse(node.peer().node(), identity))
      continue;
    has_zones_ = has_zones_ || !node.zone().empty();
    for (int i = 0; i < positions; ++i)
      circle_.emplace_back(position_id(identity, static_cast<std::uint32_t>(i)), index);
  }
  std::ranges::sort(circle_);
}

std::optional<std::vector<Candidate>> RosterOrder::around(
    const Id& point, std::set<std::string> members, int replicas,
    const std::function<bool(const wire::Peer&)>& is_available) const {
  std::vector<Candidate> candidates;
  std::vector<bool> is_met(static_cast<std::size_t>(roster_.nodes_size()));
  const auto first = static_cast<std::size_t>(std::ranges::lower_bound(circle_, std::pair(point, 0)) - circle_.begin());
  std::size_t staying = 0;
  bool has_enough = false;
  for (std::size_t step = 0; step < circle_.size() && (!has_enough || !members.empty()); ++step) {
    const auto index = circle_[(first + step) % circle_.size()].second;
    if (is_met[static_cast<std::size_t>(index)]) continue;
    is_met[static_cast<std::size_t>(index)] = true;
    const auto& node = roster_.nodes(index);
    const bool is_member = members.erase(node.peer().node()) > 0, is_leaving = node.state() == wire::Roster::LEAVING;
    if (!is_member && (has_enough || node.state() == wire::Roster::OUT || !is_available(node.peer()))) continue;
    candidates.push_back(
        {.peer = node.peer(), .zone = node.zone(), .leaving = is_leaving, .host = node.host(), .is_member = is_member});
    if (!is_leaving && ++staying == order_length(replicas, has_zones_))
      has_enough = !lacks_domains(candidates, replicas);
  }
  if (!members.empty()) return std::nullopt;
  return candidates;
}

}  // namespace chordfs
