#include "proto/wire/placement_table.h"

#include <algorithm>
#include <set>

#include "proto/id/id.h"
#include "proto/wire/limits.h"

namespace chordfs {
namespace {

constexpr std::size_t kRowHead = 4;

/// Reads one row from the front of `rest`, and removes it there.
std::optional<BucketRow> take_row(std::span<const std::uint32_t>& rest, std::size_t nodes) {
  if (rest.size() < kRowHead) return std::nullopt;
  const std::size_t min_copies = rest[0], holders = rest[1], formers = rest[2], count = holders + formers + rest[3];
  if (min_copies == 0 || min_copies > kReplicasMax || holders == 0 || holders > kReplicasMax) return std::nullopt;
  if (count > nodes || rest.size() < kRowHead + count) return std::nullopt;
  boost::container::small_vector<NodeIndex, 8> named;
  for (const auto index : rest.subspan(kRowHead, count)) {
    if (index >= nodes || std::ranges::count(named, index) > 0) return std::nullopt;
    named.push_back(static_cast<NodeIndex>(index));
  }
  rest = rest.subspan(kRowHead + count);
  const std::span<const NodeIndex> all(named.data(), named.size());
  return BucketRow(all.first(holders), all.subspan(holders, formers), all.subspan(holders + formers), min_copies);
}

}  // namespace

BucketRow::BucketRow(std::span<const NodeIndex> holders, std::span<const NodeIndex> formers,
                     std::span<const NodeIndex> hints, std::size_t min_copies)
    : holders_(static_cast<std::uint16_t>(holders.size())),
      formers_(static_cast<std::uint16_t>(formers.size())),
      min_copies_(static_cast<std::uint16_t>(min_copies)) {
  for (const auto part : {holders, formers, hints}) nodes_.insert(nodes_.end(), part.begin(), part.end());
}

bool BucketRow::is_holder(NodeIndex node) const {
  return std::ranges::count(holders(), node) > 0;
}

bool BucketRow::is_listed(NodeIndex node) const {
  return std::ranges::count(listed(), node) > 0;
}

Result<PlacementTable> PlacementTable::parse(const wire::Placement& from) {
  const auto malformed = [] { return Error{Errc::bad_message, "a malformed placement table"}; };
  if (from.nodes_size() >= kNobody || from.epoch() == 0 || from.epoch() > from.version()) return malformed();
  PlacementTable table{.arc = from.arc(), .version = from.version(), .epoch = from.epoch(), .roster = from.roster()};
  std::set<std::string_view> identities;
  for (const auto& node : from.nodes()) {
    if (node.peer().node().size() != Uuid::kBytes || !identities.insert(node.peer().node()).second) return malformed();
    table.nodes.push_back(node);
  }
  std::span<const std::uint32_t> rest(from.rows().data(), static_cast<std::size_t>(from.rows_size()));
  for (auto& row : table.rows) {
    auto taken = take_row(rest, table.nodes.size());
    if (!taken) return malformed();
    row = *std::move(taken);
  }
  if (!rest.empty()) return malformed();
  return table;
}

wire::Placement PlacementTable::to_wire() const {
  wire::Placement to;
  to.set_arc(arc);
  to.set_version(version);
  to.set_epoch(epoch);
  to.set_roster(roster);
  to.mutable_nodes()->Add(nodes.begin(), nodes.end());
  for (const auto& row : rows) {
    for (const auto count : {row.min_copies(), row.holders().size(), row.formers().size(), row.hints().size()})
      to.add_rows(static_cast<std::uint32_t>(count));
    for (const auto part : {row.listed(), row.hints()})
      for (const auto node : part) to.add_rows(node);
  }
  return to;
}

NodeIndex PlacementTable::index_of(std::string_view identity) const {
  const auto found = std::ranges::find_if(nodes, [&](const auto& node) { return node.peer().node() == identity; });
  return found == nodes.end() ? kNobody : static_cast<NodeIndex>(found - nodes.begin());
}

Buckets PlacementTable::held_by(NodeIndex node) const {
  Buckets buckets;
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) buckets[bucket] = rows.at(bucket).is_holder(node);
  return buckets;
}

Buckets PlacementTable::listing(NodeIndex node) const {
  Buckets buckets;
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) buckets[bucket] = rows.at(bucket).is_listed(node);
  return buckets;
}

const wire::Roster::Node* find_in_roster(const wire::Roster& roster, std::string_view identity) {
  const auto found =
      std::ranges::find_if(roster.nodes(), [&](const auto& node) { return node.peer().node() == identity; });
  return found == roster.nodes().end() ? nullptr : &*found;
}

}  // namespace chordfs
