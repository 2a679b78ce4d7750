// A node whose disk has no room for what it must apply, on whole nodes in a virtual world.
#include <gtest/gtest.h>
#include <spdlog/spdlog.h>

#include "tools/sim/rings/ring_world.h"

namespace chordfs {
namespace {

constexpr Duration kFullLeaderSettleMax = 60s;
using Index = RingWorld::Index;

class FullLeader : public testing::TestWithParam<std::uint64_t> {
 protected:
  static void SetUpTestSuite() { spdlog::set_level(spdlog::level::off); }

  /// The log of node 0 is written, and nothing of it can be applied.
  void run_full(Duration duration) {
    for (const auto until = ring_.world().now() + duration; ring_.world().now() < until;) {
      ring_.disk(0).fail_next(DiskOperation::update, Errc::disk_full);
      ring_.world().run_for(10ms);
    }
  }
  std::size_t unserved() const {
    std::size_t count = 0;
    for (ArcNumber number = 0; number < ring_.map().count(); ++number) {
      bool served = false;
      for (Index i = 0; i < ring_.node_count(); ++i) {
        const auto arc = ring_.node(i) == nullptr ? nullptr : ring_.node(i)->arcs()->find(number);
        served = served || (arc && arc->serves());
      }
      count += served ? 0 : 1;
    }
    return count;
  }

  RingWorld ring_{{.seed = GetParam()}};
};

// It is elected because its log is whole, and would wait for room for ever: nothing can be deleted in its arcs.
TEST_P(FullLeader, HandsOverWhatItCannotServe) {
  ring_.found();
  for (Index i = 1; i < 3; ++i) ring_.add_node({0});
  ASSERT_EQ(ring_.settle(kFullLeaderSettleMax), "");
  ring_.host(1).power_off();
  run_full(5s);
  ring_.restart(1);
  run_full(20s);
  EXPECT_EQ(unserved(), 0U);
  EXPECT_EQ(ring_.settle(kFullLeaderSettleMax), "") << "there is room again";
  for (const auto& violation : ring_.violations()) ADD_FAILURE() << violation;
}

INSTANTIATE_TEST_SUITE_P(Sim, FullLeader, testing::Range<std::uint64_t>(1, 6));

}  // namespace
}  // namespace chordfs
