#include "tools/sim/swarm/reports.h"

#include <fmt/format.h>

#include <algorithm>

#include "proto/overview/nodes.h"
#include "tools/sim/swarm/config.h"

namespace chordfs::swarm {

namespace {

std::vector<RingWorld::Index> nodes_in_zone(RingWorld& ring, std::size_t zone) {
  auto nodes = ring.serving_nodes();
  std::erase_if(nodes, [&](RingWorld::Index node) { return node % ring.options().zones != zone; });
  return nodes;
}

void check_promises(RingWorld& ring, BlockOracle& blocks, const Tolerance& data) {
  if (const auto margin = blocks.least_margin({}); margin < data.nodes)
    ring.violation(
        fmt::format("W14: the data is said to survive {} nodes, and a block survives {}", data.nodes, margin));
  for (std::size_t zone = 0; data.zones > 0 && zone < ring.options().zones; ++zone)
    if (blocks.least_margin(nodes_in_zone(ring, zone)) < 0)
      ring.violation(fmt::format("W14: the data is said to survive a zone, and a block needs zone {}", zone));
}

}  // namespace

Result<void> check_reports(RingWorld& ring, BlockOracle& blocks, const RingLook& look) {
  const auto& health = look.health;
  const auto now = health.safety(), planned = safety_of(health.map);
  check_promises(ring, blocks, now.data);
  const auto view = view_of(look, ring.map());
  const auto serving = ring.serving_nodes().size();
  if (view.nodes.size() != serving || health.count(NodeHealth::State::up) != serving ||
      health.map.members().nodes.size() != serving ||
      view.down.size() != health.nodes.size() - serving + health.lost.size())
    return {Errc::busy, fmt::format("{} nodes serve; ring lists {} and {} down, status {} and {} lost, the map {}",
                                    serving, view.nodes.size(), view.down.size(), health.nodes.size(),
                                    health.lost.size(), health.map.members().nodes.size())};
  for (const auto& [actual, promised] : {std::pair(now.data, planned.data), {now.service, planned.service}})
    if (actual.nodes < promised.nodes || actual.zones < std::min(promised.zones, 1))
      return {Errc::busy, fmt::format("status says {} nodes and {} zones may be lost, and coding says {} and {}",
                                      actual.nodes, actual.zones, promised.nodes, promised.zones)};
  return {};
}

std::vector<RingWorld::Index> choose_losses(RingWorld& ring, Rng& rng, const Safety& safety) {
  if (ring.options().zones > 0 && safety.service.zones > 0) return nodes_in_zone(ring, rng.below(ring.options().zones));
  auto nodes = ring.serving_nodes();
  while (std::ssize(nodes) > safety.service.nodes)
    nodes.erase(nodes.begin() + static_cast<std::ptrdiff_t>(rng.below(nodes.size())));
  return nodes;
}

}  // namespace chordfs::swarm
