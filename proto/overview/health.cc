#include "proto/overview/health.h"

#include <algorithm>

#include "proto/overview/domains.h"

namespace chordfs {

namespace {
/// A majority that is gone for less may just be starting. As long as nodes wait before they replace one
/// (--evict-after).
constexpr Duration kLongGone = 60s;

/// Voters of one set that `counts` lets count, beyond the majority.
template <class Counts>
int beyond_majority(const std::vector<ArcHealth::Member>& members, bool ArcHealth::Member::* set, Counts counts) {
  std::size_t voters = 0;
  int good = 0;
  for (const auto& member : members) {
    if (member.learner || !(member.*set)) continue;
    ++voters;
    good += counts(member);
  }
  return good - majority_among(voters);
}

template <class Counts>
int beyond_both(const std::vector<ArcHealth::Member>& members, Counts counts) {
  return std::min(beyond_majority(members, &ArcHealth::Member::votes_old, counts),
                  beyond_majority(members, &ArcHealth::Member::votes_new, counts));
}

bool is_unknown(const ArcHealth::ClassBlocks& one) {
  return one.has_data && !one.blocks;
}

/// Blocks whose table is unknown may be on any one node alone.
int least_of_tables(const ArcHealth& arc, int least, int (BlockHealth::*spare)(const std::set<std::string>&) const,
                    const std::set<std::string>& nodes) {
  for (const auto* table : arc.tables_with_data()) least = std::min(least, (table->*spare)(nodes));
  return std::ranges::any_of(arc.classes, is_unknown) ? std::min(least, -static_cast<int>(nodes.size())) : least;
}

int least_margin(const Health& health) {
  int least = static_cast<int>(health.nodes.size());
  for (const auto& arc : health.arcs) least = std::min(least, arc.margin_without({}));
  return least;
}
}  // namespace

int majority_among(std::size_t voters) {
  return static_cast<int>(voters / 2 + 1);
}

bool ArcHealth::is_moving() const {
  return !is_planned || (blocks && blocks->is_moving()) ||
         std::ranges::any_of(classes, [](const ClassBlocks& one) { return !one.blocks || one.blocks->is_moving(); });
}

std::vector<const BlockHealth*> ArcHealth::tables_with_data() const {
  std::vector<const BlockHealth*> tables;
  if (blocks) tables.push_back(blocks.get());
  for (const auto& one : classes)
    if (one.has_data && one.blocks) tables.push_back(one.blocks.get());
  return tables;
}

ArcHealth ArcHealth::only(ClassNumber storage_class) const {
  auto arc = *this;
  if (storage_class != kDefaultClass) arc.blocks = nullptr;
  std::erase_if(arc.classes, [&](const ClassBlocks& one) { return one.number != storage_class; });
  for (auto& one : arc.classes) one.has_data = true;
  return arc;
}

ArcHealth ArcHealth::with_redundancy() const {
  auto arc = *this;
  std::erase_if(arc.classes, [](const ClassBlocks& one) { return one.wanted == 1; });
  return arc;
}

bool ArcHealth::blocks_need(const std::set<std::string>& nodes) const {
  return !nodes.empty() &&
         (std::ranges::any_of(classes, is_unknown) ||
          std::ranges::any_of(tables_with_data(), [&](const BlockHealth* table) { return table->needs(nodes); }));
}

int ArcHealth::tolerance() const {
  return tolerance_without({});
}

int ArcHealth::spare_voters_without(const std::set<std::string>& nodes) const {
  if (!led) return -1;
  const auto spare_without = [&](const std::string& also) {
    return beyond_both(members, [&](const Member& member) {
      return member.whole() && !nodes.contains(member.node) && member.node != also;
    });
  };
  auto spare = spare_without({});
  for (const auto& link : broken_links) {
    const auto relays = std::ranges::count_if(link.relays, [&](const auto& node) { return !nodes.contains(node); });
    // A majority needs a relay, or must do without one end.
    spare =
        std::min(spare, std::max({static_cast<int>(relays) - 1, spare_without(link.one), spare_without(link.other)}));
  }
  return spare;
}

int ArcHealth::tolerance_without(const std::set<std::string>& nodes) const {
  return least_of_tables(*this, spare_voters_without(nodes), &BlockHealth::tolerance_without, nodes);
}

int ArcHealth::margin_without(const std::set<std::string>& nodes) const {
  const auto left = std::ranges::count_if(
      members, [&](const Member& member) { return member.whole() && !nodes.contains(member.node); });
  return least_of_tables(*this, static_cast<int>(left) - 1, &BlockHealth::margin_without, nodes);
}

bool ArcHealth::votes(const std::string& node) const {
  return std::ranges::any_of(members, [&](const Member& member) { return member.node == node && !member.learner; });
}

ArcHealth::Copies ArcHealth::copies(std::size_t wanted) const {
  if (choosing) return Copies::majority;
  if (!led || beyond_both(members, [](const Member& member) { return member.live; }) < 0) return Copies::no_majority;
  if (std::ranges::any_of(tables_with_data(), &BlockHealth::is_unreachable)) return Copies::no_majority;
  auto there = static_cast<std::size_t>(std::ranges::count_if(members, &Member::whole));
  // A voter that is missing is to be replaced, however many others there are.
  bool all = std::ranges::all_of(members, [](const Member& member) { return member.learner || member.whole(); });
  for (const auto& one : classes) all = all && (!one.has_data || (one.blocks && one.blocks->has_all(one.wanted)));
  return all && there >= wanted && (!blocks || blocks->has_all(wanted)) ? Copies::all : Copies::majority;
}

bool Health::has_fragments() const {
  return layout.is_coded() || transfers.unconverted_bytes > 0 ||
         std::ranges::any_of(classes, [](const ClassHealth& one) { return one.has_data && one.layout.is_coded(); });
}

bool Health::may_lack_data() const {
  return least_margin(*this) < 0;
}

bool Health::well() const {
  bool all_up = std::ranges::none_of(nodes, [](const NodeHealth& node) {
    return (node.state == NodeHealth::State::down && !node.node.empty()) || !node.failed_disks.empty() ||
           node.has_damaged_metadata();
  });
  return all_up && transfers.lost_blocks == 0 && count(ArcHealth::Copies::all) == arcs.size();
}

std::size_t Health::count(NodeHealth::State state) const {
  return static_cast<std::size_t>(std::ranges::count(nodes, state, &NodeHealth::state));
}

std::size_t Health::full() const {
  return static_cast<std::size_t>(std::ranges::count_if(nodes, &NodeHealth::full));
}

std::size_t Health::count(ArcHealth::Copies copies) const {
  auto want = wanted();
  return static_cast<std::size_t>(
      std::ranges::count_if(arcs, [&](const ArcHealth& arc) { return arc.copies(want) == copies; }));
}

std::size_t Health::wanted_of(std::size_t class_replicas) const {
  const auto stay = static_cast<std::size_t>(std::ranges::count(nodes, false, &NodeHealth::leaving));
  return std::clamp<std::size_t>(std::max(stay, leaderless_voters), 1, class_replicas);
}

std::size_t Health::learners() const {
  std::size_t sum = 0;
  for (const auto& arc : arcs)
    for (const auto& member : arc.members) sum += member.learner && !member.complete;
  return sum;
}

std::size_t Health::choosing() const {
  return static_cast<std::size_t>(std::ranges::count(arcs, true, &ArcHealth::choosing));
}

std::size_t Health::with_surplus() const {
  return static_cast<std::size_t>(std::ranges::count_if(
      arcs, [this](const ArcHealth& arc) { return std::ssize(arc.members) > replicas || arc.is_moving(); }));
}

bool Health::long_gone() const {
  // Of an arc of which no copy is left only the silence of its nodes tells.
  auto node = std::ranges::find_if(nodes, [](const NodeHealth& one) {
    return one.state == NodeHealth::State::down && one.silent_for.value_or(Duration{}) >= kLongGone;
  });
  return std::ranges::any_of(arcs, [&](const ArcHealth& arc) {
    if (arc.copies(wanted()) != ArcHealth::Copies::no_majority) return false;
    return arc.leaderless ? *arc.leaderless >= kLongGone : !arc.led && node != nodes.end();
  });
}

std::uint64_t Health::bytes_left() const {
  std::uint64_t sum = transfers.bytes_left();
  for (const auto& arc : arcs)
    for (const auto& member : arc.members) sum += member.bytes_left;
  return sum;
}

int Health::can_lose() const {
  if (transfers.lost_blocks > 0) return 0;
  // Exact: of the nodes lost, all may be voters of the one arc that can spare fewest.
  int least = static_cast<int>(nodes.size());
  for (const auto& arc : arcs) least = std::min(least, arc.tolerance());
  return std::max(least, 0);
}

int Health::data_survives() const {
  return transfers.lost_blocks > 0 ? 0 : std::max(least_margin(*this), 0);
}

Safety Health::safety() const {
  Safety now{.data = {.nodes = data_survives()}, .service = {.nodes = can_lose()}};
  // Without labels each node is its own host, and each host its own zone.
  const auto fill = [&](DomainKind kind, int Tolerance::* count, int Tolerance::* smaller) {
    const auto domains = domains_of(*this, kind);
    now.data.*count = now.data.*smaller > 0 && std::ranges::all_of(domains, &Domain::data_survives) ? 1 : 0;
    now.service.*count = now.service.*smaller > 0 && std::ranges::all_of(domains, &Domain::may_be_lost) ? 1 : 0;
  };
  fill(DomainKind::host, &Tolerance::hosts, &Tolerance::nodes);
  const bool has_zones = std::ranges::any_of(nodes, [](const NodeHealth& node) { return !node.zone.empty(); });
  fill(DomainKind::zone, &Tolerance::zones, has_zones ? &Tolerance::nodes : &Tolerance::hosts);
  return now;
}

std::size_t Health::arcs_at_risk() const {
  if (replicas <= 1) return 0;
  return static_cast<std::size_t>(std::ranges::count_if(
      arcs, [](const ArcHealth& arc) { return arc.led && arc.with_redundancy().margin_without({}) <= 0; }));
}

bool Health::is_converted() const {
  const auto has_layout = [this](const ArcHealth& arc) {
    return arc.led && (arc.blocks ? arc.blocks->layout() : Layout()) == layout;
  };
  return (classes.empty() ? transfers.unconverted_bytes : classes.front().unconverted_bytes) == 0 &&
         count(NodeHealth::State::down) == 0 && std::ranges::all_of(arcs, has_layout);
}

std::optional<double> rate_of(const Health& health, const Filling& filling) {
  const auto measured = health.transfers.bytes_per_second;
  return measured > 0 ? std::optional(static_cast<double>(measured)) : filling.rate();
}

std::optional<Duration> time_left_of(const Health& health, const Filling& filling) {
  const auto& transfers = health.transfers;
  return transfers.bytes_left() > 0 ? transfers.time_left : filling.time_left();
}

void Filling::left(std::uint64_t bytes, Time now) {
  looks_.push_back({now, bytes});
  while (looks_.size() > 2 && now - looks_[1].at >= kWindow) looks_.pop_front();
}

std::optional<double> Filling::rate() const {
  if (looks_.size() < 2) return std::nullopt;
  const auto& first = looks_.front();
  const auto& last = looks_.back();
  if (last.at <= first.at || last.left >= first.left) return std::nullopt;
  return static_cast<double>(first.left - last.left) / std::chrono::duration<double>(last.at - first.at).count();
}

std::optional<Duration> Filling::time_left() const {
  auto speed = rate();
  if (!speed) return std::nullopt;
  auto seconds = static_cast<double>(looks_.back().left) / *speed;
  constexpr double kTooLong = 1e8;  // Three years: no longer a forecast, and Duration has an end.
  if (seconds > kTooLong) return std::nullopt;
  return std::chrono::duration_cast<Duration>(std::chrono::duration<double>(seconds));
}

}  // namespace chordfs
