// What an unlock, an fsync and the sync of a whole mount flush, and which losses they report.
#include <gtest/gtest.h>

#include "tests/fuse/fs/forwarding_client.h"
#include "tests/fuse/fs/leased_client.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {
namespace {

/// The next sync finds out about a power cut, if the test has set one.
class RelaxedClient final : public ForwardingClient {
 public:
  using ForwardingClient::ForwardingClient;

  bool relaxed() const override { return true; }
  void lease(LeaseHolder& holder) override { holder_ = &holder; }
  awaitable<Result<void>> sync(ArcNumber) override { return sync_changes(); }
  awaitable<Result<void>> sync_changes() override {
    if (const auto found = std::exchange(rollback, std::nullopt)) holder_->rolled_back(*found);
    co_return Result<void>();
  }

  std::optional<Rollback> rollback;

 private:
  LeaseHolder* holder_ = nullptr;
};

class Flushes : public FileSystemTest {
 protected:
  void SetUp() override {
    a.save(root, "file", "old");
    a.save(root, "other", "old");
    file = a.ino(root, "file");
    other = a.ino(root, "other");
    ASSERT_TRUE(world.run(files.start("flushes")));
    handle = open_delegated(file);
  }
  void TearDown() override {
    world.run(files.stop());
    FileSystemTest::TearDown();
  }

  Handle open(Ino ino) { return world.run(files.open(ino)).value().handle; }
  void write(Handle through, std::string_view bytes) {
    ASSERT_TRUE(world.run(files.write(through, 0, Bytes::copy(bytes))));
  }
  /// The second commit gets the write delegation, without which no data stays dirty.
  Handle open_delegated(Ino ino) {
    const auto opened = open(ino);
    write(opened, "old");
    write(opened, "old");
    return opened;
  }
  Errc lock(wire::FileLock::Type type, std::uint64_t owner = 1) {
    wire::FileLock wanted;
    wanted.set_type(type);
    wanted.set_owner(owner);
    wanted.set_end(99);
    return world.run(files.lock(handle, wanted, nullptr)).code();
  }
  Errc fsync(Handle through, Ino ino) { return world.run(files.sync(through, ino)).code(); }
  Errc sync_all() { return world.run(files.sync_all()).code(); }
  void fill_ring() {
    ring.fault = [](std::string_view call) -> Result<void> {
      if (call == "put_block") return Error{Errc::disk_full, "injected"};
      return {};
    };
  }

  LocalClient local{world.runtime(), ring};
  LeasedClient leased{local};
  RelaxedClient client{leased};
  FileSystem files{client};
  Ino file = 0, other = 0;
  Handle handle = 0;
};

TEST_F(Flushes, ReleaseOfADelegatedLockCommitsDirtyData) {
  for (const auto release : {wire::FileLock::NONE, wire::FileLock::SHARED}) {
    const auto contents = pattern(10, release + 1);
    ASSERT_EQ(lock(wire::FileLock::EXCLUSIVE), Errc::ok);
    write(handle, contents);
    ASSERT_NE(b.load(file), contents) << "the data is dirty";
    ASSERT_EQ(lock(release), Errc::ok);
    EXPECT_EQ(b.load(file), contents);
  }
}

TEST_F(Flushes, UnlockOfACleanFileSendsNothing) {
  ASSERT_EQ(lock(wire::FileLock::EXCLUSIVE), Errc::ok);
  const auto before = ring.calls;
  ASSERT_EQ(lock(wire::FileLock::NONE), Errc::ok);
  EXPECT_EQ(ring.calls, before);
}

TEST_F(Flushes, LockStaysUntilItsDataIsCommitted) {
  const auto contents = pattern(300 << 10);
  ASSERT_EQ(lock(wire::FileLock::EXCLUSIVE), Errc::ok);
  fill_ring();
  write(handle, contents);
  EXPECT_EQ(lock(wire::FileLock::NONE), Errc::disk_full);
  EXPECT_EQ(lock(wire::FileLock::EXCLUSIVE, 2), Errc::would_block);
  ring.fault = nullptr;
  EXPECT_EQ(lock(wire::FileLock::NONE), Errc::ok);
  EXPECT_TRUE(b.load(file) == contents);
  EXPECT_EQ(lock(wire::FileLock::EXCLUSIVE, 2), Errc::ok);
}

TEST_F(Flushes, FailedWriteIsNotAppliedLater) {
  const auto record = Bytes::copy(pattern(300 << 10));
  const auto log = open(other);
  fill_ring();
  EXPECT_EQ(world.run(files.write(log, 0, record)).code(), Errc::disk_full);
  EXPECT_EQ(world.run(files.append(log, 3, record, 0)).code(), Errc::disk_full);
  EXPECT_EQ(world.run(files.read(log, 0, 10)).value().view(), "old");
  ring.fault = nullptr;
  EXPECT_TRUE(world.run(files.append(log, 3, record, 0)));
  EXPECT_EQ(fsync(log, other), Errc::ok);
  EXPECT_TRUE(b.load(other) == "old" + std::string(record.view()));
}

TEST_F(Flushes, FailedSynchronousWriteIsNotAppliedLaterUnderADelegation) {
  fill_ring();
  const auto record = Bytes::copy(pattern(300 << 10));
  EXPECT_EQ(world.run(files.append(handle, 3, record, 0, 0, Source::synchronous_call)).code(), Errc::disk_full);
  ring.fault = nullptr;
  EXPECT_EQ(fsync(handle, file), Errc::ok);
  EXPECT_EQ(b.load(file), "old");
}

TEST_F(Flushes, FailedAppendInPartsIsAShortWrite) {
  const auto part = pattern(300 << 10);
  const auto log = open(other);
  fill_ring();
  ASSERT_TRUE(world.run(files.append(log, 3, Bytes::copy(part), part.size())));
  for (int attempt = 0; attempt < 4; ++attempt)
    EXPECT_EQ(world.run(files.append(log, 3 + part.size(), Bytes::copy(part), 0)).code(), Errc::disk_full);
  ring.fault = nullptr;
  EXPECT_EQ(fsync(log, other), Errc::ok);
  EXPECT_TRUE(b.load(other) == "old" + part);
}

TEST_F(Flushes, MappedPagesThatFindNoSpaceKeepTheLock) {
  const auto pages = pattern(300 << 10);
  handle = open(other);
  ASSERT_EQ(lock(wire::FileLock::EXCLUSIVE), Errc::ok);
  fill_ring();
  for (const std::size_t offset : {std::size_t{0}, pages.size()})
    EXPECT_TRUE(world.run(files.write(handle, offset, Bytes::copy(pages), 0, Source::mapping)));
  EXPECT_EQ(lock(wire::FileLock::NONE), Errc::disk_full);
  ring.fault = nullptr;
  EXPECT_EQ(lock(wire::FileLock::NONE), Errc::ok);
  EXPECT_TRUE(b.load(other) == pages + pages);
}

TEST_F(Flushes, PagesWithoutALeaseAreDroppedBeforeTheWriteDelegationEnds) {
  std::vector<std::string> events;
  files.when_pages_are_old([&](Ino) { events.emplace_back("drop"); }, [](Ino) -> awaitable<void> { co_return; });
  const auto second = open(file);
  write(handle, "new");
  events.clear();
  ring.fault = [&](std::string_view call) {
    if (call == "transact") events.emplace_back(call);
    return Result<void>();
  };
  world.run(files.release(second));
  EXPECT_EQ(events, (std::vector<std::string>{"drop", "transact"}));
  ring.fault = nullptr;
  files.when_pages_are_old([](Ino) {}, nullptr);
}

TEST_F(Flushes, PagesWithoutALeaseAreDroppedWhenAFailedTruncationEndsTheWriteDelegation) {
  int drops = 0;
  files.when_pages_are_old([&](Ino) { ++drops; }, [](Ino) -> awaitable<void> { co_return; });
  write(handle, "new");
  ASSERT_EQ(fsync(handle, file), Errc::ok);
  drops = 0;
  ring.fault = [](std::string_view) -> Result<void> { return Error{Errc::unavailable, "injected"}; };
  EXPECT_FALSE(world.run(files.set_attributes(file, {.size = 2})));
  ring.fault = nullptr;
  world.run_for(1s);
  EXPECT_EQ(drops, 1);
  files.when_pages_are_old([](Ino) {}, nullptr);
}

TEST_F(Flushes, TheLastReleaseOfAnUnlinkedFileCommitsItsMappedPages) {
  const auto theirs = b.open(file);
  ASSERT_TRUE(world.run(files.unlink(root, "file")));
  ASSERT_TRUE(world.run(files.write(handle, 0, Bytes::copy("new"), 0, Source::mapping)));
  world.run(files.release(handle));
  EXPECT_EQ(b.load(file), "new");
  b.run(b.files().release(theirs));
}

TEST_F(Flushes, DirtyDataThatCannotBeStoredStopsNeitherAReaderNorItsTruncation) {
  const auto reader = world.run(files.open(file, 0, Access::read_only)).value().handle;
  ASSERT_EQ(fsync(handle, file), Errc::ok);
  fill_ring();
  ASSERT_TRUE(world.run(files.write(handle, 3, Bytes::copy(pattern(300 << 10)))));
  ASSERT_EQ(fsync(handle, file), Errc::disk_full);
  EXPECT_EQ(world.run(files.read(reader, 0, 3)).value().view(), "old");
  EXPECT_TRUE(world.run(files.close(reader, 1)));
  EXPECT_TRUE(world.run(files.set_attributes(file, {.size = 2, .mtime_now = true})));
  EXPECT_EQ(b.load(file), "ol");
}

TEST_F(Flushes, SyncOfTheMountCommitsAllOpenFilesEvenIfOneFails) {
  const auto contents = pattern(300 << 10);
  const auto second = open_delegated(other);
  fill_ring();
  write(handle, contents);
  write(second, "new");
  EXPECT_EQ(sync_all(), Errc::disk_full);
  EXPECT_EQ(b.load(other), "new");
  ring.fault = nullptr;
  EXPECT_EQ(sync_all(), Errc::ok);
  EXPECT_TRUE(b.load(file) == contents);
}

TEST_F(Flushes, FsyncReportsALossWhoseErrorACloseHasTaken) {
  write(handle, "lost");
  ring.fault = [](std::string_view) -> Result<void> { return Error{Errc::file_too_large, "injected"}; };
  EXPECT_FALSE(world.run(files.close(handle, 1)));
  ring.fault = nullptr;
  EXPECT_NE(fsync(handle, file), Errc::ok);
  EXPECT_EQ(fsync(handle, file), Errc::ok);
}

TEST_F(Flushes, HandlesThatAreReleasedTogetherReportTheirLoss) {
  const auto second = open(file);
  ASSERT_EQ(lock(wire::FileLock::EXCLUSIVE), Errc::ok);
  fill_ring();
  write(handle, pattern(300 << 10));
  for (const auto one : {handle, second}) world.spawn("release", files.release(one));
  world.run_for(1min);
  ring.fault = nullptr;
  ASSERT_EQ(b.load(file), "old");
  EXPECT_EQ(fsync(open(file), file), Errc::io_error);
  EXPECT_NE(sync_all(), Errc::ok);
}

TEST_F(Flushes, UnmountReportsAClosedFileThatFoundNoSpace) {
  const auto opened = a.create(root, "new");
  fill_ring();
  a.write(opened, 0, pattern(2 << 20));
  world.run(a.files().release(opened));
  ring.fault = nullptr;
  world.run(a.files().stop());
  EXPECT_EQ(a.files().final_flush().code(), Errc::io_error);
}

TEST_F(Flushes, RollbackIsReportedOnceByEachHandleOfTheFileAndByTheMount) {
  const auto second = open(file), untouched = open(other);
  write(handle, "new");
  client.rollback = {.arc = client.arc_of_ino(file), .changed = {file}, .written = {file}};
  for (const auto expected : {Errc::io_error, Errc::ok}) {
    EXPECT_EQ(fsync(handle, file), expected);
    EXPECT_EQ(fsync(second, file), expected);
    EXPECT_EQ(fsync(untouched, other), Errc::ok);
    EXPECT_EQ(sync_all(), expected);
  }
  write(handle, "again");
  EXPECT_EQ(fsync(handle, file), Errc::ok);
  EXPECT_EQ(b.load(file), "again");
}

TEST_F(Flushes, RollbackOfAClosedFileFailsItsNextFsync) {
  client.rollback = {.arc = client.arc_of_ino(other), .changed = {other}, .written = {other}};
  EXPECT_EQ(fsync(handle, file), Errc::ok);
  const auto later = open(other);
  EXPECT_EQ(fsync(later, other), Errc::io_error);
  EXPECT_EQ(fsync(later, other), Errc::ok);
}

TEST_F(Flushes, RollbackOfWhatWasOnlyReadIsNoError) {
  client.rollback = {.arc = client.arc_of_ino(file)};
  EXPECT_EQ(fsync(handle, file), Errc::ok);
  EXPECT_EQ(sync_all(), Errc::ok);
}

TEST_F(Flushes, RollbackFailsTheSyncOfAMountWithoutOpenFiles) {
  world.run(files.release(handle));
  client.rollback = {.arc = client.arc_of_ino(file), .changed = {root}};
  EXPECT_EQ(sync_all(), Errc::io_error);
  EXPECT_EQ(sync_all(), Errc::ok);
}

}  // namespace
}  // namespace chordfs
