#include "proto/base/run_queue.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <memory>
#include <string>

namespace chordfs {
namespace {

class RunQueueTest : public testing::Test {
 public:
  RunQueueTest() { RunQueue::install(io.get_executor()); }
  void add(RunQueue::Work work) { RunQueue::add(io.get_executor(), std::move(work)); }

  asio::io_context io{1};
  std::string order;
};

TEST_F(RunQueueTest, RunsWorkInOrderAndInOneTurn) {
  add([&] {
    order += 'a';
    add([&] { order += 'd'; });
  });
  add([&] { order += 'b'; });
  add([&] { order += 'c'; });
  EXPECT_EQ(order, "");
  EXPECT_EQ(io.run(), 1U);
  EXPECT_EQ(order, "abcd");
}

TEST_F(RunQueueTest, WorkFromAThreadFollowsWhatIsReady) {
  RunQueue::post_from_thread(io.get_executor(), [&] {
    order += 'b';
    add([&] { order += 'c'; });
  });
  add([&] { order += 'a'; });
  io.run_one();
  EXPECT_EQ(order, "abc");
}

TEST_F(RunQueueTest, AnEndlessChainLetsOtherHandlersRun) {
  bool is_interrupted = false;
  int links = 0;
  std::function<void()> link = [&] {
    if (!is_interrupted && ++links > 0) add(link);
  };
  add(link);
  asio::post(io, [&] { is_interrupted = true; });
  io.run();
  EXPECT_EQ(links, RunQueue::kWorkPerTurnMax);
}

TEST(RunQueue, WorkThatNeverRanIsDestroyedWithTheContext) {
  const auto captured = std::make_shared<int>();
  {
    asio::io_context io{1};
    RunQueue::install(io.get_executor());
    RunQueue::add(io.get_executor(), [captured] { ++*captured; });
  }
  EXPECT_EQ(*captured, 0);
  EXPECT_EQ(captured.use_count(), 1);
}

}  // namespace
}  // namespace chordfs
