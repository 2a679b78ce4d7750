#include "tools/sim/scenarios/placement_judge.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "tools/sim/rings/stored_blocks.h"

namespace chordfs {

namespace {
/// A node that leaves does not wait for a holder that is out and that no other node can replace.
std::size_t replicas_possible(const PlacementTable& table, const std::string& block) {
  const auto holders = table.row_of(block).holders();
  const auto leaves = [&](NodeIndex node) { return table.nodes[node].state() == wire::Roster::LEAVING; };
  if (std::ranges::none_of(table.row_of(block).formers(), leaves)) return kReplicasMax;
  const auto present = std::ranges::count_if(holders, [&](NodeIndex node) { return !table.is_out(node); });
  return std::max(static_cast<std::size_t>(present), write_quorum(holders.size()));
}

std::string describe(const PlacementTable& table, const std::string& block) {
  const auto& row = table.row_of(block);
  std::vector<std::string> nodes;
  for (const auto node : row.listed())
    nodes.push_back(fmt::format("{} {} {}", row.is_holder(node) ? "holder" : "former", table.nodes[node].peer().port(),
                                wire::Roster::State_Name(table.nodes[node].state())));
  return fmt::format("arc {} lists {}", table.arc, fmt::join(nodes, ", "));
}
}  // namespace

std::vector<std::string> PlacementJudge::live() const {
  std::vector<std::string> blocks;
  blocks.reserve(live_.size());
  for (const auto& [block, floor] : live_) blocks.push_back(block);
  return blocks;
}

std::vector<RingWorld::Index> PlacementJudge::nodes_with(const std::string& block) const {
  const auto name = name_of(block);
  const auto file = name.file();
  std::vector<RingWorld::Index> nodes;
  for (RingWorld::Index node = 0; node < ring_.node_count(); ++node)
    if (!ring_.gone(node) && ring_.disk(node).has_file(file) && stores(ring_.disk(node), name)) nodes.push_back(node);
  return nodes;
}

void PlacementJudge::disk_destroyed(RingWorld::Index node) {
  had_broken_disk_.insert(node);
  for (auto& [block, floor] : live_) floor = std::max<std::size_t>(floor, 2) - 1;
}

void PlacementJudge::look() {
  check_entries(looks_++ % ring_.node_count());
  std::map<ArcNumber, std::pair<TablePtr, std::vector<std::optional<RingWorld::Index>>>> tables;
  for (auto& [block, floor] : live_) {
    const auto nodes = nodes_with(block);

    const auto arc = name_of(block).arc;
    auto& [table, indices] = tables[arc];
    if (!table) table = ring_.table(arc);
    if (table && indices.empty())
      for (const auto& node : table->nodes) indices.push_back(ring_.index_of(node.peer()));
    std::size_t possible = kReplicasMax;
    for (const auto node : ring_.serving_nodes())
      if (const auto& known = ring_.node(node)->block_service()->tables().known(arc))
        possible = std::min(possible, replicas_possible(*known, block));
    floor = std::min(floor, possible);
    if (nodes.size() < floor)
      ring_.violation(fmt::format("P2: block {} had {} replicas, and is now on nodes {}; {}", hex(block), floor, nodes,
                                  table ? describe(*table, block) : "there is no table"));
    if (!table) continue;
    const auto& row = table->row_of(block);
    const auto listed = static_cast<std::size_t>(std::ranges::count_if(
        row.listed(), [&](NodeIndex one) { return std::ranges::count(nodes, indices[one]) > 0; }));
    // While nodes are down, the newest table that a running one knows may be old.
    if (listed == 0 && ring_.serving_nodes().size() == ring_.members().size() && is_newest(*table))
      ring_.violation(fmt::format("P1: block {} is on nodes {}, and the table lists none of them", hex(block), nodes));
    floor = std::max(floor, std::min({listed, row.holders().size(), possible}));
  }
}

bool PlacementJudge::is_newest(const PlacementTable& table) const {
  return std::ranges::all_of(ring_.serving_nodes(), [&](auto node) {
    const auto& known = ring_.node(node)->block_service()->tables().known(table.arc);
    return known && known->version == table.version;
  });
}

void PlacementJudge::check_entries(RingWorld::Index node) {
  if (had_broken_disk_.contains(node)) return;
  block_index::scan(*ring_.disk(node).durable(), {}, {}, [&](const BlockName& name, BlockEntry entry) {
    if (entry.damaged || ring_.disk(node).has_file(name.file())) return true;
    ring_.violation(fmt::format("P4: node {} has an entry of block {}, and no file", node, hex(name.id)));
    return false;
  });
}

std::string PlacementJudge::unsettled() const {
  for (const auto& [block, floor] : live_) {
    auto holders = ring_.holders(name_of(block));
    std::ranges::sort(holders);
    if (const auto nodes = nodes_with(block); nodes != holders)
      return fmt::format("P8: block {} is on nodes {}, and its holders are {}", hex(block), nodes, holders);
  }
  for (const auto node : ring_.serving_nodes()) {
    Tallies recount;
    block_index::scan(*ring_.disk(node).visible(), {}, {}, [&](const BlockName& name, BlockEntry entry) {
      recount[{name.arc, bucket_of(name.id), entry.disk, entry.damaged}].add(
          {1, entry.length, sum_of_block(name.id, entry.length)});
      return true;
    });
    if (recount != ring_.node(node)->blocks()->tallies())
      return fmt::format("P4: the tallies of node {} differ from a recount", node);
  }
  return {};
}

void PlacementJudge::check_claims(const Health& health) {
  for (const auto& [block, floor] : live_) {
    const auto name = name_of(block);
    const auto& claim = health.arcs[name.arc].blocks;
    const auto table = ring_.table(name.arc);
    if (!claim || !table) continue;
    const auto quorum = static_cast<int>(write_quorum(table->row_of(block).holders().size()));
    const auto nodes = nodes_with(block);
    // The claim must hold now, and after the loss of any one more node.
    for (RingWorld::Index lost = 0; lost <= ring_.node_count(); ++lost) {
      std::set<std::string> without;
      if (lost < ring_.node_count() && ring_.serving(lost)) without.insert(hex(ring_.node(lost)->self().node()));
      const auto claimed = claim->tolerance_without(without) + quorum;
      const auto left = std::ranges::count_if(
          nodes, [&](auto node) { return ring_.host(node).alive() && (node != lost || without.empty()); });
      if (left < claimed)
        ring_.violation(fmt::format("P10: status counts {} replicas without node {}, and block {} has {}", claimed,
                                    lost, hex(block), left));
    }
  }
}

}  // namespace chordfs
