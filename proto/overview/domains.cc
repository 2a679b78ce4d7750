#include "proto/overview/domains.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "proto/base/text/printable.h"

namespace chordfs {
namespace {

DomainVerdict verdict_on(const Health& health, const std::vector<Domain>& domains, std::string_view kind,
                         const std::string& which) {
  const auto& worst = *std::ranges::max_element(domains, {}, &Domain::arcs_needing);
  auto text = worst.may_be_lost ? fmt::format("you can lose any one {} now", kind) : "blocks are lost already";
  if (worst.arcs_needing > 0)
    text = fmt::format("losing {} {} would leave {} without {}", kind, printable(worst.name),
                       arcs_text(worst.arcs_needing), quorum_text(health));
  return {.domains = domains.size(),
          .any_may_be_lost = worst.may_be_lost,
          .text = fmt::format("{} {}{}{}: {}", domains.size(), kind, domains.size() == 1 ? "" : "s", which, text)};
}

}  // namespace

std::vector<Domain> domains_of(const Health& health, DomainKind kind) {
  std::map<std::string, std::set<std::string>> nodes;
  for (const auto& node : health.nodes)
    if (const auto& name = kind == DomainKind::host ? node.host : node.zone; !name.empty())
      nodes[name].insert(node.node);

  const bool is_intact = health.transfers.lost_blocks == 0;
  std::vector<Domain> domains;
  for (const auto& [name, members] : nodes) {
    const auto needing =
        std::ranges::count_if(health.arcs, [&](const ArcHealth& arc) { return arc.tolerance_without(members) < 0; });
    domains.push_back({.name = name,
                       .nodes = members,
                       .arcs_needing = static_cast<std::size_t>(needing),
                       .data_survives = is_intact && std::ranges::all_of(health.arcs,
                                                                         [&](const ArcHealth& arc) {
                                                                           return arc.margin_without(members) >= 0;
                                                                         }),
                       .may_be_lost = is_intact && needing == 0});
  }
  return domains;
}

std::vector<DomainVerdict> verdicts_on_domains(const Health& health) {
  std::vector<DomainVerdict> verdicts;
  const auto hosts = domains_of(health, DomainKind::host);
  const bool all_tell =
      std::ranges::none_of(health.nodes, [](const auto& node) { return node.answers && node.host.empty(); });
  const bool are_shared = std::ranges::any_of(hosts, [](const Domain& host) { return host.nodes.size() > 1; });
  if (all_tell && hosts.size() == 1 && hosts[0].nodes.size() == health.nodes.size() && are_shared)
    verdicts.push_back({.domains = 1,
                        .text = fmt::format("all nodes are on one machine, {}: losing it loses everything",
                                            printable(hosts[0].name))});
  else if (all_tell && are_shared && hosts.size() > 1)
    verdicts.push_back(verdict_on(health, hosts, "host", ""));

  if (const auto zones = domains_of(health, DomainKind::zone); !zones.empty()) {
    std::vector<std::string> names;
    names.reserve(zones.size());
    for (const auto& zone : zones) names.push_back(printable(zone.name));
    verdicts.push_back(verdict_on(health, zones, "zone", fmt::format(" ({})", fmt::join(names, ", "))));
  }
  return verdicts;
}

}  // namespace chordfs
