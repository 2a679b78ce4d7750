#include "daemon/main/twins.h"

#include <gtest/gtest.h>

namespace chordfs::test {
namespace {

const Endpoint kFirst{"10.0.0.1", 6000}, kSecond{"10.0.0.2", 6000};

TEST(Twins, WhoHasMoreOfTheRingStays) {
  EXPECT_EQ(decide({kFirst, 2}, {kSecond}, {kSecond, 0}, 1), Verdict::stay);
  EXPECT_EQ(decide({kFirst, 0}, {}, {kSecond, 2}, 1), Verdict::yield);
}

TEST(Twins, ACopyYieldsToWhoRunsWhereBothOnceDid) {
  EXPECT_EQ(decide({kSecond, 1}, {kFirst}, {kFirst, 1}, 1), Verdict::yield);
  EXPECT_EQ(decide({kFirst, 1}, {}, {kSecond, 1}, 1), Verdict::wait);
}

TEST(Twins, IfNothingTellsThemApartExactlyOneStaysInTheEnd) {
  EXPECT_EQ(decide({kFirst, 1}, {}, {kSecond, 1}, 100), Verdict::stay);
  EXPECT_EQ(decide({kSecond, 1}, {}, {kFirst, 1}, 100), Verdict::yield);
}

}  // namespace
}  // namespace chordfs::test
