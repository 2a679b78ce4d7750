#include "daemon/node/planner/slot_shares.h"

#include <algorithm>
#include <boost/multiprecision/cpp_int.hpp>
#include <map>
#include <queue>

#include "proto/base/bytes.h"
#include "proto/wire/bucket.h"

namespace chordfs {

namespace {

bool is_eligible(const wire::Roster::Node& node) {
  return node.state() == wire::Roster::IN && node.weight() != 0;
}

FailureDomains domains_of_eligible(const wire::Roster& roster, std::size_t slots) {
  std::vector<FailureDomains::Labels> labels;
  for (const auto& node : roster.nodes())
    if (is_eligible(node)) labels.push_back({node.host(), node.zone()});
  return {labels, slots};
}

}  // namespace

EligibleNodes::EligibleNodes(const wire::Roster& roster, std::size_t slots, ArcNumber arc, ArcNumber arcs)
    : domains_(domains_of_eligible(roster, slots)) {
  for (const auto& node : roster.nodes())
    if (is_eligible(node))
      nodes_.push_back({.identity = node.peer().node(),
                        .origin = node.replaces().size() == Uuid::kBytes ? node.replaces() : node.peer().node(),
                        .weight = node.weight()});
  hand_out(arc, arcs);
}

/// Each slot goes to the node with the lowest (slots so far + u) / weight. Over all arcs a node's u takes evenly spaced
/// values between 0 and 1, so the rounding errors of the arcs cancel without any coordination between their leaders.
void EligibleNodes::hand_out(ArcNumber arc, ArcNumber arcs) {
  using Wide = boost::multiprecision::uint128_t;
  std::vector<std::uint64_t> offsets;
  offsets.reserve(size());
  for (const auto& node : nodes_) {
    const auto factor = mix_bits(read_u64(node.origin)) | 1U;
    const auto shift = mix_bits(read_u64(std::string_view(node.origin).substr(8)));
    offsets.push_back(2 * ((factor * arc + shift) % arcs) + 1);
  }
  const auto slots_of = [&](std::size_t node) {
    return Wide(2 * std::uint64_t{arcs} * nodes_[node].quota + offsets[node]);
  };
  const auto comes_later = [&](std::size_t one, std::size_t other) {
    const Wide left = slots_of(one) * nodes_[other].weight, right = slots_of(other) * nodes_[one].weight;
    return left != right ? left > right : one > other;
  };
  std::priority_queue<std::size_t, std::vector<std::size_t>, decltype(comes_later)> next(comes_later);
  for (std::size_t node = 0; node < size(); ++node) next.push(node);
  FailureDomains::Share share(domains_, kBuckets);
  for (auto left = domains_.shards() * kBuckets; left > 0;) {
    const auto number = next.top();
    next.pop();
    if (share.give(number, 1) == 0) continue;
    ++nodes_[number].quota;
    --left;
    next.push(number);
  }
}

}  // namespace chordfs
