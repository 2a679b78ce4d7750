#include "proto/cluster/safety.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

namespace chordfs {

namespace {

/// How one kind of block is spread, and how many of its shards it can do without.
struct Redundancy {
  FailureDomains domains;
  int spare_for_data = 0, spare_for_service = 0;
};

/// Metadata and small blocks have replicas under every layout. They survive with one, and serve with a majority.
std::vector<Redundancy> redundancies_of(const ClusterMap& members) {
  auto replicas = members.domains(members.replicas);
  const auto spare = std::max(static_cast<int>(replicas.shards()) - 1, 0);
  std::vector<Redundancy> all{{std::move(replicas), spare, spare / 2}};
  if (members.layout.is_coded()) {
    auto fragments = members.domains(members.layout.width());
    const auto parity = std::max(static_cast<int>(fragments.shards()) - members.layout.data, 0);
    all.push_back({std::move(fragments), parity, parity});
  }
  return all;
}

using DomainOf = std::size_t (FailureDomains::*)(std::size_t) const;

/// Returns how many shards of a block each domain may have, the most first.
std::vector<int> shards_by_domain(const FailureDomains& domains, std::size_t nodes, DomainOf domain_of) {
  std::map<std::size_t, std::vector<std::size_t>> members;
  for (std::size_t node = 0; node < nodes; ++node) members[(domains.*domain_of)(node)].push_back(node);
  std::vector<int> shards;
  shards.reserve(members.size());
  for (const auto& [domain, its_nodes] : members) shards.push_back(static_cast<int>(domains.shards_on(its_nodes)));
  std::ranges::sort(shards, std::greater());
  return shards;
}

int domains_within(const std::vector<int>& shards, int spare) {
  int count = 0;
  for (const auto held : shards) count += (spare -= held) >= 0 ? 1 : 0;
  return count;
}

std::vector<std::size_t> indices_of(const ClusterMap& members, const std::set<std::string>& nodes) {
  std::vector<std::size_t> indices;
  for (std::size_t node = 0; node < members.nodes.size(); ++node)
    if (nodes.contains(members.nodes[node].identity)) indices.push_back(node);
  return indices;
}

std::uint64_t codable_bytes(const wire::BlockStatus& blocks, int data_fragments) {
  return data_fragments < blocks.codable_bytes_size() ? blocks.codable_bytes(data_fragments) : 0;
}

void add_given_up(std::vector<std::string>& phrases, std::string_view what, Tolerance before, Tolerance after) {
  std::pair said(0, 0);
  for (const auto& [kind, count] :
       {std::pair("node", &Tolerance::nodes), {"host", &Tolerance::hosts}, {"zone", &Tolerance::zones}}) {
    const std::pair change(before.*count, after.*count);
    // Where each host has one node, or there are no zones, the larger domain says nothing new.
    if (std::exchange(said, change) == change || change.second >= change.first) continue;
    phrases.push_back(change.second == 0
                          ? fmt::format("{} would no longer survive the loss of a {}", what, kind)
                          : fmt::format("{} would survive the loss of {} {}{} instead of {}", what, change.second, kind,
                                        change.second == 1 ? "" : "s", change.first));
  }
}

}  // namespace

Safety safety_of(const ClusterMap& map) {
  const auto members = map.members();
  const auto nodes = static_cast<int>(members.nodes.size());
  Safety safety{{nodes, nodes, nodes}, {nodes, nodes, nodes}};
  for (const auto& kind : redundancies_of(members)) {
    const auto hosts = shards_by_domain(kind.domains, members.nodes.size(), &FailureDomains::host_of);
    const auto zones = shards_by_domain(kind.domains, members.nodes.size(), &FailureDomains::zone_of);
    const auto lower = [&](Tolerance& tolerance, int spare) {
      tolerance = {.nodes = std::min(tolerance.nodes, spare),
                   .hosts = std::min(tolerance.hosts, domains_within(hosts, spare)),
                   .zones = std::min(tolerance.zones, domains_within(zones, spare))};
    };
    lower(safety.data, kind.spare_for_data);
    lower(safety.service, kind.spare_for_service);
  }
  return safety;
}

int spare_without(const ClusterMap& map, const std::set<std::string>& nodes) {
  const auto members = map.members();
  const auto away = indices_of(members, nodes);
  auto least = static_cast<int>(members.nodes.size());
  for (const auto& kind : redundancies_of(members))
    least = std::min(least, kind.spare_for_data - static_cast<int>(kind.domains.shards_on(away)));
  return least;
}

bool may_wait_for(ClusterMap map, const std::set<std::string>& nodes) {
  for (auto& node : map.nodes)
    if (node.state == ClusterNode::State::leaving) node.state = ClusterNode::State::in;
  const auto spare = spare_without(map, nodes);
  const auto is_as_bad_alone = [&](const std::string& node) { return spare_without(map, {node}) <= spare; };
  if (spare > 0 || std::ranges::any_of(nodes, is_as_bad_alone)) return true;
  const auto members = map.members();
  const auto domains = members.domains(1);
  std::set<std::size_t> zones;
  for (const auto node : indices_of(members, nodes)) zones.insert(domains.zone_of(node));
  return zones.size() <= 1 && safety_of(map).service.zones > 0;
}

StoredBytes StoredBytes::of(const ClusterMap& map, const std::vector<wire::Status>& statuses) {
  double nodes = 0, weight = 0, weight_seen = 0;
  for (const auto& node : map.nodes) {
    if (node.state == ClusterNode::State::out) continue;
    ++nodes;
    weight += static_cast<double>(node.weight);
    weight_seen += node.answers ? static_cast<double>(node.weight) : 0;
  }
  // Nodes that do not answer are taken to be as full as the others.
  const auto scale = weight_seen > 0 ? weight / weight_seen : 1;
  const auto shards = [&](std::size_t wanted) { return std::clamp(nodes, 1.0, static_cast<double>(wanted)); };

  StoredBytes stored;
  for (const auto& status : statuses) {
    const auto& blocks = status.blocks();
    double coded = 0;
    for (const auto& row : blocks.fragments())
      if (const auto code = Layout::from_number(row.layout()); code && code->is_coded())
        coded += static_cast<double>(row.bytes()) * code->data / shards(code->width());
    for (int k = 0; std::cmp_less(k, stored.codable.size()); ++k) {
      const auto replicas =
          k == 0 ? blocks.bytes() - std::min(blocks.bytes(), fragment_bytes(blocks)) : codable_bytes(blocks, k);
      stored.codable.at(static_cast<std::size_t>(k)) +=
          scale * (coded + static_cast<double>(replicas) / shards(map.replicas));
    }
  }
  return stored;
}

Outlook Outlook::of(const ClusterMap& map, const StoredBytes& stored) {
  const auto members = map.members();
  const auto layout = map.layout;
  const auto all = stored.codable[0], coded = layout.is_coded() ? std::min(all, stored.codable.at(layout.data)) : 0;
  const auto fits = [&](Layout one) {
    return std::max(static_cast<double>(members.what_fits(one, &ClusterNode::weight)), 1.0);
  };
  const auto fill = (all - coded) / fits({}) + coded / fits(layout);
  const auto copies = static_cast<double>(std::clamp<std::size_t>(members.nodes.size(), 1, map.replicas));
  const auto overhead = static_cast<double>(layout.width()) / static_cast<double>(layout.read_quorum());
  const auto hosts = shards_by_domain(members.domains(layout.is_coded() ? layout.width() : map.replicas),
                                      members.nodes.size(), &FailureDomains::host_of);
  return {.layout = layout,
          .replicas = map.replicas,
          .nodes = members.count_answering(),
          .safety = safety_of(map),
          .shards_per_host = hosts.empty() ? 0 : static_cast<std::size_t>(hosts.front()),
          .file_bytes = static_cast<std::uint64_t>(all),
          .stored_bytes = static_cast<std::uint64_t>((all - coded) * copies + coded * overhead),
          .usable_bytes = static_cast<std::uint64_t>(fill > 0 ? all / fill : fits(layout))};
}

std::vector<std::string> given_up(const Safety& before, const Safety& after) {
  std::vector<std::string> phrases;
  add_given_up(phrases, "the data", before.data, after.data);
  add_given_up(phrases, "service", before.service, after.service);
  return phrases;
}

bool exposes_data(const Safety& before, const Safety& after) {
  return std::ranges::any_of(std::array{&Tolerance::nodes, &Tolerance::hosts, &Tolerance::zones},
                             [&](auto count) { return before.data.*count > 0 && after.data.*count == 0; });
}

std::uint64_t fragment_bytes(const wire::BlockStatus& blocks) {
  std::uint64_t bytes = 0;
  for (const auto& row : blocks.fragments()) bytes += row.bytes();
  return bytes;
}

std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout) {
  auto bytes = codable_bytes(blocks, layout.data);
  for (const auto& row : blocks.fragments()) bytes += row.layout() == layout.number() ? 0 : row.bytes();
  return bytes;
}

}  // namespace chordfs
