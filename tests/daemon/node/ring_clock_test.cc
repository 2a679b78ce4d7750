// One wrong clock decides nothing.

#include "daemon/node/shared/ring_clock.h"

#include <gtest/gtest.h>

#include "tools/sim/world/world.h"

namespace chordfs {
namespace {

constexpr Duration kDay = 24h;

class RingClockTest : public testing::Test {
 protected:
  std::int64_t own(Duration ahead = {}) { return world.runtime().wall_now() + ahead.count(); }
  void hear(std::uint64_t node, Duration ahead) { clock.heard(Uuid(0, node), own(ahead)); }

  World world{1};
  RingClock clock{world.runtime()};
};

TEST_F(RingClockTest, FollowsTheOthersWhenItsOwnClockIsWrong) {
  for (const auto ahead : {-2 * kDay, 2 * kDay}) {
    hear(1, ahead);
    hear(2, ahead);
    EXPECT_EQ(clock.now(), own(ahead));
    EXPECT_EQ(clock.at_least_ago(kDay), own(ahead - kDay));
  }
}

TEST_F(RingClockTest, IgnoresOneWrongClockAmongTheOthers) {
  hear(1, 2 * kDay);
  hear(2, {});
  EXPECT_EQ(clock.now(), own());
  EXPECT_EQ(clock.at_least_ago(kDay), own(-kDay));
  EXPECT_TRUE(clock.can_measure(1h));
}

TEST_F(RingClockTest, TakesTheEarlierOfTwoThatDisagree) {
  hear(1, -2 * kDay);
  EXPECT_EQ(clock.now(), own());
  EXPECT_EQ(clock.at_least_ago(kDay), own(-3 * kDay));
  EXPECT_FALSE(clock.can_measure(1h));
}

TEST_F(RingClockTest, TrustsItselfAloneOnlyForTheTimeThatItHasSeenPass) {
  hear(1, {});
  world.run_for(1h);
  EXPECT_EQ(clock.at_least_ago(kDay), 0);
  EXPECT_EQ(clock.at_least_ago(1h), own(-1h));
}

}  // namespace
}  // namespace chordfs
