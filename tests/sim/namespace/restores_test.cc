// Inodes that leave a directory and enter one: their file handles, the trash and quotas.
#include "proto/wire/posix/amount.h"
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class Restores : public NameTest {
 protected:
  Restores() : NameTest({.arc_bits = 1, .keep_deleted = 1h}) {}

  std::vector<Removed> trash_of(Ino parent, const std::string& name = {}) {
    EXPECT_EQ(sync(far), Errc::ok);
    return call(far, [&](FileSystem& files) { return list_removed(files.client(), parent, name); }).value();
  }
  Errc restore(const Removed& removed, const Place& to) {
    return outcome(far, [&](FileSystem& files) { return files.restore(removed, to.dir, to.name); });
  }
  Errc restore(const Place& place) { return restore(trash_of(place.dir, place.name).at(0), place); }
};

// A kernel takes a directory of a generation that it has seen removed for dead.
TEST_F(Restores, ADirectoryGetsANewGenerationEachTimeAndAFileKeepsItsOwn) {
  const auto inner = make(far, dir, "inner", kNewDirectory);
  for (const unsigned round : {1U, 2U}) {
    ASSERT_EQ(rmdir(far, {dir, "inner"}), Errc::ok);
    unlink(far);
    for (const auto* name : {"inner", "file"}) ASSERT_EQ(restore({dir, name}), Errc::ok);
    EXPECT_EQ(getattr(far, inner).value().writer(), 0U);
    for (auto* host : {&far, &near}) {
      EXPECT_EQ(lookup(*host, dir, "inner").value().revivals(), round);
      EXPECT_EQ(lookup(*host, dir, "file").value().revivals(), 0U);
    }
  }
}

TEST_F(Restores, AFileHandleFollowsItsInodeAndIsStaleInTheTrash) {
  const auto inner = make(far, dir, "inner", kNewDirectory);
  ASSERT_EQ(ino_at(near, {dir, "inner"}), inner);
  EXPECT_EQ(ino_at(near, {inner, ".."}), dir);
  EXPECT_EQ(lookup(near, file, "..").code(), Errc::not_directory);
  ASSERT_EQ(rmdir(far, {dir, "inner"}), Errc::ok);
  unlink(far);
  for (const auto& place : {Place{file, "."}, {inner, "."}, {inner, ".."}})
    EXPECT_EQ(lookup(near, place.dir, place.name).code(), Errc::bad_handle);
  ASSERT_EQ(restore(trash_of(dir, "inner").at(0), {kRootIno, "back"}), Errc::ok);
  EXPECT_EQ(ino_at(near, {inner, "."}), inner);
  EXPECT_EQ(ino_at(near, {inner, ".."}), kRootIno);
}

TEST_F(Restores, AFileThatIsRemovedAgainGoesAfterFourMoreRemovalsOfItsName) {
  set_dirsync();
  unlink(far);
  ASSERT_EQ(restore({dir, "file"}), Errc::ok);
  unlink(far);
  const auto removed = trash_of(dir).at(0);
  for (int i = 0; i < 4; ++i) {
    make(far, dir, "file");
    unlink(far);
  }
  wait(60s);
  EXPECT_EQ(restore(removed, {dir, "file"}), Errc::not_found);
  wire::Query usage;
  usage.mutable_arc_usage();
  std::uint64_t inodes = 0;
  for (const ArcNumber arc : {0U, 1U})
    inodes += call(near, [&](FileSystem& files) { return files.client().query(arc, usage); }).value().inodes();
  EXPECT_EQ(inodes, 3U) << "the trash does not count";
}

TEST_F(Restores, AMirrorLeavesNothingToRestore) {
  const auto inner = make(far, dir, "inner", kNewDirectory), other = ino_at(far, {dir, "new"});
  files_of(near).work_for_mirror();
  ASSERT_EQ(rename(near, "new", "file"), Errc::ok);
  unlink(near);
  ASSERT_EQ(rmdir(near, {dir, "inner"}), Errc::ok);
  wait(60s);
  EXPECT_TRUE(trash_of(dir).empty());
  for (const auto ino : {file, other, inner}) EXPECT_EQ(getattr(far, ino).code(), Errc::bad_handle);
}

TEST_F(Restores, ARenameLeavesOnlyWhatItReplacesInTheTrash) {
  const auto other = directory_in(0), theirs = make(far, other, "file");
  ASSERT_EQ(move(far, {dir, "file"}, {other, "file"}, Rename::exchange), Errc::ok);
  EXPECT_EQ(stat().parent(), other);
  EXPECT_EQ(getattr(near, theirs).value().parent(), dir);
  ASSERT_EQ(rename(far, "file", "moved"), Errc::ok);
  run(far, [&](FileSystem& files) { return files.rename(dir, "moved", other, "file", Rename::plain, Caller()); });
  EXPECT_TRUE(trash_of(dir).empty());
  ASSERT_EQ(trash_of(other).size(), 1U);
  EXPECT_EQ(restore({other, "file"}), Errc::exists);
  const auto removed_at = stat().ctime();
  EXPECT_EQ(restore(trash_of(other).at(0), {directory_in(1), "back"}), Errc::ok);
  EXPECT_GT(stat().ctime(), removed_at);
  wait(100ms);  // The other arcs finish the transaction after its answer.
  EXPECT_TRUE(trash_of(other).empty());
}

class InodeQuota : public Restores {
 protected:
  InodeQuota() {
    configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
    wait(15s);
    limit_to(2);
  }
  void limit_to(std::uint64_t inodes) {
    wire::SetQuota quota;
    quota.set_dir(dir);
    *quota.mutable_limit() = wire::amount_of(0, inodes);
    run(near, [&](FileSystem& files) { return files.set_limit(quota); });
    wait(1s);
  }

  const Ino outside_ = directory_in(0);
};

TEST_F(InodeQuota, ThatIsFullRefusesOnlyWhatAddsAnInode) {
  ASSERT_EQ(mknod(far, {dir, "third"}).code(), Errc::over_quota);
  ASSERT_EQ(link(far, file, {dir, "link"}), Errc::ok);
  unlink(far, "link");
  EXPECT_EQ(restore({dir, "link"}), Errc::ok);
  make(far, outside_, "source");
  EXPECT_EQ(move(far, {outside_, "source"}, {dir, "file"}, Rename::no_replace), Errc::exists);
  EXPECT_EQ(move(far, {dir, "new"}, {outside_, "new"}), Errc::ok);
  EXPECT_TRUE(mknod(far, {dir, "third"}));
}

TEST_F(InodeQuota, CountsAFileUntilItsLastNameThereIsGone) {
  const auto later = directory_in(1);
  ASSERT_EQ(link(far, file, {dir, "second"}), Errc::ok);
  unlink(far);
  EXPECT_EQ(mknod(far, {dir, "made"}).code(), Errc::over_quota);
  ASSERT_EQ(link(far, file, {later, "third"}), Errc::ok);
  unlink(far, "second");
  EXPECT_TRUE(mknod(far, {dir, "made"}));
}

TEST_F(InodeQuota, AWhiteoutBelongsToTheOldDirectory) {
  setattr(far, outside_, {.mode = 02777, .gid = 7});
  make(far, outside_, "source");
  limit_to(3);
  run(far, [&](FileSystem& files) { return files.rename(outside_, "source", dir, "moved", Rename::plain, Caller()); });
  EXPECT_EQ(lookup(near, outside_, "source").value().gid(), 7U);
}

TEST_F(InodeQuota, AMovedTreeIsChargedWhatAnotherMountHasJustMadeInAnotherArc) {
  const auto top = make(far, outside_, "top", kNewDirectory),
             origin = directory_in(1 - files_of(far).client().arc_of_ino(top));
  for (const auto* name : {"a", "b"}) make(near, origin, name);
  limit_to(4);
  for (const auto* name : {"a", "b"}) ASSERT_EQ(move(near, {origin, name}, {top, name}), Errc::ok);
  ASSERT_EQ(move(far, {outside_, "top"}, {dir, "top"}), Errc::over_quota);
  limit_to(5);
  EXPECT_EQ(move(far, {outside_, "top"}, {dir, "top"}), Errc::ok);
}

TEST_F(InodeQuota, AppliesAtOnceToADirectoryThatIsRestoredIntoIt) {
  limit_to(3);
  const auto inner = make(far, outside_, "inner", kNewDirectory);
  make(far, inner, "first");
  ASSERT_EQ(remove(far, {inner, "first"}), Errc::ok);
  ASSERT_EQ(rmdir(far, {outside_, "inner"}), Errc::ok);
  ASSERT_EQ(restore(trash_of(outside_).at(0), {dir, "inner"}), Errc::ok);
  EXPECT_EQ(restore({inner, "first"}), Errc::over_quota);
}

}  // namespace
}  // namespace chordfs
