#include "tools/sim/scenarios/placement_judge.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "daemon/store/blocks/reed_solomon.h"
#include "tools/sim/rings/stored_blocks.h"

namespace chordfs {

namespace {
/// A node that is forced to leave does not wait for a holder that is out and that no other node can replace.
std::size_t replicas_possible(const RingWorld& ring, const PlacementTable& table, const std::string& block) {
  const auto holders = table.row_of(block).holders();
  const auto leaves = [&](NodeIndex node) {
    const auto index = ring.index_of(table.nodes[node].peer());
    return table.is_leaving(node) && index && ring.is_forced_to_leave(*index);
  };
  if (std::ranges::none_of(table.row_of(block).listed().subspan(holders.size()), leaves)) return kReplicasMax;
  const auto present = std::ranges::count_if(holders, [&](NodeIndex node) { return !table.is_out(node); });
  return std::max(static_cast<std::size_t>(present), write_quorum(holders.size()));
}

/// Returns how many of the nodes that `counts` accepts must be lost to lose the block.
template <class Counts>
std::size_t strength_of(BlockShards block, Counts counts) {
  for (auto& stored : block.shards) stored.is_sound = counts(stored.node);
  const auto margin = block.margin();
  return margin < 0 ? 0 : static_cast<std::size_t>(margin) + 1;
}

std::string describe(const BlockShards& block) {
  std::set<std::string> shards;
  for (const auto& stored : block.shards)
    shards.insert(fmt::format("{:04x} on {}", stored.shard.number(), stored.node));
  return fmt::format("[{}]", fmt::join(shards, ", "));
}

std::string describe(const PlacementTable& table, const std::string& block) {
  const auto& row = table.row_of(block);
  std::vector<std::string> nodes;
  for (const auto node : row.listed())
    nodes.push_back(fmt::format("{} {} {}", row.is_any_holder(node) ? "holder" : "former",
                                table.nodes[node].peer().port(), wire::Roster::State_Name(table.nodes[node].state())));
  return fmt::format("arc {} lists {}", table.id, fmt::join(nodes, ", "));
}
}  // namespace

std::vector<std::string> PlacementJudge::live() const {
  std::vector<std::string> blocks;
  blocks.reserve(live_.size());
  for (const auto& [block, live] : live_) blocks.push_back(block);
  return blocks;
}

PlacementJudge::Stored PlacementJudge::stored() const {
  Stored all;
  for (RingWorld::Index node = 0; node < ring_.node_count(); ++node)
    for (const auto& name : stored_blocks(ring_.disk(node)))
      if (!ring_.gone(node) && ring_.disk(node).has_file(name.file()))
        all[name.id].shards.push_back({static_cast<NodeIndex>(node), name.shard});
  return all;
}

std::vector<RingWorld::Index> PlacementJudge::nodes_with(const std::string& block) const {
  auto all = stored();
  std::vector<RingWorld::Index> nodes;
  for (const auto& one : all[block].shards) nodes.push_back(one.node);
  return nodes;
}

void PlacementJudge::disk_destroyed(RingWorld::Index node) {
  had_broken_disk_.insert(node);
  has_lost_disk_ = true;
  for (auto& [block, live] : live_) live.floor = std::max<std::size_t>(live.floor, 2) - 1;
}

std::pair<RingWorld::Index, BlockName> PlacementJudge::damage(const std::string& block, Rng& rng) {
  const auto shards = stored()[block].shards;
  const auto& victim = shards[rng.below(shards.size())];
  const BlockName name{name_of(block).table, block, victim.shard};
  auto& disk = ring_.disk(victim.node);
  disk.flip_file(name.file(), rng.below(disk.file(name.file()).size()));
  damaged_.insert(block);
  return {victim.node, name};
}

void PlacementJudge::expect_layout(Layout layout) {
  if (layout.is_coded()) weakest_layout_ = std::min(weakest_layout_, layout.parity + std::size_t{1});
}

void PlacementJudge::has_settled(Layout layout) {
  look();
  damaged_.clear();
  has_lost_disk_ = false;
  weakest_layout_ = kReplicasMax;
  expect_layout(layout);
}

void PlacementJudge::look() {
  check_entries(looks_++ % ring_.node_count());
  std::map<TableId, std::pair<TablePtr, std::vector<std::optional<RingWorld::Index>>>> tables;
  auto all = stored();
  const auto serving = ring_.serving_nodes();
  for (auto& [block, live] : live_) {
    auto& floor = live.floor;
    const auto& shards = all[block];
    const auto id = name_of(block).table;
    auto& [table, indices] = tables[id];
    if (!table) table = ring_.table(id);
    if (table && indices.empty())
      for (const auto& node : table->nodes) indices.push_back(ring_.index_of(node.peer()));
    std::size_t possible = damaged_.contains(block) ? 1 : kReplicasMax;
    for (const auto node : serving) {
      const auto& known = ring_.node(node)->block_service()->tables().known(id);
      if (known) possible = std::min(possible, replicas_possible(ring_, *known, block));
    }
    if (shards.has_fragments()) possible = std::min(possible, weakest_layout_);
    // A conversion may end on the word of a disk that was destroyed just afterwards.
    if (has_lost_disk_ && shards.has_fragments())
      possible = std::min<std::size_t>(possible, ring_.options().replicas) - 1;
    floor = std::min(floor, possible);
    if (strength_of(shards, [](NodeIndex) { return true; }) < floor)
      ring_.violation(fmt::format("P2: block {} was as safe as {} replicas, and now has {}; {}", hex(block), floor,
                                  describe(shards), table ? describe(*table, block) : "there is no table"));
    if (!table) continue;
    const auto& row = table->row_of(block);
    const auto listed = strength_of(shards, [&](NodeIndex node) {
      return std::ranges::any_of(row.listed(), [&](NodeIndex one) { return indices[one] == node; });
    });
    // While nodes are down, the newest table that a running one knows may be old.
    if (listed == 0 && ring_.serving_nodes().size() == ring_.members().size() && is_newest(*table))
      ring_.violation(
          fmt::format("P1: block {} has {}, and the table lists too few of these nodes", hex(block), describe(shards)));
    floor = std::max(floor, std::min({listed, row.holders().size(), possible}));
  }
}

bool PlacementJudge::is_newest(const PlacementTable& table) const {
  return std::ranges::all_of(ring_.serving_nodes(), [&](auto node) {
    const auto& known = ring_.node(node)->block_service()->tables().known(table.id);
    return known && known->version == table.version;
  });
}

void PlacementJudge::check_fragment(RingWorld::Index node, const BlockName& name) {
  const auto header = BlockHeader::decode(name, ring_.disk(node).file(name.file()).view());
  if (!header) return;
  auto& live = live_.at(name.id);
  auto& crcs = live.fragment_crcs[name.shard.layout];
  if (crcs.empty()) {
    const auto fragments =
        encode_block(name.shard.layout, BlockPart::whole(live.contents, crc32c(live.contents.view())));
    for (const auto& fragment : *fragments) crcs.push_back(fragment.checksum());
  }
  if (header->crc != crcs[name.shard.slot] || header->block_length != live.contents.size())
    ring_.violation(fmt::format("P5: {} on node {} is not the encoding of its block", name.file(), node));
}

void PlacementJudge::check_entries(RingWorld::Index node) {
  for (const auto& name : stored_blocks(ring_.disk(node)))
    if (name.shard.is_fragment() && is_live(name.id)) check_fragment(node, name);
  if (had_broken_disk_.contains(node)) return;
  block_index::scan(*ring_.disk(node).durable(), {}, {}, [&](const BlockName& name, BlockEntry entry) {
    if (entry.damaged || ring_.disk(node).has_file(name.file())) return true;
    ring_.violation(fmt::format("P4: node {} has an entry of block {}, and no file", node, hex(name.id)));
    return false;
  });
}

std::string PlacementJudge::unsettled(Layout layout) const {
  auto all = stored();
  for (const auto& [block, live] : live_) {
    const auto table = ring_.table(name_of(block).table);
    if (!table || table->layout != layout) return "P8: a table does not have the layout " + layout.text();
    BlockShards wanted;
    for (const auto& place : table->places(bucket_of(block), table->layout_for(live.contents.size())))
      if (const auto node = ring_.index_of(table->nodes[place.node].peer()))
        wanted.shards.push_back({static_cast<NodeIndex>(*node), place.shard});
    if (describe(all[block]) != describe(wanted))
      return fmt::format("P8: block {} has {}, and should have {}", hex(block), describe(all[block]), describe(wanted));
  }
  for (const auto& [block, found] : all)
    for (const auto& one : found.shards)
      if (one.shard.is_fragment() && one.shard.layout != layout)
        return fmt::format("P8: an earlier code is left of block {}: {}", hex(block), describe(found));
  for (const auto node : ring_.serving_nodes()) {
    Tallies recount;
    block_index::scan(*ring_.disk(node).visible(), {}, {}, [&](const BlockName& name, BlockEntry entry) {
      recount[{name.table, bucket_of(name.id), entry.disk, entry.damaged, name.shard}].add(
          Tally::of(name, entry.length));
      return true;
    });
    if (recount != ring_.node(node)->blocks()->tallies())
      return fmt::format("P4: the tallies of node {} differ from a recount", node);
  }
  return {};
}

void PlacementJudge::check_claims(const Health& health) {
  auto all = stored();
  for (const auto& [block, live] : live_) {
    const auto name = name_of(block);
    const auto arc = health.arcs[name.table.arc()].only(name.table.storage_class());
    const auto claim = arc.classes.empty() ? arc.blocks : arc.classes.front().blocks;
    const auto table = ring_.table(name.table);
    if (!claim || !table) continue;
    const auto quorum =
        all[block].has_fragments() ? 1 : static_cast<int>(write_quorum(table->row_of(block).holders().size()));
    // The claim must hold now, and after the loss of any one more node.
    for (RingWorld::Index lost = 0; lost <= ring_.node_count(); ++lost) {
      std::set<std::string> without;
      if (lost < ring_.node_count() && ring_.serving(lost)) without.insert(hex(ring_.node(lost)->self().node()));
      const auto claimed = std::max(claim->tolerance_without(without) + quorum, claim->margin_without(without) + 1);
      const auto left = strength_of(
          all[block], [&](auto node) { return ring_.host(node).alive() && (node != lost || without.empty()); });
      if (std::cmp_less(left, claimed))
        ring_.violation(fmt::format("P10: status counts {} replicas without node {}, and block {} has {}", claimed,
                                    lost, hex(block), describe(all[block])));
    }
  }
}

}  // namespace chordfs
