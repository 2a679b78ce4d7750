#include "fuse/fs/core/inode/kernel_pages.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
TEST(KernelPages, AreRightWhileTheFileStaysAsItWas) {
  KernelPages pages;
  EXPECT_FALSE(pages.seen_at(3)) << "the kernel had none";
  EXPECT_TRUE(pages.seen_at(3));
  EXPECT_FALSE(pages.seen_at(4)) << "another mount has changed the file";
  EXPECT_TRUE(pages.seen_at(4));
}

TEST(KernelPages, StayRightThroughChangesOfThisMount) {
  KernelPages pages(3);
  pages.changed_here(4);
  pages.changed_here(5);
  EXPECT_TRUE(pages.seen_at(5));
}

TEST(KernelPages, AreOldIfAnotherMountChangedTheFileInBetween) {
  KernelPages pages(3);
  pages.changed_here(5);
  EXPECT_FALSE(pages.seen_at(5)) << "version 4 is another mount's";
}

TEST(KernelPages, ThatAreWrongAreRightForNoVersion) {
  KernelPages pages(3);
  pages.are_wrong();
  pages.changed_here(4);
  EXPECT_FALSE(pages.seen_at(4));
}
}  // namespace

}  // namespace chordfs::fs
