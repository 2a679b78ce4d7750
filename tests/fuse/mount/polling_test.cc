#include "fuse/mount/serve/polling.h"

#include <gtest/gtest.h>

namespace chordfs::mount {
namespace {

int looks_in(Polling& polling, int chances, bool found) {
  int looks = 0;
  for (int i = 0; i < chances; ++i) {
    if (!polling.is_worth_it()) continue;
    polling.looked(found);
    ++looks;
  }
  return looks;
}

TEST(Polling, GoesOnAfterOneLookInVain) {
  Polling polling;
  EXPECT_EQ(looks_in(polling, 1, false), 1);
  EXPECT_EQ(looks_in(polling, 100, true), 100);
}

TEST(Polling, BecomesRareWhileNothingComesAndReturnsWithTheCalls) {
  Polling polling;
  EXPECT_LT(looks_in(polling, 10'000, false), 50);
  EXPECT_GE(looks_in(polling, 1000, true), 1000 - Polling::kPauseMax);
}

}  // namespace
}  // namespace chordfs::mount
