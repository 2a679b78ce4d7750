#include "fuse/fs/core/inode/writing.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
Writing::Moment moment(int second) {
  return {Time{} + std::chrono::seconds(second), second};
}

wire::Attr file_of(std::uint64_t size, std::int64_t mtime) {
  wire::Attr attr;
  attr.set_size(size);
  attr.set_allocated(size);
  attr.set_mtime(mtime);
  attr.set_ctime(mtime);
  return attr;
}

TEST(Writing, IsAsOldAsItsFirstByte) {
  Writing writing;
  writing.write(0, "ab", moment(1));
  writing.write(2, "c", moment(5));
  EXPECT_EQ(writing.since(), moment(1).now);
  EXPECT_EQ(writing.written_at(), 5);
}

TEST(Writing, WhatACommitLeavesIsAsOldAsTheCommit) {
  Writing writing;
  writing.write(0, "ab", moment(1));
  const auto sent = writing.unsent().sealed(writing.seal_all());
  writing.write(2, "c", moment(2));
  writing.committed(sent, std::nullopt, moment(3).now);
  EXPECT_EQ(writing.unsent().bytes(), 1);
  EXPECT_EQ(writing.since(), moment(3).now);
}

TEST(Writing, ShowsTheFileAsItsProgramsLeftIt) {
  Writing writing;
  EXPECT_EQ(writing.shown(file_of(10, 3)).size(), 10);
  writing.write(8, "abcd", moment(7));
  const auto shown = writing.shown(file_of(10, 3));
  EXPECT_EQ(shown.size(), 12);
  EXPECT_EQ(shown.mtime(), 7);
  EXPECT_EQ(shown.ctime(), 7);
  EXPECT_EQ(shown.allocated(), 12) << "not the bytes that lie over others as well";
}

TEST(Writing, AFileThatWasWrittenIsNotOneHole) {
  Writing writing;
  writing.write(1 << 20, "a", moment(7));
  EXPECT_EQ(writing.shown(file_of(0, 3)).allocated(), 1);
}

TEST(Writing, TimesThatAProgramSetStand) {
  Writing writing;
  writing.write(0, "ab", moment(7));
  wire::SetAttr set;
  set.set_mtime(2);
  set.set_mode(0600);
  writing.set(set, moment(8));
  const auto shown = writing.shown(file_of(0, 3));
  EXPECT_EQ(shown.mtime(), 2);
  EXPECT_EQ(shown.mode(), 0600);
  EXPECT_EQ(shown.ctime(), 8);
  EXPECT_EQ(writing.written_at(), 2) << "as the next commit says";
  writing.write(0, "c", moment(9));
  EXPECT_EQ(writing.shown(file_of(0, 3)).mtime(), 9) << "a later write has its own time";
}

TEST(Writing, AClockThatIsBehindDoesNotHideAChange) {
  Writing writing;
  writing.write(0, "ab", moment(1));
  EXPECT_EQ(writing.shown(file_of(0, 3)).ctime(), 4);
}

TEST(Writing, GrowsByWhatIsUnsent) {
  Writing writing;
  writing.write(0, "abc", moment(1));
  EXPECT_EQ(writing.grown(), 3);
  EXPECT_EQ(writing.grown(), 0);
  wire::SetAttr set;
  set.set_mode(0600);
  writing.set(set, moment(1));
  EXPECT_EQ(writing.grown(), 1) << "or a file of which only the mode was set would never be committed";
  writing.clear();
  EXPECT_EQ(writing.grown(), -4);
}
}  // namespace

}  // namespace chordfs::fs
