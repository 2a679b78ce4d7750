#include "fuse/fs/core/inode/failures.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
const Error kUnavailable{Errc::unavailable, "no node answers"};
const Error kFull{Errc::disk_full, "no room"};

TEST(Failures, AreSeenByWhatBeganBeforeThem) {
  Failures failures;
  const auto before = failures.mark();
  failures.add(kUnavailable);
  ASSERT_NE(failures.since(before), nullptr);
  EXPECT_EQ(failures.since(before)->code, Errc::unavailable);
  EXPECT_EQ(failures.since(failures.mark()), nullptr);
}

TEST(Failures, AreOverOnceEverythingIsCommitted) {
  Failures failures;
  const auto handle = failures.mark();
  failures.add(kUnavailable);
  failures.commit_ended(failures.mark(), {});
  EXPECT_EQ(failures.since(handle), nullptr);
}

TEST(Failures, OfACommitAreNews) {
  Failures failures;
  const auto handle = failures.mark();
  failures.commit_ended(failures.mark(), kFull);
  ASSERT_NE(failures.since(handle), nullptr);
  EXPECT_EQ(failures.since(handle)->code, Errc::disk_full);
}

TEST(Failures, DuringACommitOutliveIt) {
  Failures failures;
  const auto handle = failures.mark(), begun = failures.mark();
  failures.add(kFull);
  failures.commit_ended(begun, {});
  ASSERT_NE(failures.since(handle), nullptr) << "a block failed that may have been written during the commit";
  failures.commit_ended(begun, kUnavailable);
  EXPECT_EQ(failures.since(handle)->code, Errc::disk_full) << "the first cause";
}

TEST(Failures, ThatLostDataStay) {
  Failures failures;
  const auto handle = failures.mark();
  failures.lose_data();
  failures.commit_ended(failures.mark(), kFull);
  failures.commit_ended(failures.mark(), {});
  EXPECT_NE(failures.since(handle), nullptr);
}

TEST(Failures, AfterALossAreOverForLaterHandlesOnceEverythingIsCommitted) {
  Failures failures;
  const auto earlier = failures.mark();
  failures.lose_data();
  failures.add(kFull);
  const auto later = failures.mark();
  failures.add(kUnavailable);
  failures.commit_ended(failures.mark(), {});
  EXPECT_NE(failures.since(earlier), nullptr);
  EXPECT_EQ(failures.since(later), nullptr);
  EXPECT_FALSE(failures.has_lost_data_since(later));
}

TEST(Failures, ASessionTakesAlongItsHandlesAndEarlierOnes) {
  Failures failures;
  EXPECT_TRUE(failures.check_not_fenced(1));
  const auto handle = failures.mark();
  failures.fence(2, kUnavailable);
  EXPECT_FALSE(failures.check_not_fenced(1));
  EXPECT_FALSE(failures.check_not_fenced(2));
  EXPECT_TRUE(failures.check_not_fenced(3));
  EXPECT_NE(failures.since(handle), nullptr);
}
}  // namespace

}  // namespace chordfs::fs
