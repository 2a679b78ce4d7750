#include "proto/wire/posix/ctime.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

constexpr std::int64_t kNow = 1'800'000'000'000'000'000;
constexpr std::int64_t kLast = std::numeric_limits<std::int64_t>::max();
constexpr std::int64_t kFirst = std::numeric_limits<std::int64_t>::min();

TEST(Ctime, FollowsTheClockAndNeverStandsStill) {
  EXPECT_EQ(ctime_after(kNow, kNow + 5), kNow + 5);
  EXPECT_EQ(ctime_after(kNow, kNow - 5), kNow + 1);
}

TEST(Ctime, ForgetsWhatAWrongClockSaid) {
  EXPECT_EQ(ctime_after(kNow + 3'600'000'000'000, kNow), kNow);
}

// What overflows is no constant expression: these would not compile.
TEST(Ctime, TakesAnyTime) {
  static_assert(ctime_after(kLast, kFirst) == kFirst);
  static_assert(ctime_after(kFirst, kLast) == kLast);
  static_assert(ctime_after(kLast, kLast - 1) == kLast - 1);
}

}  // namespace
}  // namespace chordfs
