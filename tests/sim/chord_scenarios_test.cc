// Rings that are nothing but rings: the checklist of Zave's protocol after every step, within her theorem and in
// storms. That the judge finds what is planted: tests/tools/sim/chord_world_test.cc.
#include <gmock/gmock.h>

#include "tests/sim/scenario_test.h"
#include "tools/sim/rings/chord_world.h"

namespace chordfs {
namespace {

class ChordScenario : public ScenarioTest {};

TEST_P(ChordScenario, BecomesOneOrderedQuietRing) {
  run("chord", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, ChordScenario, each_of({.quick = 10, .deep = 200}), seed_name);

/// The smallest sizes, one by one: up to r + 1 nodes the theorem does not reach.
class ChordOfSize : public ScenarioTest {};

TEST_P(ChordOfSize, BecomesOneOrderedQuietRing) {
  for (std::uint64_t seed = 1; seed <= 4; ++seed) run("chord", {.seed = 1000 * seed + GetParam(), .nodes = GetParam()});
}
INSTANTIATE_TEST_SUITE_P(Sim, ChordOfSize, testing::Values(1, 2, 3, 4, 5, 6, 7, 8));

/// A thousand nodes take half a minute, so the quick tier runs fewer.
TEST_F(ChordScenario, AThousandNodes) {
  const bool few = !is_full_size();
  run("chord", {.seed = 4, .nodes = few ? 100 : 1000});  // Within the theorem.
  run("chord", {.seed = 2, .nodes = few ? 50 : 300});    // A storm.
}

TEST_F(ChordScenario, OneSeedIsOneHistory) {
  for (std::uint64_t seed : {3, 49}) {
    auto first = run("chord", {.seed = seed, .nodes = {}});
    auto second = run("chord", {.seed = seed, .nodes = {}});
    EXPECT_EQ(first.trace_hash, second.trace_hash);
    EXPECT_EQ(first.numbers, second.numbers);
  }
  EXPECT_NE(run("chord", {.seed = 11, .nodes = 12}).trace_hash, run("chord", {.seed = 12, .nodes = 12}).trace_hash);
}

/// A leaver's list may skip a node that has just joined behind it, or name one that its reader has not heard.
TEST_P(ChordScenario, LeavesOverlapJoins) {
  for (const int positions : {1, 3}) {
    ChordWorld ring({.seed = GetParam(), .positions = positions, .successor_nodes = 2});
    ring.found();
    while (ring.node_count() < 6) ring.add_node();
    ASSERT_EQ(ring.settle(60s), "");
    for (ChordWorld::Index leaver = 0; leaver < 12; ++leaver) {
      ring.add_node();
      ring.world().run_for(500us * (1 << leaver));
      ASSERT_TRUE(ring.world().run_until([&] { return ring.may_leave(leaver); }, 60s));
      ring.leave(leaver);
      ASSERT_EQ(ring.settle(60s), "");
    }
    EXPECT_THAT(ring.violations(), testing::IsEmpty());
  }
}

}  // namespace
}  // namespace chordfs
