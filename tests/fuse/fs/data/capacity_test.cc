#include "fuse/fs/data/capacity.h"

#include <gtest/gtest.h>

#include "proto/client/space.h"

namespace chordfs::fs {
namespace {

TEST(CapacityTest, EachByteHasItsCopiesOnDifferentDisks) {
  EXPECT_EQ(what_fits({100, 100, 100}, 3), 100);
  EXPECT_EQ(what_fits({100, 100, 100, 100, 100, 100}, 3), 200);
  EXPECT_EQ(what_fits({1000, 10, 10}, 3), 10) << "the small ones have to hold a copy each";
  EXPECT_EQ(what_fits({1000, 100, 100, 100}, 3), 150) << "the large one holds a copy of everything";
  EXPECT_EQ(what_fits({1000, 1000, 30}, 2), 1015);
}

TEST(CapacityTest, AFewDisksHoldFewerCopies) {
  EXPECT_EQ(what_fits({70}, 3), 70);
  EXPECT_EQ(what_fits({70, 50}, 3), 50);
  EXPECT_EQ(what_fits({}, 3), 0);
  EXPECT_EQ(what_fits({70, 50}, 0), 0);
}

}  // namespace
}  // namespace chordfs::fs
