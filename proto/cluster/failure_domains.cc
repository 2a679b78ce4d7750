#include "proto/cluster/failure_domains.h"

#include <algorithm>
#include <map>
#include <numeric>
#include <utility>

namespace chordfs {

FailureDomains::FailureDomains(std::span<const Labels> nodes, std::size_t shards)
    : shards_(std::min(shards, nodes.size())) {
  // A domain without a label is told apart by the number of its node or host.
  using Name = std::pair<std::string_view, std::size_t>;
  std::map<Name, std::size_t> hosts, zones;
  std::map<std::pair<std::size_t, std::size_t>, std::size_t> hosts_in_zones;
  const auto number = [](auto& numbers, auto name) { return numbers.try_emplace(name, numbers.size()).first->second; };
  for (const auto& labels : nodes) {
    const auto host = number(hosts, Name(labels.host, labels.host.empty() ? nodes_.size() : 0));
    const auto zone = number(zones, Name(labels.zone, labels.zone.empty() ? host : 0));
    nodes_.push_back({.zone = zone, .host = host, .host_in_zone = number(hosts_in_zones, std::pair(zone, host))});
  }

  std::vector<std::size_t> all(nodes_.size());
  std::iota(all.begin(), all.end(), 0);
  host_limit_ = shards_;
  while (shards_on(all) < shards_) ++zone_limit_;
  host_limit_ = 1;
  while (shards_on(all) < shards_) ++host_limit_;
}

FailureDomains::Share::Share(const FailureDomains& domains, std::uint64_t blocks)
    : domains_(domains), blocks_(blocks), on_node_(domains.nodes_.size()), on_host_(on_node_), in_zone_(on_node_) {}

std::uint64_t FailureDomains::Share::give(std::size_t node, std::uint64_t shards) {
  const auto& place = domains_.nodes_[node];
  auto &on_node = on_node_[node], &on_host = on_host_[place.host_in_zone], &in_zone = in_zone_[place.zone];
  const auto taken = std::min(
      {shards, blocks_ - on_node, domains_.host_limit_ * blocks_ - on_host, domains_.zone_limit_ * blocks_ - in_zone});
  on_node += taken;
  on_host += taken;
  in_zone += taken;
  return taken;
}

bool FailureDomains::fits(std::size_t node, std::span<const std::size_t> others) const {
  std::size_t on_host = 0, in_zone = 0;
  for (const auto other : others) {
    if (other == node) return false;
    on_host += nodes_[other].host_in_zone == nodes_[node].host_in_zone ? 1 : 0;
    in_zone += nodes_[other].zone == nodes_[node].zone ? 1 : 0;
  }
  return on_host < host_limit_ && in_zone < zone_limit_;
}

std::size_t FailureDomains::shards_on(std::span<const std::size_t> nodes) const {
  Share share(*this, 1);
  std::size_t shards = 0;
  for (const auto node : nodes) shards += share.give(node, 1);
  return std::min(shards, shards_);
}

std::uint64_t FailureDomains::bytes_per_shard(std::span<const std::uint64_t> bytes) const {
  if (shards_ == 0) return 0;
  std::uint64_t fitting = 0;
  for (auto too_much = std::reduce(bytes.begin(), bytes.end()) / shards_ + 1; fitting + 1 < too_much;) {
    const auto size = std::midpoint(fitting, too_much);
    Share share(*this, size);
    std::uint64_t taken = 0;
    for (std::size_t node = 0; node < nodes_.size(); ++node) taken += share.give(node, bytes[node]);
    (taken >= shards_ * size ? fitting : too_much) = size;
  }
  return fitting;
}

}  // namespace chordfs
