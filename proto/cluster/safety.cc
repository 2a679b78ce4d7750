#include "proto/cluster/safety.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "proto/base/text/printable.h"
#include "proto/base/text/words.h"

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

std::uint64_t codable_bytes(const wire::ClassUsage& usage, int data_fragments) {
  return data_fragments < usage.codable_bytes_size() ? usage.codable_bytes(data_fragments) : 0;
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

std::vector<ClusterMap> classes_with_data(const ClusterMap& map) {
  std::vector<ClusterMap> maps;
  for (ClassNumber number = 0; number < count_classes(map.classes); ++number)
    if (map.has_data(number)) maps.push_back(map.for_class(number));
  return maps;
}

Safety worst_safety(const std::vector<ClusterMap>& classes) {
  constexpr int kAny = std::numeric_limits<int>::max();
  Safety safety{{kAny, kAny, kAny}, {kAny, kAny, kAny}};
  for (const auto& map : classes) {
    const auto members = map.members();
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
  }
  return safety;
}

bool class_may_wait_for(const ClusterMap& map, const std::set<std::string>& nodes) {
  const auto spare = spare_without(map, nodes);
  const auto is_as_bad_alone = [&](const std::string& node) { return spare_without(map, {node}) <= spare; };
  if (spare > 0 || std::ranges::any_of(nodes, is_as_bad_alone)) return true;
  const auto members = map.members();
  const auto domains = members.domains(1);
  std::set<std::size_t> zones;
  for (const auto node : indices_of(members, nodes)) zones.insert(domains.zone_of(node));
  return zones.size() <= 1 && safety_of(map).service.zones > 0;
}

StoredBytes::Codable stored_of_class(const ClusterMap& map, const std::vector<wire::Status>& statuses,
                                     ClassNumber number) {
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

  StoredBytes::Codable stored{};
  for (const auto& status : statuses) {
    const auto usage = usage_in(status.blocks(), number);
    double coded = 0;
    auto replicated = usage.bytes();
    for (const auto& row : usage.fragments()) {
      replicated -= std::min(replicated, row.bytes());
      if (const auto code = Layout::from_number(row.layout()); code && code->is_coded())
        coded += static_cast<double>(row.bytes()) * code->data / shards(code->width());
    }
    for (int k = 0; std::cmp_less(k, stored.size()); ++k)
      stored.at(static_cast<std::size_t>(k)) +=
          scale * (coded + static_cast<double>(k == 0 ? replicated : codable_bytes(usage, k)) / shards(map.replicas));
  }
  return stored;
}

double coded_part(Layout layout, const StoredBytes::Codable& stored) {
  return layout.is_coded() ? std::min(stored[0], stored.at(layout.data)) : 0;
}

/// Returns the bytes of all shards that the blocks of a class would have.
double shard_bytes(const ClusterMap& members, const StoredBytes::Codable& stored) {
  const auto coded = coded_part(members.layout, stored);
  const auto copies = static_cast<double>(std::clamp<std::size_t>(members.nodes.size(), 1, members.replicas));
  return ((stored[0] - coded) * copies) +
         (coded * static_cast<double>(members.layout.width()) / static_cast<double>(members.layout.read_quorum()));
}

/// Returns which part of the disks of a class is not needed by classes that have no other disks.
double part_left_by_others(const ClusterMap& map, const StoredBytes& stored, ClassNumber number) {
  double taken = 0, weight = 0;
  for (ClassNumber other = 0; other < count_classes(map.classes); ++other)
    if (other != number && covers_disks(map.classes, number, other))
      taken += shard_bytes(map.for_class(other).members(), stored.of_class.at(other));
  if (taken == 0) return 1;
  for (const auto members = map.for_class(number).members(); const auto& node : members.nodes)
    weight += static_cast<double>(node.weight);
  return taken < weight ? 1 - (taken / weight) : 0;
}

struct Shortfall {
  Errc code = Errc::ok;
  std::string what = {}, advice = {};
};

Shortfall shortfall_of(const Outlook& before, const Outlook& after) {
  const auto layout = after.layout;
  const bool loses_nodes = after.nodes < before.nodes;
  const auto* const node = after.tag.empty() ? "a node" : "a node with such a disk";
  // --force cannot help here, because no node could take the shards.
  if (loses_nodes && (!after.has_enough_nodes() || (after.nodes == 0 && !after.tag.empty())))
    return {Errc::invalid,
            fmt::format("{} and only {} would remain",
                        layout.is_coded()
                            ? fmt::format("the erasure code {} needs {} nodes,", layout.text(), layout.width())
                            : "its blocks need a node,",
                        after.nodes),
            fmt::format("add one first, or change the {}",
                        after.class_name.empty() ? "code with chordfs coding" : "class with chordfs class change")};
  if (loses_nodes && after.nodes < after.replicas)
    return {Errc::not_permitted,
            fmt::format("{} would remain, too few for {} replicas", count_text(after.nodes, "node"), after.replicas),
            "add one first, or use --force"};
  if (layout.is_coded() && after.shards_per_host > std::max<std::size_t>(layout.parity, before.shards_per_host))
    return {Errc::not_permitted,
            fmt::format("one host would have {} fragments of a block, more than the erasure code {} can lose",
                        after.shards_per_host, layout.text()),
            "add a host first, or use --force"};
  if (layout.is_coded() && exposes_data(before.safety, after.safety))
    return {Errc::not_permitted, fmt::format("{}", fmt::join(given_up(before.safety, after.safety), ", and ")),
            fmt::format("add {} there first, or use --force", node)};
  if (!after.has_enough_space() && (loses_nodes || after.usable_bytes < before.usable_bytes))
    return {Errc::not_permitted,
            fmt::format("the other {} have space for {} MiB of files, but the {} holds {} MiB of files",
                        loses_nodes ? "nodes" : "disks", after.usable_bytes >> 20U,
                        after.class_name.empty() ? "ring" : "class", after.file_bytes >> 20U),
            "add a node or a disk first, or use --force"};
  return {};
}

}  // namespace

Safety safety_of(const ClusterMap& map) {
  return worst_safety(classes_with_data(map));
}

Safety safety_of(const ClusterMap& map, ClassNumber number) {
  return worst_safety({map.for_class(number), ClusterMap{.nodes = map.nodes, .replicas = map.replicas}});
}

int spare_without(const ClusterMap& map, const std::set<std::string>& nodes) {
  auto least = std::numeric_limits<int>::max();
  for (const auto& one : classes_with_data(map)) {
    const auto members = one.members();
    const auto away = indices_of(members, nodes);
    for (const auto& kind : redundancies_of(members))
      least = std::min(least, kind.spare_for_data - static_cast<int>(kind.domains.shards_on(away)));
  }
  return least;
}

bool may_wait_for(ClusterMap map, const std::set<std::string>& nodes) {
  for (auto& node : map.nodes)
    if (node.state == ClusterNode::State::leaving) node.state = ClusterNode::State::in;
  return std::ranges::all_of(classes_with_data(map), [&](const auto& one) { return class_may_wait_for(one, nodes); });
}

StoredBytes StoredBytes::of(const ClusterMap& map, const std::vector<wire::Status>& statuses) {
  StoredBytes stored;
  for (ClassNumber number = 0; number < count_classes(map.classes); ++number)
    stored.of_class.at(number) = stored_of_class(map.for_class(number), statuses, number);
  return stored;
}

Outlook Outlook::of(const ClusterMap& map, const StoredBytes& stored, ClassNumber number) {
  const auto members = map.for_class(number).members();
  const auto layout = members.layout;
  const auto& own = stored.of_class.at(number);
  const auto all = own[0], coded = coded_part(layout, own), part = part_left_by_others(map, stored, number);
  const auto fits = [&](Layout one) {
    return std::max(part * static_cast<double>(members.what_fits(one, &ClusterNode::weight)), 1.0);
  };
  const auto fill = (all - coded) / fits({}) + coded / fits(layout);
  const auto hosts = shards_by_domain(members.domains(layout.is_coded() ? layout.width() : members.replicas),
                                      members.nodes.size(), &FailureDomains::host_of);
  return {.layout = layout,
          .replicas = members.replicas,
          .nodes = members.count_answering(),
          .safety = safety_of(map, number),
          .shards_per_host = hosts.empty() ? 0 : static_cast<std::size_t>(hosts.front()),
          .file_bytes = static_cast<std::uint64_t>(all),
          .stored_bytes = static_cast<std::uint64_t>(shard_bytes(members, own)),
          .usable_bytes = static_cast<std::uint64_t>(fill > 0 ? all / fill : fits(layout)),
          .class_name = number == kDefaultClass ? "" : chordfs::class_name(map.classes, number),
          .tag = printable(class_tag(map.classes, number))};
}

Result<void> check_shrinking(const ClusterMap& before, const ClusterMap& after, const StoredBytes& stored,
                             std::string_view advice) {
  Result<void> worst;
  for (ClassNumber number = 0; number < count_classes(after.classes); ++number) {
    const auto outlook = Outlook::of(after, stored, number);
    const auto lack = shortfall_of(Outlook::of(before, stored, number), outlook);
    if (lack.code == Errc::ok || worst.code() == lack.code || worst.code() == Errc::invalid) continue;
    const auto subject = fmt::format("class {} on {} disks: ", outlook.class_name,
                                     outlook.tag.empty() ? kAllDisks : std::string_view(outlook.tag));
    worst = Error{lack.code, fmt::format("{}{}: {}", number == kDefaultClass ? "" : subject, lack.what,
                                         advice.empty() ? lack.advice : advice)};
  }
  return worst;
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

std::uint64_t unconverted_bytes(const wire::ClassUsage& usage, Layout layout) {
  auto bytes = codable_bytes(usage, layout.data);
  for (const auto& row : usage.fragments()) bytes += row.layout() == layout.number() ? 0 : row.bytes();
  return bytes;
}

std::uint64_t unconverted_bytes(const wire::BlockStatus& blocks, Layout layout) {
  const ClusterMap map{.layout = layout, .classes = blocks.classes()};
  std::uint64_t bytes = 0;
  for (ClassNumber number = 0; number < count_classes(map.classes); ++number)
    bytes += unconverted_bytes(usage_in(blocks, number), map.for_class(number).layout);
  return bytes;
}

}  // namespace chordfs
