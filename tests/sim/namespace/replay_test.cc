// Which cached changes go with a lost one, and conflicts over names.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class ReplayBed : public NameBed {
 public:
  using NameBed::NameBed;
  bool returns_with_loss() {
    EXPECT_EQ(sync(near), Errc::ok);
    network().heal();
    return sync(far) != Errc::ok;
  }
  void append_and_close(const std::string& bytes) {
    const auto handle = open(far, file);
    run(far, [&](FileSystem& files) { return files.append(handle, 3, Bytes::copy(bytes)); });
    run(far, [&](FileSystem& files) { return files.close(handle, 0); });
    close(far, handle);
  }
};
class Replayed : public testing::Test, public ReplayBed {};

TEST(ReplayedName, LeavesTheFileThatAnotherHostHasPutThere) {
  for (const std::string how : {"unlink", "source", "target"}) {
    SCOPED_TRACE(how);
    ReplayBed bed;
    bed.far.cut_off();
    if (how == "unlink") bed.unlink(bed.far);
    if (how == "source") ASSERT_EQ(bed.rename(bed.far, "file", "unused"), Errc::ok);
    if (how == "target") ASSERT_EQ(bed.rename(bed.far, "new", "file"), Errc::ok);
    ASSERT_EQ(bed.rename(bed.near, "file", "aside"), Errc::ok);
    const auto theirs = Bed::make(bed.near, bed.dir, "file");
    EXPECT_TRUE(bed.returns_with_loss());
    EXPECT_EQ(NameBed::ino_at(bed.far, {bed.dir, "file"}), theirs);
    EXPECT_EQ(bed.read(bed.far, "aside"), "111");
    EXPECT_EQ(bed.read(bed.far, "new"), "222");
  }
}

TEST_F(Replayed, ALossIsPassedOnThroughAChainOfChanges) {
  const auto other = ino_at(far, {dir, "new"});
  far.cut_off();
  write(far, "444");
  ASSERT_EQ(move(far, {dir, "file"}, {dir, "new"}, Rename::exchange), Errc::ok);
  setattr(far, other, {.size = 0});
  write(near, "333");
  EXPECT_TRUE(returns_with_loss());
  EXPECT_EQ(read(near), "333");
  EXPECT_EQ(read(near, "new"), "222");
}

TEST_F(Replayed, AnAppendIsLostWithTheTruncationBeforeIt) {
  far.cut_off();
  set(far, {.size = 0});
  append_and_close("tail");
  write(near, "333");
  EXPECT_TRUE(returns_with_loss());
  EXPECT_EQ(read(near), "333");
}

TEST(ReplayedXattr, IsLostWithoutTheWriteBehindIt) {
  for (const bool removes : {false, true}) {
    ReplayBed bed;
    ASSERT_EQ(NameBed::setxattr(bed.far, bed.file, "user.a", ""), Errc::ok);
    ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
    const auto change = [&](Visitor& host, bool is_removal) {
      Bed::run(host, [&](FileSystem& files) {
        return is_removal ? files.remove_xattr(bed.file, "user.a")
                          : files.set_xattr(bed.file, "user.a", "1", SetXattr::any);
      });
    };
    bed.far.cut_off();
    change(bed.far, removes);
    bed.write(bed.far, "444");
    change(bed.near, !removes);
    EXPECT_TRUE(bed.returns_with_loss());
    EXPECT_EQ(bed.read(bed.near), "444");
  }
}

TEST_F(Replayed, ABatchIsCheckedIfOnlyItsSecondDirectoryWasRevoked) {
  const auto other = make(far, kRootIno, "other", kNewDirectory);
  ASSERT_TRUE(gets_delegation(other));
  ASSERT_EQ(sync(far), Errc::ok);
  far.cut_off();
  make(far, other, "first");
  set(far, {.mode = 0666});
  set(near, {.mode = 0600});
  EXPECT_TRUE(returns_with_loss());
  EXPECT_EQ(stat().mode(), 0600U);
  EXPECT_TRUE(lookup(near, other, "first"));
}

TEST_F(Replayed, AnAppendDoesNotTurnTheMtimeBack) {
  far.cut_off();
  append_and_close("tail");
  write(near, "333");
  const auto theirs = stat().mtime();
  EXPECT_FALSE(returns_with_loss());
  EXPECT_EQ(read(near), "333tail");
  EXPECT_GE(stat().mtime(), theirs);
}

TEST(ReplayedAppend, HidesNoConflictFromTheChangeBehindIt) {
  for (const std::string how : {"dirty data", "rewrite", "unlink"}) {
    SCOPED_TRACE(how);
    ReplayBed bed;
    bed.far.cut_off();
    const auto handle = Bed::open(bed.far, bed.file);
    for (const unsigned end : {3U, 4U, 5U})
      Bed::run(bed.far, [&](FileSystem& files) { return files.append(handle, end, Bytes::copy("+")); });
    if (how == "dirty data") ASSERT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::ok);
    if (how == "rewrite") bed.write(bed.far, "222");
    if (how == "unlink") bed.unlink(bed.far);
    bed.write(bed.near, "333");
    EXPECT_TRUE(bed.returns_with_loss());
    EXPECT_EQ(bed.read(bed.near).substr(0, 4), "333+");
  }
}

TEST(ReplayBeforeTheCounters, IsDecidedByTheOverwrittenValues) {
  struct Row {
    SetAttributes cached, other;
    bool conflicts = true;
  };
  for (int number = 0; const auto& row : {Row{{.mode = 2}, {.mode = 3}},
                                          {{.uid = 2}, {.uid = 3}},
                                          {{.gid = 2}, {.gid = 3}},
                                          {{.flags = kFlagNoDump}, {.flags = kFlagNoAtime}},
                                          {{.mtime = 2}, {.mtime = 3}},
                                          {{.size = 1}, {.size = 2, .mtime = Bed::kFirstMtime}},
                                          {{.size = 1}, {.mode = 3}, false}}) {
    SCOPED_TRACE(number++);
    ReplayBed bed({.arc_bits = 0, .level = feature::kReplay.first_level});
    bed.far.cut_off();
    bed.set(bed.far, row.cached);
    bed.set(bed.near, row.other);
    EXPECT_EQ(bed.returns_with_loss(), row.conflicts);
  }
}

TEST(ReplayedChange, OfEachKindYieldsToNewContentsAndIsReportedByEachSync) {
  for (const auto level : {feature::kReplay.first_level, kLevelCurrent})
    for (const std::string how : {"truncate", "punch", "utimes", "unlink", "replace", "exchange", "append"}) {
      SCOPED_TRACE(testing::Message() << how << " at level " << level);
      ReplayBed bed({.arc_bits = 0, .level = level});
      bed.far.cut_off();
      if (how == "utimes") bed.set(bed.far, {.mtime = 2});
      const auto handle = Bed::open(bed.far, bed.file);
      if (how == "truncate") bed.set(bed.far, {.size = 1});
      if (how == "punch")
        Bed::run(bed.far, [&](FileSystem& files) { return files.allocate(handle, 0, 9, Allocate::hole); });
      if (how == "unlink") bed.unlink(bed.far);
      if (how == "replace" || how == "exchange")
        ASSERT_EQ(NameBed::move(bed.far, {bed.dir, "file"}, {bed.dir, "new"},
                                how == "replace" ? Rename::plain : Rename::exchange),
                  Errc::ok);
      if (how == "append") bed.append_and_close("+");
      bed.write(bed.near, "333");
      const bool is_lost = how != "append";
      EXPECT_EQ(bed.returns_with_loss(), is_lost);
      EXPECT_EQ(bed.read(bed.far), is_lost ? "333" : "333+");
      EXPECT_EQ(Bed::pread(bed.far, handle) == "io_error", is_lost && how != "utimes");
      EXPECT_EQ(Bed::fsync(bed.far, Bed::open(bed.far, bed.file), bed.file) != Errc::ok, is_lost);
      EXPECT_EQ(Bed::outcome(bed.far, [&](FileSystem& files) { return files.sync_directory(bed.dir); }) != Errc::ok,
                is_lost);
    }
}

TEST(ReplayedChange, OfADirectoryYieldsToANewEntryOrTheSameAttribute) {
  for (const std::string cached : {"rmdir", "chmod"})
    for (const std::string other : {"create", "chmod", "utimes"}) {
      SCOPED_TRACE(testing::Message() << cached << " against " << other);
      ReplayBed bed;
      const auto inner = Bed::make(bed.far, bed.dir, "inner", kNewDirectory);
      ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
      bed.far.cut_off();
      if (cached == "rmdir") ASSERT_EQ(NameBed::rmdir(bed.far, {bed.dir, "inner"}), Errc::ok);
      if (cached == "chmod") NameBed::setattr(bed.far, inner, {.mode = 0777});
      if (other == "create") Bed::make(bed.near, inner, "theirs");
      if (other == "chmod") NameBed::setattr(bed.near, inner, {.mode = 0700});
      if (other == "utimes") NameBed::setattr(bed.near, inner, {.mtime = 3});
      EXPECT_EQ(bed.returns_with_loss(), other == (cached == "rmdir" ? "create" : "chmod"));
    }
}

}  // namespace
}  // namespace chordfs
