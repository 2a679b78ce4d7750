#include "proto/overview/block_health.h"

#include <algorithm>
#include <limits>
#include <tuple>

#include "proto/base/bytes.h"
#include "proto/client/whole_ring.h"
#include "proto/cluster/safety.h"
#include "proto/rpc/endpoint.h"
#include "proto/state/defects.h"

namespace chordfs {

bool BlockHealth::Row::operator<(const Row& other) const {
  return std::tie(holders, complete, sources, is_reachable, has_sole_voter, ineligible) <
         std::tie(other.holders, other.complete, other.sources, other.is_reachable, other.has_sole_voter,
                  other.ineligible);
}

BlockHealth::BlockHealth(const PlacementTable& table,
                         const std::map<std::string, const wire::BlockStatus::Survey*>& said,
                         const std::string& sole_voter)
    : layout_(table.layout) {
  std::vector<Buckets> lacking(table.nodes.size()), moving(table.nodes.size());
  std::vector<std::string> names;
  std::vector<bool> is_current;
  for (const auto& node : table.nodes) {
    const auto index = static_cast<NodeIndex>(answers_.size());
    indices_[names.emplace_back(hex(node.peer().node()))] = index;
    const auto found = said.find(node.peer().node());
    answers_.push_back(found != said.end());
    const auto* row = found == said.end() ? nullptr : found->second;
    is_current.push_back(row != nullptr && row->epoch() == table.epoch);
    if (!is_current.back()) lacking[index].set();
    if (row == nullptr) continue;
    lacking[index] |= buckets_in(row->lacking());
    moving[index] = buckets_in(row->moving());
    has_lost_blocks_ = has_lost_blocks_ || row->has_lost_blocks();
    // A node that only the surveyor has missed can still supply the block.
    if (row->has_unreachable_blocks() && is_current.back() &&
        std::ranges::any_of(row->silent(), [&](const auto& silent) { return !said.contains(silent); }))
      has_unreachable_blocks_ = true;
    for (const auto& owed : row->owed())
      if (const auto holder = table.index_of(owed.node()); holder != PlacementTable::kNobody)
        lacking[holder] |= buckets_in(owed.buckets());
  }
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
    const auto& listed = table.rows.at(bucket);
    Row row{.holders = listed.holders().size()};
    bool is_being_filled = false;
    for (const auto holder : listed.holders()) {
      const bool lacks = lacking[holder][bucket] && !(planted(Defect::status_ignores_blocks) && answers_[holder]);
      if (lacks)
        incomplete_.insert(names[holder]);
      else
        row.complete.push_back(holder);
      if (!lacks && table.nodes[holder].is_ineligible()) row.ineligible.push_back(holder);
      row.has_sole_voter = row.has_sole_voter || names[holder] == sole_voter;
      is_being_filled = is_being_filled || (!lacks && moving[holder][bucket]);
    }
    // A holder of fragments may have been a holder of replicas before.
    for (const auto former : listed.listed().subspan(row.holders))
      if (is_being_filled && !table.is_out(former))
        (planted(Defect::moving_counted_twice) ? row.complete : row.sources).push_back(former);
    row.is_reachable = std::cmp_greater_equal(
        std::ranges::count_if(listed.listed(), [this](NodeIndex node) { return answers_[node]; }),
        layout_.read_quorum());
    // The new holder of a single replica answers, but has nothing that it could not fetch.
    if (!layout_.is_coded() && row.holders == 1 && row.complete.empty() && !listed.formers().empty())
      row.is_reachable = std::ranges::any_of(listed.formers(), [this](NodeIndex node) { return answers_[node]; });
    is_moving_ = is_moving_ || !listed.formers().empty();
    std::ranges::sort(row.complete);
    rows_.insert(std::move(row));

    for (const auto node : listed.listed())
      if (lacking[node][bucket] && (listed.is_any_holder(node) ? layout_.is_coded() : is_current[node]))
        incomplete_.insert(names[node]);
    if (!layout_.is_coded()) continue;
    Stripe stripe;
    std::ranges::copy_if(listed.slots(), std::back_inserter(stripe.nodes),
                         [&](NodeIndex node) { return !lacking[node][bucket]; });
    stripe.margin = static_cast<int>(stripe.nodes.size()) - layout_.data;
    std::ranges::sort(stripe.nodes);
    stripes_.insert(std::move(stripe));
  }
  for (const auto& [node, row] : said)
    if (row != nullptr && row->epoch() == table.epoch && !planted(Defect::status_ignores_old_code))
      add_margins(table, *row, is_current);
}

/// Returns true if a node has not reached several others that work. It counts as lacking the bucket, and the others
/// know more about it.
static bool is_cut_off(const PlacementTable& table, Bucket bucket, const wire::BlockStatus::Survey& said,
                       const std::vector<bool>& is_current) {
  const auto& row = table.rows.at(bucket);
  std::size_t silent = 0;
  for (const auto node : row.listed()) {
    if (std::ranges::count(said.silent(), table.nodes[node].peer().node()) == 0) continue;
    if (!is_current[node]) return false;
    ++silent;
  }
  return silent >= std::max<std::size_t>(row.min_copies(), 2) && buckets_in(said.lacking())[bucket];
}

void BlockHealth::add_margins(const PlacementTable& table, const wire::BlockStatus::Survey& said,
                              const std::vector<bool>& is_current) {
  for (int margin = 0; margin < said.margins_size(); ++margin) {
    const auto buckets = buckets_in(said.margins(margin));
    for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
      if (!buckets[bucket]) continue;
      if (is_cut_off(table, bucket, said, is_current)) continue;
      Stripe stripe{margin};
      for (const auto node : table.rows.at(bucket).listed()) {
        if (std::ranges::count(said.silent(), table.nodes[node].peer().node()) > 0) continue;
        if (is_current[node])
          stripe.nodes.push_back(node);
        else
          --stripe.margin;
      }
      std::ranges::sort(stripe.nodes);
      stripes_.insert(std::move(stripe));
    }
  }
}

int BlockHealth::Stripe::margin_without(const std::vector<bool>& gone) const {
  return margin - static_cast<int>(std::ranges::count_if(nodes, [&](NodeIndex node) { return gone[node]; }));
}

int BlockHealth::coded_margin(const std::vector<bool>& gone) const {
  int least = std::numeric_limits<int>::max();
  for (const auto& stripe : stripes_) least = std::min(least, stripe.margin_without(gone));
  return least;
}

int BlockHealth::margin_without(const std::set<std::string>& nodes) const {
  const auto gone = among(nodes);
  int least = coded_margin(gone);
  for (const auto& row : rows_) least = std::min(least, replicas_without(row, gone) - 1);
  return least;
}

std::vector<bool> BlockHealth::among(const std::set<std::string>& nodes) const {
  std::vector<bool> found(answers_.size());
  for (const auto& node : nodes)
    if (const auto index = indices_.find(node); index != indices_.end()) found[index->second] = true;
  return found;
}

/// A holder that is being filled counts as a replica only together with the former holders.
int BlockHealth::replicas_without(const Row& row, const std::vector<bool>& gone) const {
  const auto is_gone = [&](NodeIndex node) { return gone[node] || !answers_[node]; };
  return static_cast<int>(std::ssize(row.complete) - std::ranges::count_if(row.complete, is_gone) -
                          std::ranges::count_if(row.sources, is_gone));
}

int BlockHealth::spare_holders(const Row& row, const std::vector<bool>& gone) const {
  const auto quorum = write_quorum(row.holders, row.has_sole_voter ? SoleVoter::included : SoleVoter::absent);
  const auto useless =
      std::ranges::count_if(row.ineligible, [&](NodeIndex node) { return !gone[node] && answers_[node]; });
  return replicas_without(row, gone) - static_cast<int>(useless) - static_cast<int>(quorum);
}

int BlockHealth::tolerance_without(const std::set<std::string>& nodes) const {
  const auto gone = among(nodes);
  int least = coded_margin(gone);
  for (const auto& row : rows_) least = std::min(least, spare_holders(row, gone));
  return least;
}

bool BlockHealth::needs(const std::set<std::string>& nodes) const {
  const auto gone = among(nodes), none = among({});
  const auto becomes_unreadable = [&](const Stripe& stripe) { return stripe.margin_without(gone) < 0; };
  return std::ranges::any_of(stripes_, becomes_unreadable) || std::ranges::any_of(rows_, [&](const Row& row) {
           const auto left = replicas_without(row, gone);
           // Where a holder is incomplete, any node may have the only replica of a block.
           return spare_holders(row, gone) < 0 &&
                  (left < replicas_without(row, none) || row.complete.size() < row.holders);
         });
}

bool BlockHealth::has_all(std::size_t wanted) const {
  const auto none = among({});
  return !has_lost_blocks_ && incomplete_.empty() && std::ranges::all_of(rows_, [&](const Row& row) {
    return replicas_without(row, none) >= static_cast<int>(std::max(wanted, row.holders));
  });
}

bool BlockHealth::is_unreachable() const {
  return has_unreachable_blocks_ || !std::ranges::all_of(rows_, &Row::is_reachable);
}

Transfers transfers_of(const std::vector<wire::Status>& statuses) {
  constexpr double kSecondsMax = 1e8;
  Transfers transfers;
  double slowest = 0;
  const auto layout = layout_in(statuses);
  for (const auto& status : statuses) {
    const auto& blocks = status.blocks();
    transfers.repair_bytes += blocks.repair_bytes();
    transfers.move_bytes += blocks.move_bytes();
    transfers.convert_bytes += blocks.convert_bytes();
    transfers.unconverted_bytes += unconverted_bytes(blocks, layout);
    transfers.bytes_per_second += blocks.bytes_per_second();
    transfers.lost_blocks += blocks.lost();
    for (const auto& disk : blocks.disks()) transfers.damaged_shards += disk.damaged();
    transfers.is_paused = transfers.is_paused || blocks.paused();
    if (!blocks.stalled().empty()) transfers.stalls.push_back({endpoint_of(status.peer()).text(), blocks.stalled()});
    const auto left = static_cast<double>(blocks.repair_bytes() +
                                          (blocks.paused() ? 0 : blocks.move_bytes() + blocks.convert_bytes()));
    if (left > 0)
      slowest =
          std::max(slowest, blocks.bytes_per_second() == 0 ? kSecondsMax
                                                           : left / static_cast<double>(blocks.bytes_per_second()));
  }
  if (const auto latest = std::ranges::max_element(statuses, {}, &wire::Status::settings); latest != statuses.end()) {
    transfers.needs_verify = latest->needs_verify();
    transfers.lost_blocks = std::max(transfers.lost_blocks, latest->verified_lost_blocks());
  }
  if (slowest > 0 && slowest < kSecondsMax)
    transfers.time_left = std::chrono::duration_cast<Duration>(std::chrono::duration<double>(slowest));
  return transfers;
}

}  // namespace chordfs
