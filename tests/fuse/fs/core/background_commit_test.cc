#include "fuse/fs/core/inode/background_commit.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
using Outcome = BackgroundCommit::Outcome;

TEST(BackgroundCommit, IsOneAtATime) {
  BackgroundCommit commit;
  EXPECT_TRUE(commit.begin(Time{}));
  EXPECT_FALSE(commit.begin(Time{}));
  commit.ended(Outcome::committed, Time{});
  EXPECT_TRUE(commit.begin(Time{}));
}

TEST(BackgroundCommit, RestsAfterAFailure) {
  BackgroundCommit commit;
  EXPECT_TRUE(commit.begin(Time{}));
  commit.ended(Outcome::failed, Time{} + 1s);
  EXPECT_TRUE(commit.rests(Time{} + 2s));
  EXPECT_FALSE(commit.begin(Time{} + 2s));
  EXPECT_TRUE(commit.begin(Time{} + 1s + kRetryAfter));
}
}  // namespace

}  // namespace chordfs::fs
