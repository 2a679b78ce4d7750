#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <boost/asio/co_spawn.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/this_coro.hpp>

#include "proto/base/activity_report.h"
#include "proto/base/task.h"
#include "tests/proto/rpc/manual_runtime.h"

namespace chordfs {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Kind = Activity::Kind;

/// Tasks that wait until the test ends them, on a clock of the test's own.
class ActivityTest : public ::testing::Test {
 public:
  ~ActivityTest() override {
    end_all();
    EXPECT_TRUE(runtime_.activities().empty());
  }

  void end_all() {
    run();
    end_.notify_all();
    run();
    EXPECT_EQ(tasks_.size(), 0U);
  }
  std::vector<std::string> report() { return activity_report(runtime_.activities(), runtime_.now()); }
  std::vector<std::string> late() { return late_calls(runtime_.activities(), runtime_.now()); }

  awaitable<void> wait() { co_await end_.wait(); }
  awaitable<void> wait_for(std::string whom) {
    const auto other = waits_for(runtime_, co_await asio::this_coro::cancellation_state, [&] { return whom; });
    co_await end_.wait();
  }
  awaitable<void> wait_for(std::string whom, std::string then, Duration after) {
    const auto other = waits_for(runtime_, co_await asio::this_coro::cancellation_state, [&] { return whom; });
    co_await runtime_.sleep(after);
    co_await wait_for(std::move(then));
  }
  void start(const std::string& name, awaitable<void> task) {
    tasks_.spawn(name, std::move(task));
    run();
  }
  void call(const std::string& name, awaitable<void> task, Kind kind = Kind::call) {
    tasks_.spawn(kind, name, [] { return std::string("of a test"); }, std::move(task));
    run();
  }
  void advance(Duration duration) {
    runtime_.advance(duration);
    run();
  }
  void run() {
    io_.restart();
    io_.poll();
  }

  asio::io_context io_{1};
  ManualRuntime runtime_{io_};
  Signal end_;
  TaskGroup tasks_{runtime_};
};

TEST_F(ActivityTest, TaskIsToldOfWhileItRuns) {
  start("sweep", wait());
  advance(2500ms);
  EXPECT_THAT(report(), ElementsAre("2.5 s: sweep"));
  end_all();
  EXPECT_THAT(report(), IsEmpty());
}

TEST_F(ActivityTest, WaitsAreThoseOfTheirOwnTaskAndInOrder) {
  call("read", wait_for("arc 5", "node a", 3s));
  call("write", wait_for("arc 7"));
  advance(3s);
  advance(1s);
  EXPECT_THAT(report(), ElementsAre("4.0 s: read of a test, waits for arc 5 (4.0 s), for node a (1.0 s)",
                                    "4.0 s: write of a test, waits for arc 7 (4.0 s)"));
}

TEST_F(ActivityTest, WhatOthersWaitForComesFirst) {
  start("sweep", wait());
  advance(1s);
  call("read", wait());
  EXPECT_THAT(report(), ElementsAre("0.0 s: read of a test", "1.0 s: sweep"));
}

TEST_F(ActivityTest, ManyOfOneNameAreCounted) {
  for (std::size_t i = 0; i < kActivitiesShownEach + 1000; ++i) {
    start("sweep", wait());
    if (i + 1 == kActivitiesShownEach) advance(1s);
  }
  const auto lines = report();
  ASSERT_EQ(lines.size(), kActivitiesShownEach + 1);
  EXPECT_EQ(lines.front(), "1.0 s: sweep");
  EXPECT_EQ(lines.back(), "0.0 s: sweep, 1000 more, none older than this");
}

TEST_F(ActivityTest, CoroutineThatNoGroupRunsStandsForItself) {
  asio::co_spawn(io_, wait_for("a friend"), [](std::exception_ptr) {});
  run();
  EXPECT_THAT(report(), ElementsAre("0.0 s: waits for a friend"));
}

TEST_F(ActivityTest, LateCallIsToldOfOnce) {
  call("read", wait_for("arc 5"));
  advance(kCallIsLate - 1ns);
  EXPECT_THAT(late(), IsEmpty());
  advance(1ns);
  EXPECT_THAT(late(), ElementsAre("10.0 s: read of a test, waits for arc 5 (10.0 s)"));
  advance(kCallIsLate);
  EXPECT_THAT(late(), IsEmpty());
}

TEST_F(ActivityTest, WaitWithinACallThatWasToldOfIsNoNews) {
  call("read", wait_for("arc 5", "node a", 9s));
  advance(9s);
  advance(1s);
  EXPECT_EQ(late().size(), 1U);
  advance(kCallIsLate);
  EXPECT_THAT(late(), IsEmpty());
}

TEST_F(ActivityTest, WaitOfATaskOfTheProgramsOwnIsToldOfAndTheTaskIsNot) {
  start("sweep", wait());
  start("renew", wait_for("arc 5"));
  advance(kCallIsLate);
  EXPECT_THAT(late(), ElementsAre("10.0 s: renew, waits for arc 5 (10.0 s)"));
}

TEST_F(ActivityTest, ManyLateCallsAreCounted) {
  for (std::size_t i = 0; i < kActivitiesShownEach + 1000; ++i) call("read", wait_for("arc 5"));
  advance(kCallIsLate);
  const auto lines = late();
  ASSERT_EQ(lines.size(), kActivitiesShownEach);
  EXPECT_EQ(lines.back(), "10.0 s: read of a test, waits for arc 5 (10.0 s) (and 1000 more)");
  EXPECT_THAT(late(), IsEmpty());
}

TEST_F(ActivityTest, WhatMayTakeLongIsNotLate) {
  call("lock", wait_for("a lock"), Kind::long_call);
  advance(1h);
  EXPECT_THAT(late(), IsEmpty());
  EXPECT_THAT(report(), ElementsAre("60 min: lock of a test, waits for a lock (60 min)"));
}

}  // namespace
}  // namespace chordfs
