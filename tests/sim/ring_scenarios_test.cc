// Membership: any number of nodes, and Zave's invariant after every step.
#include <gmock/gmock.h>

#include "tests/sim/scenario_test.h"
#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

class RingScenario : public ScenarioTest {};

TEST_P(RingScenario, BecomesOneOrderedRingAgain) {
  run("ring", {.seed = GetParam(), .nodes = {}});
}
INSTANTIATE_TEST_SUITE_P(Sim, RingScenario, each_of({.deep = 30}), seed_name);

/// The smallest sizes, one by one, and the largest.
class RingOfSize : public ScenarioTest {};

TEST_P(RingOfSize, BecomesOneOrderedRingAgain) {
  run("ring", {.seed = 1000 + GetParam(), .nodes = GetParam()});
}
INSTANTIATE_TEST_SUITE_P(Sim, RingOfSize, testing::Values(1, 2, 3, 4, 5, 6, 7, 8, 100));

TEST_P(RingScenario, NodesThatLeaveTogetherDoNotHandTheirArcsToOneAnother) {
  RingWorld ring({.seed = GetParam()});
  found_calmly(ring, 5);
  for (const RingWorld::Index node : {0, 2, 3}) ring.leave(node);
  EXPECT_EQ(ring.settle(180s), "");
  EXPECT_EQ(ring.members().size(), 2U);
  EXPECT_THAT(ring.violations(), testing::IsEmpty());
}

TEST_P(RingScenario, AFounderThatCrashesRightAfterAJoinDoesNotStayAlone) {
  RingWorld ring({.seed = GetParam()});
  const auto founder = ring.found(), joiner = ring.add_node({founder});
  ASSERT_TRUE(ring.world().run_until([&] { return ring.serving(joiner); }, 60s));
  ring.host(founder).power_off();
  ring.world().run_for(10s);
  ring.restart(founder);
  EXPECT_EQ(ring.settle(180s), "");
  EXPECT_THAT(ring.violations(), testing::IsEmpty());
}

}  // namespace
}  // namespace chordfs
