#include "daemon/node/placement/identity_search.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <ranges>

#include "daemon/node/placement/order.h"
#include "proto/rpc/endpoint.h"
#include "tools/sim/world/rng.h"

namespace chordfs {
namespace {

constexpr int kPositions = 8, kReplicas = 3;

/// Returns the arcs of the fullest member, relative to the mean.
double imbalance(const std::vector<Candidate>& members, ArcMap arcs, bool has_zones) {
  std::map<Id, std::size_t> circle;
  for (std::size_t member = 0; member < members.size(); ++member) {
    Uuid node;
    Uuid::parse(members[member].peer.node(), node);
    for (std::uint32_t i = 0; i < kPositions; ++i) circle[position_id(node, i)] = member;
  }
  std::map<std::string, int> held;
  for (ArcNumber arc = 0; arc < arcs.count(); ++arc) {
    std::vector<std::size_t> seen;
    std::vector<Candidate> clockwise;
    for (auto next = circle.lower_bound(arcs.point(arc));
         seen.size() < std::min(members.size(), order_length(kReplicas, has_zones)); ++next) {
      if (next == circle.end()) next = circle.begin();
      if (std::ranges::count(seen, next->second) > 0) continue;
      seen.push_back(next->second);
      clockwise.push_back(members[next->second]);
    }
    for (const auto& peer : choose(clockwise, kReplicas)) ++held[peer.node()];
  }
  const auto most = std::ranges::max(held | std::views::values);
  return static_cast<double>(most) * static_cast<double>(members.size()) / (kReplicas * arcs.count());
}

/// Lets nodes join one by one, and returns the worst imbalance from five nodes on.
double worst_imbalance(std::uint64_t seed, std::size_t nodes, ArcMap arcs, std::size_t zones = 0) {
  Rng rng(seed);
  std::vector<Candidate> members;
  double worst = 0;
  while (members.size() < nodes) {
    Candidate newcomer{.peer = {}, .zone = zones > 0 ? std::to_string(members.size() % zones) : ""};
    newcomer.host = std::to_string(members.size());
    Uuid identity{rng.next(), rng.next()};
    if (!members.empty()) {
      IdentitySearch search(members, newcomer, {arcs, kPositions, kReplicas});
      for (auto left = identities_to_try(members.size()); left > 0; --left) search.consider({rng.next(), rng.next()});
      identity = search.best();
    }
    newcomer.peer = to_peer(identity, {"10.0.0.1", static_cast<std::uint16_t>(6000 + members.size())});
    members.push_back(std::move(newcomer));
    if (members.size() >= 5 && (zones == 0 || members.size() % zones == 0))
      worst = std::max(worst, imbalance(members, arcs, zones > 0));
  }
  return worst;
}

TEST(IdentitySearch, KeepsTheDefaultArcsEvenUpToAHundredNodes) {
  EXPECT_LE(worst_imbalance(1, 100, ArcMap(ArcMap::kBitsDefault)), 1.3);
}

TEST(IdentitySearch, KeepsManyArcsEven) {
  EXPECT_LE(worst_imbalance(2, 30, ArcMap(12)), 1.3);
}

TEST(IdentitySearch, KeepsArcsEvenWithinZones) {
  EXPECT_LE(worst_imbalance(3, 30, ArcMap(ArcMap::kBitsDefault), 3), 1.3);
}

}  // namespace
}  // namespace chordfs
