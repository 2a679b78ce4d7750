#include "daemon/node/blocks/transfer_rules.h"

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {

Need need_in(const PlacementTable& table, const BlockShards& block, Layout layout) {
  if (!block.has_full_margin(table, layout)) return block.margin(layout) <= 0 ? Need::urgent : Need::repair;
  const auto leaves = [&](const StoredShard& stored) {
    return table.is_leaving(stored.node) || table.nodes[stored.node].is_ineligible();
  };
  return std::ranges::any_of(block.shards, leaves) ? Need::drain : Need::move;
}

void add_fetches(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                 Layout layout, std::vector<ShardTransfer>& transfers) {
  for (const auto& place : block.lacking(table, layout)) {
    const bool exists = !block.nodes_with(place.shard).empty();
    if (!comparison.has_answered(place.node) || (!exists && block.margin(layout) < 0)) continue;
    const auto need = need_in(table, block, layout);
    transfers.push_back({.kind = exists ? ShardTransfer::Kind::copy : ShardTransfer::Kind::rebuild,
                         .by = place.node,
                         .shard = place.shard,
                         .need = need,
                         .bytes = place.shard.length(block.length()),
                         .is_due = need != Need::move || layout == block.wanted_layout(table)});
  }
}

/// One node converts a block, so it is read once and becomes complete at once. A nearly full ring depends on that.
void add_conversion(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                    Layout from, std::vector<ShardTransfer>& transfers) {
  const auto to = block.wanted_layout(table);
  const auto lacking = block.lacking(table, to);
  if (lacking.empty()) return;
  std::vector<NodeIndex> sources;
  for (const auto& stored : block.shards)
    if (stored.is_sound && stored.shard.layout == from) sources.push_back(stored.node);
  // An earlier code has no holders, so its blocks are repaired and drained by their conversion.
  auto need = need_in(table, block, block.present_layout(table));
  if (need == Need::move || (relies_on_replicas(table, block) && !from.is_coded())) need = Need::convert;
  const auto answers = [&](ShardPlace place) { return comparison.has_answered(place.node); };
  transfers.push_back(
      {.kind = ShardTransfer::Kind::convert,
       .by = sources[hash_of_block(block.id) % sources.size()],
       .shard = {to},
       .need = need,
       .bytes = block.length(),
       .is_due = can_wait(need) ? std::ranges::all_of(lacking, answers) : std::ranges::any_of(lacking, answers)});
}

bool is_complete(const PlacementTable& table, const BlockShards& block, Layout layout, bool is_leaving) {
  const auto lacking = block.lacking(table, layout);
  if (layout.is_coded()) return lacking.size() <= (planted(Defect::converted_before_all_confirm) ? layout.parity : 0);
  const auto holders = table.rows.at(block.bucket).holders().size();
  if (planted(Defect::deleted_before_all_confirm)) return lacking.size() < holders;
  // A holder stays out only if no other node can replace it. A forced leave must not wait for it for ever.
  return holders - lacking.size() >= write_quorum(holders) &&
         std::ranges::all_of(lacking, [&](ShardPlace place) { return is_leaving && table.is_out(place.node); });
}

}  // namespace

bool relies_on_replicas(const PlacementTable& table, const BlockShards& block) {
  const auto wanted = block.wanted_layout(table);
  return block.margin(Layout()) >= 0 &&
         (wanted.is_coded() ? !block.has_full_margin(table, wanted) : !block.other_layout(wanted));
}

std::vector<ShardTransfer> transfers_for(const PlacementTable& table, const BucketComparison& comparison,
                                         const BlockShards& block) {
  std::vector<ShardTransfer> transfers;
  if (relies_on_replicas(table, block)) add_fetches(table, comparison, block, Layout(), transfers);
  const auto wanted = block.wanted_layout(table);
  if (const auto other = block.other_layout(wanted))
    add_conversion(table, comparison, block, *other, transfers);
  else if (wanted.is_coded())
    add_fetches(table, comparison, block, wanted, transfers);
  return transfers;
}

bool may_release(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                 const StoredShard& stored) {
  const auto wanted = block.wanted_layout(table);
  const auto layout = stored.shard.layout;
  if (table.wants(block.bucket, {stored.node, stored.shard}))
    return layout != wanted && is_complete(table, block, wanted, false);
  // A node that has just returned gets its buckets back with the next table.
  if (table.nodes[stored.node].state() == wire::Roster::OUT) return false;
  const bool is_leaving = table.is_leaving(stored.node);
  if (is_complete(table, block, wanted, is_leaving) ||
      (!layout.is_coded() && is_complete(table, block, layout, is_leaving)))
    return true;
  // A lost block never becomes complete, so a node that leaves only passes on what it has of it.
  if (!is_leaving || !comparison.is_lost(block)) return false;
  return !stored.is_sound || (layout == wanted && block.has(table.places(block.bucket, layout)[stored.shard.slot]));
}

bool lacks_successor(const PlacementTable& table, const BlockShards& block, std::size_t replicas) {
  const auto wanted = block.wanted_layout(table);
  if (block.margin() < 0 || (wanted.is_coded() && block.lacking(table, wanted).empty())) return false;
  return table.rows.at(block.bucket).holders().size() < replicas || !block.lacking(table, Layout()).empty();
}

bool may_discard(const PlacementTable& table, const BucketComparison& comparison, const BlockShards& block,
                 const StoredShard& stored) {
  // A shard in the wrong place is from an earlier epoch, under which no put can be acknowledged any more.
  if (table.wants(block.bucket, {stored.node, stored.shard})) return false;
  return !stored.is_sound ||
         (comparison.have_all_answered(block.bucket) && std::ranges::all_of(block.shards, &StoredShard::is_sound));
}

}  // namespace chordfs
