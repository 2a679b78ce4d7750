// Handles, inodes of snapshots, quota grants and the mount's identity outlast the worker.
#include "fuse/fs/core/ancestors.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/amount.h"
#include "tests/sim/handoff/supervised.h"

namespace chordfs {
namespace {

bool exists_a_minute_later(Bed& bed, Ino ino) {
  bed.wait(1min);
  return Bed::call(bed.near, [&](FileSystem& files) { return files.get_attributes(ino); }).has_value();
}

TEST_F(Restart, AnUnlinkedFileStaysUntilItsOnlyHandleIsReleased) {
  const auto handle = repeated([&] { return files().open(file, number); }).value().handle;
  restart();
  unlink(near);
  EXPECT_TRUE(exists_a_minute_later(*this, file));
  EXPECT_EQ(pread(handle), "111");
  release(handle);
  restart();
  EXPECT_FALSE(exists_a_minute_later(*this, file));
}

TEST_F(Restart, ARepeatedCreateLeavesOneHandleAlsoForATmpfile) {
  for (const std::string name : {"made", ""}) {
    const auto opened = repeated([&] { return files().create(dir, name, {}, {}, number); }).value();
    ASSERT_EQ(pwrite(opened.handle, "data"), Errc::ok);
    restart();
    if (name.empty()) EXPECT_TRUE(repeated([&] { return files().link(opened.attr.ino(), dir, "made", number); }));
    EXPECT_EQ(read(near, "made"), "data");
    release(opened.handle);
    unlink(near, "made");
    EXPECT_FALSE(exists_a_minute_later(*this, opened.attr.ino()));
  }
}

TEST_F(Restart, NewHandlesAndBlocksDoNotTakeTheNumbersOfOldOnes) {
  std::vector<Handle> handles;
  for (const char letter : {'a', 'b', 'c'}) {
    handles.push_back(open(store({letter}, 100'000, letter)));
    ASSERT_EQ(sync(), Errc::ok);
    restart();
  }
  for (char letter = 'a'; const auto handle : handles) EXPECT_EQ(pread(handle), std::string(100, letter++));
}

TEST_F(RestartWithDirsync, AReadersCloseDoesNotWaitForTheDirtyDataOfAWriter) {
  const auto reader = open(file, Access::read_only), writer = open_as_writer();
  cut_off();
  ASSERT_EQ(pwrite(writer, "dirty"), Errc::ok);
  restart();
  EXPECT_TRUE(syscall([&] { return files().close(reader, 1); }));
  EXPECT_FALSE(syscall([&] { return files().close(writer, 1); }));
}

TEST_F(RestartWithDirsync, AnIdleFileKeepsItsPagesInALaterOutage) {
  for (const bool is_restarted : {false, true})
    for (const auto access : {Access::execute, Access::read_only}) {
      enter_new_directory();
      if (access == Access::read_only) wait(61s);
      const auto handle = open(file, access);
      if (is_restarted) restart();
      const auto dropped = watch_pages();
      for (int i = 0; i < 2; ++i, wait(300ms)) ASSERT_EQ(pread(handle), "111");
      dropped->clear();
      cut_off();
      wait(5s);
      EXPECT_FALSE(dropped->contains(file)) << is_restarted;
      reconnect();
    }
}

TEST_F(RestartWithDirsync, AChangeDoesNotWaitForTheLeasesOfTheLastWorker) {
  ASSERT_EQ(pread(open(file)), "111");
  restart();
  EXPECT_LT(time_of([&] { EXPECT_EQ(rename("new", "file"), Errc::ok); }), 100ms);
}

TEST_F(Restart, ADirectoryBecomesSharedByAnotherMountButNotByAnotherWorker) {
  const auto is_delegated_again = [&] {
    for (int i = 0; i < 40; ++i, wait(10ms)) store(std::to_string(number));
    return time_of([&] { store(std::to_string(number)); }) == 0s;
  };
  restart();
  EXPECT_TRUE(is_delegated_again());
  dir = make(near, kRootIno, "theirs", kNewDirectory);
  make(near, dir, "first");
  store("second");
  skip(1h);
  EXPECT_FALSE(is_delegated_again());
}

TEST_F(Restart, InodesOfASnapshotKeepTheirNumbersAndContents) {
  ASSERT_TRUE(call(near, [&](FileSystem& other) { return take_snapshot(ring_client_of(other), dir, "taken"); }));
  const auto find = [&](Ino parent, const char* name) {
    return syscall([&] { return files().lookup(parent, name); }).value().ino();
  };
  const auto list = find(dir, ".snapshots"), top = find(list, "taken"), old = find(top, "file");
  const auto shown = files().st_ino_of(old);
  const auto handle = open(old);
  write(near, "live");
  restart();
  EXPECT_EQ(pread(handle), "111");
  EXPECT_EQ(pwrite(handle, "x"), Errc::read_only);
  EXPECT_EQ(files().st_ino_of(old), shown);
  EXPECT_EQ(syscall([&] { return files().get_attributes(top); }).value().parent(), list);
  EXPECT_EQ(find(list, "taken"), top);
  EXPECT_EQ(find(top, "file"), old);

  files().forget_snapshots_unless([top](Ino ino) { return ino == top; });
  wait(30s);
  restart();
  EXPECT_FALSE(files().is_in_snapshot(list));
  EXPECT_EQ(pread(handle), "111");
  EXPECT_EQ(find(top, "file"), old);
}

class RestartBelowQuota : public testing::Test, public Supervised {
 protected:
  RestartBelowQuota() : Supervised(Mode::dirsync, {.arc_bits = 2, .keep_deleted = 0s}) {
    configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
    wait(15s);
    wire::SetQuota quota;
    quota.set_dir(dir);
    *quota.mutable_limit() = wire::amount_of(100'000, 0);
    run(near, [&](FileSystem& other) { return other.set_limit(quota); });
    wait(1s);
  }
  const std::string over_half_ = std::string(60'000, 'x');
};

TEST_F(RestartBelowQuota, AnUnusedGrantIsReturned) {
  store("small", 10);
  restart();
  EXPECT_TRUE(call(near, [&](FileSystem& other) { return make_file(other, dir, "large", 99'000, 'x'); }));
}

TEST_F(RestartBelowQuota, TheFirstCallOfAWorkerMeetsTheSealOfADeletedVolume) {
  const auto handle = open(file);
  const auto deleted = make(near, kRootIno, fs::kSealedName, {.type = wire::FILE_DIRECTORY, .mode = fs::kSealedMode});
  const auto volume = make(near, deleted, "volume", kNewDirectory);
  run(near, [&](FileSystem& other) { return other.rename(dir, "file", volume, "file", Rename::plain); });
  const auto first_call = [&](auto work) {
    restart();
    files().work_for_csi();
    return name_of(syscall(work).code());
  };
  EXPECT_EQ(first_call([&] { return files().write(handle, 0, Bytes::copy("2"), number); }), "read_only");
  EXPECT_EQ(first_call([&] { return files().allocate(handle, 0, 1, Allocate::hole, number); }), "read_only");
  EXPECT_EQ(first_call([&] { return files().set_attributes(file, {.size = 0}, number); }), "read_only");
  EXPECT_EQ(first_call([&] { return files().set_xattr(file, "user.a", "", SetXattr::any, number); }), "read_only");
  EXPECT_EQ(first_call([&] { return files().unlink(volume, "file", number); }), "read_only");
  EXPECT_EQ(pread(handle), "111");
}

TEST_F(RestartBelowQuota, ARepeatedAppendIsChargedOnce) {
  const auto handle = open(file);
  EXPECT_TRUE(repeated([&] { return files().append(handle, 3, Bytes::copy(over_half_), 0, number); }));
  EXPECT_EQ(append(handle, over_half_), Errc::over_quota);
  EXPECT_EQ(stat().size(), 60'003U);
}

TEST_F(RestartBelowQuota, InheritedDirtyDataCounts) {
  const auto other = open(store("other")), handle = open_as_writer();
  ASSERT_EQ(append(handle, over_half_), Errc::ok);
  restart();
  EXPECT_EQ(append(other, over_half_), Errc::over_quota);
}

TEST_F(RestartBelowQuota, WhatTheLastWorkerHasJustWrittenInAnotherArcCounts) {
  const auto handle = open(file);
  const auto limited = dir;
  while (files().client().arc_of_ino(dir) == files().client().arc_of_ino(limited))
    dir = syscall([&] { return files().make(limited, std::to_string(number), kNewDirectory, {}); }).value().ino();
  wait(500ms);
  // A larger write would make the worker settle its usage itself.
  store("far", 1000);
  restart();
  EXPECT_EQ(append(handle, std::string(99'500, 'x')), Errc::over_quota);
  EXPECT_EQ(append(handle, std::string(98'500, 'x')), Errc::ok);
}

}  // namespace
}  // namespace chordfs
