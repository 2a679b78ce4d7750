#include "daemon/node/planner/quotas.h"

#include <algorithm>
#include <boost/multiprecision/cpp_int.hpp>
#include <map>
#include <queue>

#include "proto/base/bytes.h"
#include "proto/wire/bucket.h"

namespace chordfs {

EligibleNodes::EligibleNodes(const wire::Roster& roster, std::size_t slots, ArcNumber arc, ArcNumber arcs) {
  std::map<std::string, std::size_t> hosts, zones;
  for (const auto& node : roster.nodes()) {
    if (node.state() != wire::Roster::IN || node.weight() == 0) continue;
    // A node without a host is its own host, and a host without a zone is its own zone.
    const auto host = node.host().empty() ? "n" + node.peer().node() : "h" + node.host();
    const auto zone = zones.try_emplace(node.zone().empty() ? host : "z" + node.zone(), zones.size()).first->second;
    nodes_.push_back({.identity = node.peer().node(),
                      .host = hosts.try_emplace(std::to_string(zone) + host, hosts.size()).first->second,
                      .zone = zone,
                      .weight = node.weight()});
  }
  const auto replicas = std::min(slots, nodes_.size());
  while (replicas_within(zone_limit_, replicas) < replicas) ++zone_limit_;
  while (replicas_within(zone_limit_, host_limit_) < replicas) ++host_limit_;
  hand_out(replicas, arc, arcs);
}

std::size_t EligibleNodes::replicas_within(std::size_t zone_limit, std::size_t host_limit) const {
  std::vector<std::size_t> on_host(size()), in_zone(size());
  std::size_t replicas = 0;
  for (const auto& node : nodes_) {
    if (on_host[node.host] == host_limit || in_zone[node.zone] == zone_limit) continue;
    ++on_host[node.host];
    ++in_zone[node.zone];
    ++replicas;
  }
  return replicas;
}

bool EligibleNodes::fits(std::size_t node, std::span<const std::size_t> others) const {
  std::size_t on_host = 0, in_zone = 0;
  for (const auto other : others) {
    if (other == node) return false;
    on_host += nodes_[other].host == nodes_[node].host ? 1 : 0;
    in_zone += nodes_[other].zone == nodes_[node].zone ? 1 : 0;
  }
  return on_host < host_limit_ && in_zone < zone_limit_;
}

/// Each slot goes to the node with the lowest (slots so far + u) / weight. Over all arcs a node's u takes evenly spaced
/// values between 0 and 1, so the rounding errors of the arcs cancel without any coordination between their leaders.
void EligibleNodes::hand_out(std::size_t replicas, ArcNumber arc, ArcNumber arcs) {
  using Wide = boost::multiprecision::uint128_t;
  std::vector<std::uint64_t> offsets;
  offsets.reserve(size());
  for (const auto& node : nodes_) {
    const auto factor = mix_bits(read_u64(node.identity)) | 1U;
    const auto shift = mix_bits(read_u64(std::string_view(node.identity).substr(8)));
    offsets.push_back(2 * ((factor * arc + shift) % arcs) + 1);
  }
  const auto slots_of = [&](std::size_t node) {
    return Wide(2 * std::uint64_t{arcs} * nodes_[node].quota + offsets[node]);
  };
  const auto comes_later = [&](std::size_t one, std::size_t other) {
    const Wide left = slots_of(one) * nodes_[other].weight, right = slots_of(other) * nodes_[one].weight;
    return left != right ? left > right : one > other;
  };
  std::priority_queue<std::size_t, std::vector<std::size_t>, decltype(comes_later)> next(comes_later);
  for (std::size_t node = 0; node < size(); ++node) next.push(node);
  std::vector<std::size_t> on_host(size()), in_zone(size());
  for (auto left = replicas * kBuckets; left > 0;) {
    const auto number = next.top();
    next.pop();
    auto& node = nodes_[number];
    if (node.quota == kBuckets || on_host[node.host] == host_limit_ * kBuckets ||
        in_zone[node.zone] == zone_limit_ * kBuckets)
      continue;
    ++node.quota;
    ++on_host[node.host];
    ++in_zone[node.zone];
    --left;
    next.push(number);
  }
}

}  // namespace chordfs
