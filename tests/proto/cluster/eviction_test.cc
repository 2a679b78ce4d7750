// Which silent nodes maintenance keeps from being evicted.
#include "daemon/node/cluster/eviction.h"

#include <gtest/gtest.h>

#include <chrono>
#include <map>
#include <set>
#include <string>

#include "tests/proto/cluster/maps.h"

namespace chordfs {
namespace {

using Nodes = std::set<std::string>;

Nodes evicted(ClusterMap map, const Nodes& in_maintenance, const std::map<std::string, Duration>& silences) {
  for (const auto& node : in_maintenance) map.find(node)->maintenance_left = std::chrono::hours(1);
  return nodes_to_evict(map, silences, 60s);
}

TEST(Eviction, WaitsForEvictAfterOrTheEndOfAMaintenance) {
  EXPECT_EQ(evicted(map_of("...."), {}, {{"0", 59s}}), Nodes());
  EXPECT_EQ(evicted(map_of("...."), {}, {{"0", 60s}}), Nodes{"0"});
  EXPECT_EQ(evicted(map_of("...."), {"0"}, {{"0", 600s}}), Nodes());
  EXPECT_EQ(evicted(map_of("....", {2, 1}), {"0"}, {{"0", 600s}}), Nodes());
}

TEST(Eviction, WaitsForAZoneThatTheRingCanSpare) {
  EXPECT_EQ(evicted(map_of("aabbcc", {4, 2}), {"0", "1"}, {{"0", 600s}, {"1", 500s}}), Nodes());
  EXPECT_EQ(evicted(map_of("aaaaaa"), {"0", "1"}, {{"0", 600s}, {"1", 500s}}), Nodes{"1"});
  EXPECT_EQ(evicted(map_of("aaabbb"), {"0", "1"}, {{"0", 600s}, {"1", 500s}}), Nodes{"1"});
}

TEST(Eviction, ALastReplicaIsRepairedAtOnce) {
  EXPECT_EQ(evicted(map_of("....."), {"0"}, {{"0", 600s}, {"1", 10s}}), Nodes{"1"});
  EXPECT_EQ(evicted(map_of("....."), {"0"}, {{"0", 600s}, {"1", 9s}}), Nodes());
}

TEST(Eviction, ALeavingNodeStillHoldsReplicas) {
  auto map = map_of(".....");
  map.nodes[1].state = ClusterNode::State::leaving;
  EXPECT_EQ(evicted(map, {"0", "1"}, {{"0", 600s}, {"1", 500s}}), Nodes{"1"});
}

}  // namespace
}  // namespace chordfs
