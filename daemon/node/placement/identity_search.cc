#include "daemon/node/placement/identity_search.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "daemon/node/placement/order.h"

namespace chordfs {

namespace {
/// A ring with more arcs is judged by a sample of them.
constexpr int kSampledBitsMax = 11;
/// Replicas fill disks, which matters more than the work of leaders.
constexpr double kWeightOfLeaders = 0.005;

/// Grows faster above the mean than below, because the fullest node limits the ring.
double cost_of(int count, double mean) {
  const auto excess = (count - mean) / mean;
  return excess * excess * (excess > 0 ? 1 + (32 * excess) : 1);
}

Uuid identity_of(const Candidate& member) {
  Uuid node;
  Uuid::parse(member.peer.node(), node);
  return node;
}

bool has(const std::vector<wire::Peer>& peers, const wire::Peer& one) {
  return std::ranges::any_of(peers, [&](const wire::Peer& peer) { return peer.node() == one.node(); });
}
}  // namespace

std::size_t identities_to_try(std::size_t members) {
  constexpr std::size_t kPerMember = 250, kMax = 20'000;
  return std::min(members * kPerMember, kMax);
}

void IdentitySearch::Load::take_from(int member) {
  ++gained;
  if (member != kNobody) lost.push_back(member);
}

double IdentitySearch::Load::evaluate() {
  auto cost = cost_of(std::exchange(gained, 0), mean);
  for (const auto member : lost) {
    auto& count = counts[static_cast<std::size_t>(member)];
    cost += cost_of(count - 1, mean) - cost_of(count, mean);
    --count;
  }
  for (const auto member : lost) ++counts[static_cast<std::size_t>(member)];
  lost.clear();
  return cost;
}

IdentitySearch::IdentitySearch(const std::vector<Candidate>& members, Candidate newcomer, Shape shape) : shape_(shape) {
  Circle circle;
  for (std::size_t member = 0; member < members.size(); ++member)
    for (int i = 0; i < shape.positions; ++i)
      circle.emplace_back(position_id(identity_of(members[member]), static_cast<std::uint32_t>(i)).top(), member);
  std::ranges::sort(circle);
  const bool has_zones = std::ranges::any_of(members, [](const Candidate& one) { return !one.zone.empty(); });
  candidates_max_ = order_length(shape.replicas, has_zones || !newcomer.zone.empty());

  newcomer.peer.clear_node();
  const ArcMap sample(std::min(shape.arcs.bits(), kSampledBitsMax));
  replicas_.counts.resize(members.size());
  leaders_.counts.resize(members.size());
  for (ArcNumber arc = 0; arc < sample.count(); ++arc)
    points_.push_back(describe(sample.point(arc).top(), circle, members, newcomer));
  const auto nodes = static_cast<double>(members.size() + 1);
  leaders_.mean = sample.count() / nodes;
  replicas_.mean = leaders_.mean * std::min<double>(shape.replicas, nodes);
}

/// Also adds the point's replicas and leader to the loads.
IdentitySearch::Point IdentitySearch::describe(std::uint64_t at, const Circle& circle,
                                               const std::vector<Candidate>& members, const Candidate& newcomer) {
  std::vector<Candidate> clockwise;
  std::vector<int> numbers;
  std::vector<std::uint64_t> distances;
  auto next = static_cast<std::size_t>(std::ranges::lower_bound(circle, Circle::value_type(at, 0)) - circle.begin());
  for (; clockwise.size() < std::min(candidates_max_, members.size()); ++next) {
    const auto [position, member] = circle[next % circle.size()];
    if (std::ranges::count(numbers, static_cast<int>(member)) > 0) continue;
    clockwise.push_back(members[member]);
    numbers.push_back(static_cast<int>(member));
    distances.push_back(position - at);
  }
  if (clockwise.size() < candidates_max_) distances.push_back(std::numeric_limits<std::uint64_t>::max());

  const auto before = choose(clockwise, shape_.replicas);
  std::vector<std::size_t> holders;
  for (std::size_t i = 0; i < clockwise.size(); ++i)
    if (has(before, clockwise[i].peer)) holders.push_back(i);
  for (const auto i : holders) ++replicas_.counts[static_cast<std::size_t>(numbers[i])];
  const auto leader = numbers[holders.front()];
  ++leaders_.counts[static_cast<std::size_t>(leader)];

  Point point{.at = at, .effects = {}};
  for (std::size_t rank = 0; rank < distances.size(); ++rank) {
    auto with_newcomer = clockwise;
    with_newcomer.insert(with_newcomer.begin() + static_cast<std::ptrdiff_t>(rank), newcomer);
    with_newcomer.resize(std::min(with_newcomer.size(), candidates_max_));
    const auto after = choose(with_newcomer, shape_.replicas);
    // Further away it is not chosen either.
    if (!has(after, newcomer.peer)) break;
    auto& effect = point.effects.emplace_back(Effect{.within = distances[rank]});
    for (const auto i : holders)
      if (!has(after, clockwise[i].peer)) effect.replica_from = numbers[i];
    if (after.front().node().empty()) effect.leader_from = leader;
  }
  return point;
}

void IdentitySearch::consider(const Uuid& identity) {
  std::vector<std::uint64_t> positions(static_cast<std::size_t>(shape_.positions));
  for (std::uint32_t i = 0; i < positions.size(); ++i) positions[i] = position_id(identity, i).top();
  std::ranges::sort(positions);
  auto next = positions.begin();
  for (const auto& point : points_) {
    while (next != positions.end() && *next < point.at) ++next;
    const auto distance = (next == positions.end() ? positions.front() : *next) - point.at;
    if (point.effects.empty() || distance >= point.effects.back().within) continue;
    const auto& effect = *std::ranges::upper_bound(point.effects, distance, {}, &Effect::within);
    replicas_.take_from(effect.replica_from);
    if (effect.leader_from != kNobody) leaders_.take_from(effect.leader_from);
  }
  const auto cost = replicas_.evaluate() + (kWeightOfLeaders * leaders_.evaluate());
  if (!best_.empty() && cost >= best_cost_) return;
  best_ = identity;
  best_cost_ = cost;
}

}  // namespace chordfs
