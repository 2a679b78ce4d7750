#include "fuse/fs/core/inode/write_delegation.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
TEST(WriteDelegation, OnlyTheWriterKeepsWhatItWrites) {
  WriteDelegation writer;
  writer.named(std::nullopt, 7);
  EXPECT_EQ(writer.lease(), 0) << "another mount writes the file";
  writer.named(3, 7);
  EXPECT_EQ(writer.lease(), 7);
  EXPECT_EQ(writer.since(), 3);
}

TEST(WriteDelegation, ARecallEndsKeepingUntilEverythingIsGivenBack) {
  WriteDelegation writer;
  writer.named(3, 7);
  writer.recalled();
  writer.recalled();
  EXPECT_EQ(writer.lease(), 0);
  writer.given_back();
  writer.named(4, 7);
  EXPECT_EQ(writer.lease(), 0) << "an answer that crosses the second recall does not undo it";
  EXPECT_EQ(writer.since(), 4) << "but the arc has to be told of the end";
  writer.given_back();
  writer.named(5, 7);
  EXPECT_EQ(writer.lease(), 7);
}

TEST(WriteDelegation, TheEndIsToldOnce) {
  WriteDelegation writer;
  writer.named(3, 7);
  EXPECT_EQ(writer.end(), 3);
  EXPECT_EQ(writer.end(), 0);
}

TEST(WriteDelegation, IsForWhoCommitsTwice) {
  WriteDelegation writer;
  EXPECT_FALSE(writer.may_go_on()) << "most files are written once";
  writer.committed();
  EXPECT_TRUE(writer.may_go_on());
  writer.named(5, 7);
  writer.recalled();
  EXPECT_FALSE(writer.may_go_on()) << "another mount waits for the file";
}

TEST(WriteDelegation, TheCommitAfterTheFlushAsksAgain) {
  WriteDelegation writer;
  writer.named(5, 7);
  writer.note_cached_write();
  writer.recalled();
  writer.named(std::nullopt, 0);
  writer.committed();
  EXPECT_TRUE(writer.may_go_on()) << "it waits in the leader's queue";
}

TEST(WriteDelegation, AWriterThatPausesBacksOffUntilItBursts) {
  WriteDelegation writer;
  Time now{};
  const auto write_after = [&](Duration pause) {
    writer.write_begins(now += pause);
    const bool asks = writer.may_go_on();
    writer.committed();
    writer.write_ends(now);
    return asks;
  };
  int requests = 0;
  for (int i = 0; i < 1000; ++i) {
    if (!write_after(10 * kWriterIdleAfter)) continue;
    ++requests;
    writer.named(5, 7);
    writer.note_contention();
    writer.named(std::nullopt, 0);
  }
  EXPECT_GE(requests, 10) << "the other mount may have gone";
  EXPECT_LE(requests, 25);
  EXPECT_TRUE(write_after(kWriterIdleAfter / 2));
}
}  // namespace

}  // namespace chordfs::fs
