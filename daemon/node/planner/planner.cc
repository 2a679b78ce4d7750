#include "daemon/node/planner/planner.h"

#include <algorithm>
#include <map>
#include <numeric>

#include "daemon/node/planner/assignment.h"
#include "proto/state/defects.h"

namespace chordfs {

namespace {

/// This is a BucketRow that can be changed.
struct RowDraft {
  explicit RowDraft(const BucketRow& row)
      : holders(row.holders().begin(), row.holders().end()),
        formers(row.formers().begin(), row.formers().end()),
        hints(row.hints().begin(), row.hints().end()),
        slots(row.slots().begin(), row.slots().end()),
        min_copies(row.min_copies()) {}
  BucketRow row() const { return {holders, formers, hints, min_copies, slots}; }

  std::vector<NodeIndex> holders, formers, hints, slots;
  std::size_t min_copies;
};

/// Removes the nodes that no row names.
PlacementTable compacted(PlacementTable table) {
  std::vector<NodeIndex> renumbered(table.nodes.size(), PlacementTable::kNobody);
  for (const auto& row : table.rows)
    for (const auto part : {row.listed(), row.hints()})
      for (const auto node : part) renumbered[node] = node;
  for (const auto& hint : table.slot_hints) renumbered[hint.node] = hint.node;
  const auto all = std::exchange(table.nodes, {});
  for (auto& index : renumbered) {
    if (index == PlacementTable::kNobody) continue;
    table.nodes.add(all[index]);
    index = static_cast<NodeIndex>(table.nodes.size() - 1);
  }
  if (table.nodes.size() == all.size()) return table;
  for (auto& hint : table.slot_hints) hint.node = renumbered[hint.node];
  for (auto& row : table.rows) {
    RowDraft draft(row);
    for (auto* part : {&draft.holders, &draft.formers, &draft.hints, &draft.slots})
      for (auto& node : *part) node = renumbered[node];
    row = draft.row();
  }
  return table;
}

class Planner {
 public:
  Planner(PlacementTable table, const wire::Roster& roster, ArcNumber arcs)
      : table_(std::move(table)),
        roster_(roster),
        arcs_(arcs),
        candidates_(roster, roster.replicas(), table_.id.arc(), arcs) {
    std::map<std::string, NodeIndex> indices;
    for (const auto& node : table_.nodes) indices.emplace(node.peer().node(), indices.size());
    for (const auto& node : roster.nodes()) {
      const auto index = indices.try_emplace(node.peer().node(), indices.size()).first->second;
      table_.nodes.put(index, node.peer(), node.state(), node.is_ineligible());
    }
    candidate_of_.resize(table_.nodes.size(), kNoCandidate);
    for (std::size_t candidate = 0; candidate < candidates_.size(); ++candidate) {
      index_of_.push_back(indices.at(candidates_.identity(candidate)));
      candidate_of_[index_of_.back()] = candidate;
    }
    heir_of_.resize(table_.nodes.size());
    std::iota(heir_of_.begin(), heir_of_.end(), 0);
    for (const auto& node : roster.nodes()) {
      const auto heir = indices.at(node.peer().node());
      if (const auto lost = indices.find(node.replaces());
          lost != indices.end() && table_.is_out(lost->second) && candidate_of_[heir] != kNoCandidate)
        heir_of_[lost->second] = heir;
    }
  }

  PlacementTable plan() && {
    // Quotas mean little while the weight of a node is unknown.
    auto moves = roster_.paused() ? Moves::returns : Moves::balance;
    for (std::size_t node = 0; node < table_.nodes.size(); ++node)
      if (is_unweighed(static_cast<NodeIndex>(node))) moves = Moves::limits;

    const auto slots = plan_slots(moves);
    Assignment::Rows rows;
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket) rows.at(bucket) = to_assign(table_.rows.at(bucket));
    const Assignment assignment(candidates_, std::move(rows), seed(), moves);
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
      table_.rows.at(bucket) = with_holders(table_.rows.at(bucket), assignment.holders(bucket), slots.at(bucket));
    table_.roster = roster_.number();
    return compacted(std::move(table_));
  }

 private:
  static constexpr std::size_t kNoCandidate = ~std::size_t{0};
  static constexpr std::uint64_t kSeedsPerArc = std::uint64_t{1} << 32;

  using Slots = std::vector<NodeIndex>;
  using Moves = Assignment::Moves;

  std::uint64_t seed() const { return mix_bits(roster_.number()) + table_.id.number() * kSeedsPerArc; }
  bool is(NodeIndex node, wire::Roster::State state) const { return table_.nodes[node].state() == state; }
  bool may_return(NodeIndex node) const { return is(node, wire::Roster::OUT) && heir_of_[node] == node; }

  /// Such a node has not reported to the roster yet. It keeps its slots, and gets no more.
  bool is_unweighed(NodeIndex node) const {
    return is(node, wire::Roster::IN) && candidate_of_[node] == kNoCandidate && !is_ineligible(node);
  }
  bool is_ineligible(NodeIndex node) const { return is(node, wire::Roster::IN) && table_.nodes[node].is_ineligible(); }

  Slots inherited(std::span<const NodeIndex> holders) const {
    Slots nodes(holders.begin(), holders.end());
    for (auto& node : nodes)
      if (std::ranges::count(nodes, heir_of_[node]) == 0) node = heir_of_[node];
    return nodes;
  }

  Assignment::Row to_assign(std::span<const NodeIndex> holders, std::size_t slots) const {
    Assignment::Row assigned{.slots = slots};
    for (const auto node : holders) {
      if (candidate_of_[node] != kNoCandidate) assigned.holders.push_back(candidate_of_[node]);
      if (is_unweighed(node) && assigned.slots > 0) --assigned.slots;
    }
    return assigned;
  }

  Assignment::Row to_assign(const BucketRow& row) const {
    auto assigned = to_assign(inherited(row.holders()), roster_.replicas());
    for (const auto part : {row.formers(), row.hints()})
      for (const auto node : part)
        if (const auto candidate = candidate_of_[heir_of_[node]]; candidate != kNoCandidate)
          assigned.earlier.push_back(candidate);
    return assigned;
  }

  /// Sets the table's layout and slot hints, and returns the holders of each bucket's fragments.
  std::array<Slots, kBuckets> plan_slots(Moves moves) {
    std::array<Slots, kBuckets> slots;
    const auto wanted = Layout::from_number(roster_.layout()).value_or(table_.layout);
    if (wanted != table_.layout && wanted.width() <= candidates_.size()) {
      table_.layout = wanted;
      table_.slot_hints.clear();
    } else {
      for (Bucket bucket = 0; bucket < kBuckets; ++bucket) slots.at(bucket) = inherited(table_.rows.at(bucket).slots());
    }
    if (!table_.layout.is_coded()) return slots;
    for (const auto& hint : table_.slot_hints) {
      auto& row = slots.at(hint.bucket);
      const auto node = heir_of_[hint.node];
      if (moves >= Moves::returns && candidate_of_[node] != kNoCandidate && std::ranges::count(row, node) == 0)
        row[hint.slot] = node;
    }
    std::erase_if(table_.slot_hints, [this](const SlotHint& hint) { return !may_return(hint.node); });

    const auto width = table_.layout.width();
    const EligibleNodes candidates(roster_, width, table_.id.arc(), arcs_);
    Assignment::Rows rows;
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket) rows.at(bucket) = to_assign(slots.at(bucket), width);
    const Assignment assignment(candidates, std::move(rows), seed(), moves);
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
      fill_slots(bucket, slots.at(bucket), assignment.holders(bucket));
    return slots;
  }

  /// A node that stays keeps its slot, and a slot without a successor keeps its node.
  void fill_slots(Bucket bucket, Slots& slots, const Assignment::Nodes& assigned) {
    Slots added;
    for (const auto candidate : assigned)
      if (std::ranges::count(slots, index_of_[candidate]) == 0) added.push_back(index_of_[candidate]);
    if (slots.empty()) {
      // Reads go to the data fragments, so every node gets its share of those.
      std::ranges::rotate(added, added.begin() + bucket % std::ssize(added));
      slots = std::move(added);
      return;
    }
    for (const auto state : {wire::Roster::FORGOTTEN, wire::Roster::OUT, wire::Roster::LEAVING, wire::Roster::IN})
      for (std::size_t slot = 0; slot < slots.size() && !added.empty(); ++slot) {
        const auto node = slots[slot];
        if (!is(node, state) || is_unweighed(node) || std::ranges::count(assigned, candidate_of_[node]) > 0) continue;
        if (state == wire::Roster::OUT) table_.slot_hints.push_back({bucket, static_cast<std::uint8_t>(slot), node});
        slots[slot] = added.back();
        added.pop_back();
      }
  }

  BucketRow with_holders(const BucketRow& before, const Assignment::Nodes& assigned, const Slots& slots) const {
    std::vector<NodeIndex> holders, formers, hints;
    holders.reserve(roster_.replicas());
    for (const auto candidate : assigned) holders.push_back(index_of_[candidate]);
    // Silence and failed disks replace a holder if there is a candidate, and never make a bucket's quorum smaller.
    for (const auto node : before.holders())
      if (is_unweighed(node) ||
          ((is(node, wire::Roster::OUT) || is_ineligible(node)) && holders.size() < roster_.replicas()))
        holders.push_back(node);
    if (holders.empty() || holders.size() > kReplicasMax || std::ranges::is_permutation(holders, before.holders()))
      holders.assign(before.holders().begin(), before.holders().end());

    const BucketRow planned(holders, {}, {}, 1, slots);
    auto min_copies = before.min_copies();
    for (const auto node : before.listed()) {
      if (planned.is_any_holder(node)) continue;
      if (!is(node, wire::Roster::FORGOTTEN))
        formers.push_back(node);
      else if (min_copies > 1)
        --min_copies;
    }
    // Each block is on `min_copies` listed nodes. If fewer will do from now on, as many nodes that are out need no
    // listing. Afterwards nothing would show that the others have all blocks, and the row could never settle.
    const auto is_out = [this](NodeIndex node) { return table_.is_out(node); };
    if (const auto out = static_cast<std::size_t>(std::ranges::count_if(formers, is_out));
        min_copies >= planned.min_copies_of_new_blocks() + out) {
      std::ranges::copy_if(formers, std::back_inserter(hints), [this](NodeIndex node) { return may_return(node); });
      std::erase_if(formers, is_out);
    }
    for (const auto node : before.hints())
      if (may_return(node)) hints.push_back(node);
    return {holders, formers, hints, std::min(min_copies, planned.min_copies_of_new_blocks()), slots};
  }

  PlacementTable table_;
  const wire::Roster& roster_;
  const ArcNumber arcs_;
  const EligibleNodes candidates_;
  std::vector<std::size_t> candidate_of_;
  std::vector<NodeIndex> index_of_;
  std::vector<NodeIndex> heir_of_;  ///< This node has the blocks of each: itself, unless another has adopted its disks.
};

}  // namespace

PlacementTable first_table(TableId id, const std::vector<wire::Peer>& voters) {
  PlacementTable table{.id = id};
  for (const auto& voter : voters) table.nodes.add(voter);
  std::vector<NodeIndex> all(voters.size());
  std::iota(all.begin(), all.end(), 0);
  table.rows.fill(BucketRow(all, {}, {}, write_quorum(all.size())));
  return table;
}

PlacementTable empty_table(TableId id, const std::vector<wire::Peer>& voters, wire::Roster roster, ArcNumber arcs) {
  roster.set_paused(false);
  auto table = plan(first_table(id, voters), roster, arcs);
  for (auto& row : table.rows) row = BucketRow(row.holders(), {}, {}, row.min_copies_of_new_blocks(), row.slots());
  return compacted(std::move(table));
}

PlacementTable plan(const PlacementTable& table, const wire::Roster& roster, ArcNumber arcs) {
  return Planner(table, roster, arcs).plan();
}

bool awaits_settling(const PlacementTable& table, const BucketRow& row) {
  return row.min_copies() < row.min_copies_of_new_blocks() ||
         std::ranges::any_of(row.formers(), [&](NodeIndex node) { return table.is_out(node); });
}

PlacementTable with_report(PlacementTable table, const wire::PlacementReport& report) {
  if (report.from().node().size() != Uuid::kBytes) return table;
  if (report.epoch() != table.epoch && !planted(Defect::late_release_accepted)) return table;
  auto from = table.index_of(report.from().node());
  if (from == PlacementTable::kNobody) {
    from = static_cast<NodeIndex>(table.nodes.size());
    table.nodes.add(report.from());
  }
  const auto released = buckets_in(report.released()), settled = buckets_in(report.settled()),
             strays = buckets_in(report.strays());
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    if (!released[bucket] && !settled[bucket] && !strays[bucket]) continue;
    auto& row = table.rows.at(bucket);
    RowDraft draft(row);
    if (released[bucket]) std::erase(draft.formers, from);
    if (settled[bucket]) {
      const auto is_out = [&](NodeIndex node) { return table.is_out(node); };
      std::ranges::copy_if(draft.formers, std::back_inserter(draft.hints), is_out);
      std::erase_if(draft.formers, is_out);
      draft.min_copies = row.min_copies_of_new_blocks();
    }
    if (strays[bucket] && !row.is_listed(from)) {
      std::erase(draft.hints, from);
      draft.formers.push_back(from);
    }
    row = draft.row();
  }
  return compacted(std::move(table));
}

bool needs_new_epoch(const PlacementTable& before, const PlacementTable& after) {
  std::vector<NodeIndex> index_before;
  for (const auto& node : after.nodes) {
    const auto index = index_before.emplace_back(before.index_of(node.peer().node()));
    if (node.state() == wire::Roster::OUT && (index == PlacementTable::kNobody || !before.is_out(index))) return true;
  }
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket)
    for (const auto part : {&BucketRow::holders, &BucketRow::slots})
      if (!std::ranges::equal((before.rows.at(bucket).*part)(), (after.rows.at(bucket).*part)(), {}, {},
                              [&](NodeIndex node) { return index_before[node]; }))
        return true;
  return before.layout != after.layout;
}

}  // namespace chordfs
