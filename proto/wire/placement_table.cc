#include "proto/wire/placement_table.h"

#include <google/protobuf/io/coded_stream.h>

#include <algorithm>
#include <set>

#include "proto/id/id.h"
#include "proto/wire/limits.h"

namespace chordfs {
namespace {

constexpr std::size_t kRowHead = 4;
constexpr int kSlotHintNumbers = 3;

using RowNodes = boost::container::small_vector<NodeIndex, kFragmentsMax>;

/// Returns nothing if one is malformed.
std::vector<std::uint32_t> varints_in(const std::string& packed) {
  google::protobuf::io::CodedInputStream in(reinterpret_cast<const std::uint8_t*>(packed.data()),
                                            static_cast<int>(packed.size()));
  std::vector<std::uint32_t> numbers;
  numbers.reserve(packed.size());
  while (!in.ExpectAtEnd())
    if (!in.ReadVarint32(&numbers.emplace_back())) return {};
  return numbers;
}

std::string packed_rows(std::span<const BucketRow> rows) {
  constexpr std::size_t kNodeIndexBytesMax = 3;
  std::size_t numbers = 0;
  for (const auto& row : rows) numbers += kRowHead + row.listed().size() + row.hints().size() + row.slots().size();
  std::vector<std::uint8_t> packed(numbers * kNodeIndexBytesMax);
  auto* end = packed.data();
  const auto add = [&end](std::size_t number) {
    end = google::protobuf::io::CodedOutputStream::WriteVarint32ToArray(static_cast<NodeIndex>(number), end);
  };
  for (const auto& row : rows) {
    for (const auto count : {row.min_copies(), row.holders().size(), row.formers().size(), row.hints().size()})
      add(count);
    for (const auto part : {row.holders(), row.formers(), row.hints(), row.slots()}) std::ranges::for_each(part, add);
  }
  return {packed.data(), end};
}

/// Reads `count` different nodes from the front of `rest`, and removes them there.
std::optional<RowNodes> take_nodes(std::span<const std::uint32_t>& rest, std::size_t count, std::size_t nodes) {
  if (count > nodes || rest.size() < count) return std::nullopt;
  RowNodes named;
  for (const auto index : rest.first(count)) {
    if (index >= nodes || std::ranges::count(named, index) > 0) return std::nullopt;
    named.push_back(static_cast<NodeIndex>(index));
  }
  rest = rest.subspan(count);
  return named;
}

/// Reads one row from the front of `rest`, and removes it there.
std::optional<BucketRow> take_row(std::span<const std::uint32_t>& rest, std::size_t nodes, Layout layout) {
  if (rest.size() < kRowHead) return std::nullopt;
  const std::size_t min_copies = rest[0], holders = rest[1], formers = rest[2], count = holders + formers + rest[3];
  if (min_copies == 0 || min_copies > kReplicasMax || holders == 0 || holders > kReplicasMax) return std::nullopt;
  rest = rest.subspan(kRowHead);
  const auto named = take_nodes(rest, count, nodes);
  const auto slots = take_nodes(rest, layout.width(), nodes);
  if (!named || !slots) return std::nullopt;
  const std::span<const NodeIndex> all(named->data(), named->size());
  if (std::ranges::find_first_of(*slots, all.subspan(holders)) != slots->end()) return std::nullopt;
  return BucketRow(all.first(holders), all.subspan(holders, formers), all.subspan(holders + formers), min_copies,
                   {slots->data(), slots->size()});
}

}  // namespace

BucketRow::BucketRow(std::span<const NodeIndex> holders, std::span<const NodeIndex> formers,
                     std::span<const NodeIndex> hints, std::size_t min_copies, std::span<const NodeIndex> slots)
    : nodes_(holders.begin(), holders.end()),
      formers_(static_cast<std::uint16_t>(formers.size())),
      holders_(static_cast<std::uint8_t>(holders.size())),
      slots_(static_cast<std::uint8_t>(slots.size())),
      min_copies_(static_cast<std::uint8_t>(min_copies)) {
  nodes_.reserve(holders.size() + formers.size() + hints.size() + 2 * slots.size());
  for (const auto node : slots)
    if (!is_holder(node)) nodes_.push_back(node);
  all_holders_ = static_cast<std::uint8_t>(nodes_.size());
  for (const auto part : {formers, hints, slots}) nodes_.insert(nodes_.end(), part.begin(), part.end());
}

std::size_t BucketRow::min_copies_of_new_blocks() const {
  constexpr auto kCodedQuorumMin = Layout{kDataFragmentsMin, 1}.write_quorum();
  return slots_ == 0 ? write_quorum(holders_) : std::min(write_quorum(holders_), kCodedQuorumMin);
}

bool BucketRow::is_any_holder(NodeIndex node) const {
  return std::ranges::count(all_holders(), node) > 0;
}

bool BucketRow::is_holder(NodeIndex node) const {
  return std::ranges::count(holders(), node) > 0;
}

bool BucketRow::is_listed(NodeIndex node) const {
  return std::ranges::count(listed(), node) > 0;
}

Result<PlacementTable> PlacementTable::parse(const wire::Placement& from) {
  const auto malformed = [] { return Error{Errc::bad_message, "the block placement table is malformed"}; };
  if (from.nodes_size() >= kNobody || from.epoch() == 0 || from.epoch() > from.version()) return malformed();
  PlacementTable table{.id = table_in(from), .version = from.version(), .epoch = from.epoch(), .roster = from.roster()};
  const auto layout = Layout::from_number(from.layout());
  if (!layout || from.slot_hints_size() % kSlotHintNumbers != 0) return malformed();
  table.layout = *layout;
  std::set<std::string_view> identities;
  for (const auto& node : from.nodes()) {
    if (node.peer().node().size() != Uuid::kBytes || !identities.insert(node.peer().node()).second) return malformed();
    table.nodes.add(node);
  }
  const auto numbers = varints_in(from.rows());
  std::span rest(numbers);
  for (auto& row : table.rows) {
    auto taken = take_row(rest, table.nodes.size(), table.layout);
    if (!taken) return malformed();
    row = *std::move(taken);
  }
  if (!rest.empty()) return malformed();
  for (int i = 0; i < from.slot_hints_size(); i += kSlotHintNumbers) {
    const auto bucket = from.slot_hints(i), slot = from.slot_hints(i + 1), node = from.slot_hints(i + 2);
    if (bucket >= kBuckets || slot >= table.layout.width() || node >= table.nodes.size()) return malformed();
    table.slot_hints.push_back({bucket, static_cast<std::uint8_t>(slot), static_cast<NodeIndex>(node)});
  }
  return table;
}

wire::Placement PlacementTable::to_wire() const {
  wire::Placement to;
  to.set_table(id.number());
  to.set_version(version);
  to.set_epoch(epoch);
  to.set_roster(roster);
  for (const auto& node : nodes) *to.add_nodes() = node;
  to.set_rows(packed_rows(rows));
  to.set_layout(layout.number());
  for (const auto& hint : slot_hints)
    for (const auto number : std::array<std::uint32_t, kSlotHintNumbers>{hint.bucket, hint.slot, hint.node})
      to.add_slot_hints(number);
  return to;
}

std::vector<ShardPlace> PlacementTable::places(Bucket bucket, Layout of) const {
  std::vector<ShardPlace> all;
  for (const auto node : of.is_coded() ? rows.at(bucket).slots() : rows.at(bucket).holders())
    all.push_back({node, {of, static_cast<std::uint8_t>(of.is_coded() ? all.size() : 0)}});
  return all;
}

bool PlacementTable::wants(Bucket bucket, ShardPlace place) const {
  const auto& row = rows.at(bucket);
  if (!place.shard.is_fragment()) return row.is_holder(place.node);
  return place.shard.layout == layout && row.slots()[place.shard.slot] == place.node;
}

NodeIndex PlacementTable::index_of(std::string_view identity) const {
  const auto found =
      std::find_if(nodes.begin(), nodes.end(), [&](const auto& node) { return node.peer().node() == identity; });
  return found == nodes.end() ? kNobody : static_cast<NodeIndex>(found - nodes.begin());
}

Buckets PlacementTable::held_by(NodeIndex node) const {
  Buckets buckets;
  for (Bucket bucket = 0; bucket < kBuckets; ++bucket) buckets[bucket] = rows.at(bucket).is_any_holder(node);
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
