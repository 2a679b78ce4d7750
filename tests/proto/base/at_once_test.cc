#include "proto/base/at_once.h"

#include <gtest/gtest.h>

#include <boost/asio/io_context.hpp>

#include "proto/rpc/os/asio_runtime.h"

namespace chordfs {
namespace {

class AtOnce : public ::testing::Test {
 protected:
  static constexpr std::size_t kCount = 20, kWidth = 3;

  Errc run(std::size_t failing) {
    failing_ = failing;
    run_to_end(io_, all());
    return outcome_;
  }

  std::size_t begun_ = 0, running_ = 0, running_most_ = 0;

 private:
  awaitable<void> all() {
    outcome_ = (co_await at_once(runtime_, kCount, kWidth, [this](std::size_t number) { return one(number); })).code();
  }
  awaitable<Result<void>> one(std::size_t number) {
    ++begun_;
    running_most_ = std::max(running_most_, ++running_);
    co_await asio::post(asio::use_awaitable);
    --running_;
    if (number == failing_) co_return Error{Errc::invalid, "as planned"};
    co_return Result<void>();
  }

  asio::io_context io_{1};
  AsioRuntime runtime_{io_};
  std::size_t failing_ = 0;
  Errc outcome_ = Errc::ok;
};

TEST_F(AtOnce, DoesAllButNoMoreAtATimeThanAsked) {
  EXPECT_EQ(run(kCount), Errc::ok);
  EXPECT_EQ(begun_, kCount);
  EXPECT_EQ(running_most_, kWidth);
}

TEST_F(AtOnce, BeginsNothingAfterAnErrorAndWaitsForWhatRuns) {
  EXPECT_EQ(run(4), Errc::invalid);
  EXPECT_LE(begun_, 4 + kWidth);
  EXPECT_EQ(running_, 0U);
}

}  // namespace
}  // namespace chordfs
