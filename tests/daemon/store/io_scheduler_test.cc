// Background work keeps its rate and its share of a disk, and never starves (P11).
#include "daemon/store/blocks/io_scheduler.h"

#include <gtest/gtest.h>

#include <map>
#include <ranges>

#include "tests/daemon/store/test_runtime.h"

namespace chordfs {
namespace {

class IoSchedulerTest : public testing::Test {
 protected:
  static constexpr Duration kRequest = 10ms, kMeasured = 20s;

  awaitable<void> keep_busy(Priority priority) {
    for (;;) {
      const auto turn = co_await scheduler.turn(priority);
      co_await runtime.sleep(kRequest);
      ++done[priority];
    }
  }
  /// Runs one worker for each element, and returns the percentage of the time that the first priority has got.
  double share_of_first(std::initializer_list<Priority> workers) {
    done.clear();
    TaskGroup tasks(runtime);
    for (const auto priority : std::views::reverse(workers)) tasks.spawn("work", keep_busy(priority));
    runtime.advance(kMeasured);
    tasks.stop();
    runtime.run(tasks.join());
    return 100.0 * done[*workers.begin()] / static_cast<double>(kMeasured / kRequest);
  }
  awaitable<void> use_now_and_then() {
    for (;; co_await runtime.sleep(100ms)) std::ignore = co_await scheduler.turn(Priority::user);
  }

  TestRuntime runtime;
  IoScheduler scheduler{runtime};
  std::map<Priority, int> done;
};

TEST_F(IoSchedulerTest, AnIdleDiskIsAllForBackgroundWork) {
  EXPECT_NEAR(share_of_first({Priority::move}), 100, 1);
}

TEST_F(IoSchedulerTest, EachKindKeepsItsShareBesideUsers) {
  TaskGroup users(runtime);
  users.spawn("use the disk", use_now_and_then());
  for (const auto& [priority, share] : std::map<Priority, int>{{Priority::urgent, 50},
                                                               {Priority::repair, 15},
                                                               {Priority::move, 10},
                                                               {Priority::encode, 10},
                                                               {Priority::scrub, 10}})
    EXPECT_NEAR(share_of_first({priority, priority, priority}), share, 1);
  EXPECT_NEAR(share_of_first({Priority::urgent, Priority::move}), 50, 2);
  scheduler.set_nodes(5);
  EXPECT_NEAR(share_of_first({Priority::repair}), share_of_time(Priority::repair) / 5.0, 1);
  users.stop();
  runtime.run(users.join());
}

TEST_F(IoSchedulerTest, UsersNeverWaitAndNeverStarveARepair) {
  EXPECT_GT(share_of_first({Priority::repair, Priority::user}), 5);
  EXPECT_NEAR(done[Priority::user], kMeasured / kRequest, 1);
}

TEST_F(IoSchedulerTest, TheRateLimitHolds) {
  RateLimit limit(runtime);
  limit.set(1'000'000);
  const auto began = runtime.now();
  for (int block = 0; block < 200; ++block) ASSERT_TRUE(runtime.run(limit.take(100'000)));
  EXPECT_NEAR((runtime.now() - began) / 1ms, 20'000, 300);
}

TEST_F(IoSchedulerTest, OnlyANewRateEndsTheWaitAndIdleTimeEarnsNoBurst) {
  RateLimit limit(runtime);
  limit.set(1000);
  runtime.advance(1000s);
  ASSERT_TRUE(runtime.run(limit.take(100'000)));
  limit.set(1000);
  EXPECT_EQ(runtime.run(limit.take(1)).code(), Errc::busy);
  limit.set(1'000'000);
  EXPECT_TRUE(runtime.run(limit.take(1)));
}

}  // namespace
}  // namespace chordfs
