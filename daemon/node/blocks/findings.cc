#include "daemon/node/blocks/findings.h"

#include <algorithm>

#include "proto/state/defects.h"

namespace chordfs {

namespace {
/// Returns true if every acknowledged block of the bucket is on a node that has answered.
bool has_seen_all(const PlacementTable& table, const BucketRow& row, const BucketComparison& comparison) {
  const auto is_silent = [&](NodeIndex node) { return !comparison.has_answered(node); };
  const auto silent = static_cast<std::size_t>(std::ranges::count_if(row.listed(), is_silent));
  if (silent < row.min_copies()) return true;
  // In a ring of two the voter has every block, and the node that the arc has replaced was the other one.
  return row.holders().size() == 2 && silent == 1 &&
         std::ranges::any_of(row.formers(), [&](NodeIndex node) { return is_silent(node) && table.is_out(node); });
}
}  // namespace

Need need_of(const PlacementTable& table, const BlockReplicas& block) {
  if (block.held.size() < table.rows.at(block.bucket).holders().size())
    return block.held.size() == 1 ? Need::urgent : Need::repair;
  const auto leaves = [&](NodeIndex node) { return table.nodes[node].state() == wire::Roster::LEAVING; };
  return std::ranges::any_of(block.held, leaves) ? Need::drain : Need::move;
}

bool is_lost(const PlacementTable& table, const BucketComparison& comparison, const BlockReplicas& block) {
  return block.held.empty() && std::ranges::all_of(table.rows.at(block.bucket).listed(), [&](NodeIndex node) {
           return comparison.has_answered(node) || table.is_out(node);
         });
}

bool may_release(const PlacementTable& table, const BlockReplicas& block, bool is_leaving) {
  const auto holders = table.rows.at(block.bucket).holders();
  const auto has_it = [&](NodeIndex node) { return block.is_held_by(node); };
  if (planted(Defect::deleted_before_all_confirm)) return std::ranges::any_of(holders, has_it);
  // A holder stays out only if no other node can replace it. Waiting for it would keep a node from leaving for ever.
  return static_cast<std::size_t>(std::ranges::count_if(holders, has_it)) >= write_quorum(holders.size()) &&
         std::ranges::all_of(holders,
                             [&](NodeIndex node) { return has_it(node) || (is_leaving && table.is_out(node)); });
}

void Findings::add(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison,
                   const BlockReplicas& block) {
  ++listed;
  const auto& row = table.rows.at(block.bucket);
  if (block.held.empty()) {
    const bool is_gone = is_lost(table, comparison, block);
    if (is_gone && block.missing.front() == self) ++lost;
    if (!is_gone && row.is_holder(self)) lacking.set(block.bucket);
    differing_.set(block.bucket);
    return;
  }
  const auto need = need_of(table, block);
  const bool is_degraded = need == Need::urgent || need == Need::repair;
  for (const auto holder : row.holders()) {
    if (block.is_held_by(holder) || !comparison.has_answered(holder)) continue;
    differing_.set(block.bucket);
    if (holder == self) {
      (is_degraded ? lacking : moving).set(block.bucket);
      (is_degraded ? repair_bytes : move_bytes) += block.length;
      wanted(need).set(block.bucket);
    } else if (block.is_held_by(self)) {
      behind.insert(holder);
      if (is_degraded) owed[table.nodes[holder].peer().node()].set(block.bucket);
    }
  }
}

void Findings::finish(const PlacementTable& table, NodeIndex self, const BucketComparison& comparison,
                      const Buckets& stored) {
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    const auto& row = table.rows.at(bucket);
    if (!row.is_listed(self)) continue;
    bool is_settled = has_seen_all(table, row, comparison);
    if (!is_settled && row.is_holder(self)) lacking.set(bucket);
    for (const auto holder : row.holders()) {
      if (comparison.has_answered(holder)) continue;
      is_settled = false;
      // This node may have acknowledged blocks without that holder before a restart, and no other node knows.
      if (stored[bucket]) owed[table.nodes[holder].peer().node()].set(bucket);
    }
    settled[bucket] = is_settled && !differing_[bucket];
  }
}

}  // namespace chordfs
