#include "daemon/node/cluster/eviction.h"

#include <algorithm>

#include "proto/cluster/safety.h"

namespace chordfs {

std::set<std::string> nodes_to_evict(const ClusterMap& map, const std::map<std::string, Duration>& silences,
                                     Duration evict_after) {
  // Those in maintenance come first, and among them the one that has been away for longest.
  std::multimap<std::pair<bool, Duration>, std::string, std::greater<>> away;
  for (const auto& [identity, silence] : silences)
    if (const auto* node = map.find(identity);
        node != nullptr && node->state != ClusterNode::State::out && silence >= std::min(kAwayAfter, evict_after))
      away.emplace(std::pair(node->maintenance_left.has_value(), silence), identity);

  std::set<std::string> held, evicted;
  for (const auto& [facts, identity] : away) {
    const auto [is_in_maintenance, silence] = facts;
    auto with_it = held;
    with_it.insert(identity);
    const bool is_tolerable = may_wait_for(map, with_it);
    if (is_in_maintenance && is_tolerable)
      held = std::move(with_it);
    else if (silence >= evict_after || (!is_in_maintenance && !is_tolerable))
      evicted.insert(identity);
  }
  return evicted;
}

bool has_space_without(const ClusterMap& map, const std::set<std::string>& nodes) {
  const auto members = map.members();
  const auto unless_listed = [&](const ClusterNode& node) { return nodes.contains(node.identity) ? 0 : node.weight; };
  return members.what_fits(map.layout, unless_listed) >= members.what_fits(map.layout, &ClusterNode::weight) / 5 * 3;
}

}  // namespace chordfs
