#include "daemon/node/blocks/findings.h"

#include <algorithm>
#include <set>

#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
/// Returns true if every acknowledged block of the bucket is on a node that has answered.
bool has_seen_all(const PlacementTable& table, const BucketRow& row, const BucketComparison& comparison) {
  const auto is_silent = [&](NodeIndex node) { return !comparison.has_answered(node); };
  const auto address_of = [&](NodeIndex node) { return endpoint_of(table.nodes[node].peer()); };
  // The former identities of a holder ran one after the other, so no block was acknowledged by two of them.
  std::set<NodeIndex> machines;
  for (const auto node : row.listed()) {
    if (!is_silent(node)) continue;
    auto machine = node;
    for (const auto holder : row.all_holders())
      if (table.is_out(node) && !is_silent(holder) && address_of(holder) == address_of(node)) machine = holder;
    machines.insert(machine);
  }
  const auto silent = machines.size();
  if (silent < row.min_copies()) return true;
  // In a ring of two the voter has every block, and the node that the arc has replaced was the other one.
  return row.holders().size() == 2 && silent == 1 &&
         std::ranges::any_of(row.formers(), [&](NodeIndex node) { return is_silent(node) && table.is_out(node); });
}
}  // namespace

std::uint64_t& Findings::bytes_left(Need need) {
  if (is_repair(need)) return repair_bytes;
  return need == Need::convert ? convert_bytes : move_bytes;
}

void Findings::add(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison,
                   const BlockShards& block) {
  ++listed;
  const bool is_coded = block.has_fragments() && !relies_on_replicas(table, block);
  const auto margin = block.margin();
  const bool is_gone = margin < 0 && comparison.is_lost(block);
  // A lost block needs no node, so it must not keep any from stopping.
  if (is_coded && !is_gone && !block.lacking(table, block.wanted_layout(table)).empty()) {
    add_margin(block.bucket, margin);
    // Without a code, only the nodes that have the block hear of the end of its conversion.
    is_outdated = is_outdated || !table.layout.is_coded();
  }
  is_at_risk = is_at_risk || (is_coded && is_gone);
  if (margin < 0) {
    // A node that has lost its shard counts the block, because the others may have no reason to survey.
    if (is_gone && std::ranges::min(block.shards, {}, &StoredShard::is_sound).node == self) ++lost;
    if (!is_gone && table.rows.at(block.bucket).is_any_holder(self)) lacking.set(block.bucket);
    differing_.set(block.bucket);
  }
  for (const auto& transfer : transfers_for(table, comparison, block)) {
    // Complete replicas need no former holder, even though they are still to be converted.
    if (is_coded || transfer.kind != ShardTransfer::Kind::convert) differing_.set(block.bucket);
    lacks_fragments = lacks_fragments || (is_coded && is_repair(transfer.need));
    if (transfer.by == self) {
      add_own(block.bucket, transfer);
    } else if (transfer.is_due && (block.is_held_by(self) || table.layout.is_coded())) {
      // Under a code the node that has acknowledged a block need not have a shard of it.
      behind.insert(transfer.by);
      if (is_repair(transfer.need)) owed[table.nodes[transfer.by].peer().node()].set(block.bucket);
    }
  }
}

void Findings::add_margin(Bucket bucket, int margin) {
  const auto index = static_cast<std::size_t>(std::max(margin, 0));
  margins.resize(std::max(margins.size(), index + 1));
  margins[index].set(bucket);
  is_at_risk = is_at_risk || index == 0;
}

void Findings::add_own(Bucket bucket, const ShardTransfer& transfer) {
  if (is_repair(transfer.need))
    lacking.set(bucket);
  else if (transfer.kind == ShardTransfer::Kind::copy && !transfer.shard.is_fragment())
    moving.set(bucket);
  if (!transfer.is_due) return;
  bytes_left(transfer.need) += transfer.bytes;
  wanted(transfer.need).set(bucket);
}

void Findings::finish(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison,
                      const Buckets& stored) {
  for (const auto node : comparison.silent()) silent.push_back(table.nodes[node].peer().node());
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    const auto& row = table.rows.at(bucket);
    if (!row.is_listed(self)) continue;
    bool is_settled = has_seen_all(table, row, comparison);
    if (!is_settled && row.is_any_holder(self)) lacking.set(bucket);
    const auto absent =
        std::ranges::count_if(row.slots(), [&](NodeIndex node) { return !comparison.has_answered(node); });
    if (absent > 0 && stored[bucket]) {
      lacks_fragments = true;
      is_at_risk = is_at_risk || absent >= table.layout.parity;
    }
    for (const auto holder : row.all_holders()) {
      if (comparison.has_answered(holder)) continue;
      is_settled = false;
      // This node may have acknowledged blocks without that holder before a restart, and no other node knows.
      if (stored[bucket] || table.layout.is_coded()) owed[table.nodes[holder].peer().node()].set(bucket);
    }
    settled[bucket] = is_settled && !differing_[bucket];
  }
}

}  // namespace chordfs
