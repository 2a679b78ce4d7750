#include "proto/rpc/stream/handshakes.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <vector>

#include "tests/proto/rpc/manual_runtime.h"

namespace chordfs {
namespace {

class HandshakesTest : public ::testing::Test {
 public:
  ~HandshakesTest() override {
    tasks_.stop();
    turn();
  }

  void arrive(int count) {
    for (int i = 0; i < count; ++i) tasks_.spawn("newcomer", come(next_++));
    turn();
  }
  awaitable<void> come(int number) { (co_await handshakes_.turn() ? begun_ : given_up_).push_back(number); }
  void pass(Duration time) {
    runtime_.advance(time);
    turn();
  }
  void turn() {
    io_.restart();
    io_.poll();
  }

  asio::io_context io_{1};
  ManualRuntime runtime_{io_};
  Handshakes handshakes_{runtime_};
  TaskGroup tasks_{runtime_};
  int next_ = 0;
  std::vector<int> begun_, given_up_;
};

TEST_F(HandshakesTest, AFewBeginAtOnce) {
  arrive(Handshakes::kBurst);
  EXPECT_EQ(begun_.size(), std::size_t{Handshakes::kBurst});
}

TEST_F(HandshakesTest, InACrowdTheLatestGoesFirstAndTheOldestIsGivenUp) {
  constexpr int kCrowd = 10'000;
  arrive(kCrowd);
  EXPECT_EQ(begun_.size(), std::size_t{Handshakes::kBurst});
  EXPECT_EQ(given_up_.size(), kCrowd - Handshakes::kBurst - Handshakes::kWaitingMax);
  EXPECT_TRUE(std::ranges::is_sorted(given_up_));
  arrive(1);
  pass(10ms);
  EXPECT_EQ(begun_.at(Handshakes::kBurst), kCrowd) << "who came last does not wait for the crowd";
  for (int i = 0; i < 100; ++i) pass(10ms);
  EXPECT_EQ(begun_.size() + given_up_.size(), std::size_t{kCrowd} + 1) << "a second is enough for those who wait";
}

TEST_F(HandshakesTest, NoMoreThanItsShareOfEachSecond) {
  arrive(Handshakes::kBurst);
  for (int i = 0; i < 50; ++i) {
    arrive(20);
    pass(20ms);
  }
  EXPECT_LE(begun_.size(), std::size_t{Handshakes::kBurst} + Handshakes::kBegunASecond + 1);
  EXPECT_GE(begun_.size(), std::size_t{Handshakes::kBurst} + Handshakes::kBegunASecond - 10);
}

}  // namespace
}  // namespace chordfs
