// Blocks that cannot be stored, answers that do not come, sessions that end.
#include "fuse/fs/data/write_behind.h"
#include "tests/fuse/fs/forwarding_client.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs {

namespace {
struct InterruptedClient : ForwardingClient {
  using ForwardingClient::ForwardingClient;
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    if (const auto once = std::exchange(before_send, nullptr)) CO_TRY_VOID(co_await once());
    co_return co_await ForwardingClient::send(std::move(transaction), std::move(how));
  }
  /// Runs before the next transaction, which fails with its error.
  std::function<awaitable<Result<void>>()> before_send;
};

class Faults : public FileSystemTest {
 protected:
  /// From now on these calls fail with this code.
  void fail(std::string call, Errc code) {
    ring.fault = [call = std::move(call), code](std::string_view name) -> Result<void> {
      if (name == call) return Error{code, "injected"};
      return {};
    };
  }
  void mend() { ring.fault = nullptr; }
  Errc flush(Handle handle) { return a.run(a.files().flush(handle)).code(); }
  Errc write(Handle handle, std::uint64_t offset, std::string_view bytes) {
    return a.run(a.files().write(handle, offset, Bytes::copy(bytes))).code();
  }
};

TEST_F(Faults, BlockThatCannotBeStoredIsReportedAndTriedAgain) {
  auto handle = a.create(root, "f");
  fail("put_block", Errc::disk_full);
  auto contents = pattern(3 << 20);
  a.write(handle, 0, contents);
  EXPECT_EQ(flush(handle), Errc::disk_full);
  EXPECT_EQ(flush(handle), Errc::disk_full);
  EXPECT_TRUE(a.read(handle, 0, contents.size()) == contents);
  mend();
  EXPECT_EQ(flush(handle), Errc::ok);
  EXPECT_TRUE(b.load(b.ino(root, "f")) == contents);
  a.close(handle);
}

TEST_F(Faults, FailureBehindTheBackIsReportedOnceByEachHandle) {
  auto first = a.create(root, "f");
  auto second = a.open(a.ino(root, "f"));
  fail("put_block", Errc::disk_full);
  a.write(first, 0, pattern(2 << 20));
  world.run_for(100ms);
  EXPECT_EQ(write(first, 3 << 20, "x"), Errc::disk_full);
  EXPECT_EQ(write(first, 3 << 20, "x"), Errc::ok);
  EXPECT_EQ(write(second, 3 << 20, "x"), Errc::disk_full);
  EXPECT_EQ(write(second, 3 << 20, "x"), Errc::ok);
  mend();
  a.close(first);
  a.close(second);
}

TEST_F(Faults, FailureThatWasMadeGoodIsNotReported) {
  auto handle = a.create(root, "f");
  fail("put_block", Errc::unavailable);
  a.write(handle, 0, pattern(2 << 20));
  world.run_for(100ms);
  mend();
  EXPECT_EQ(flush(handle), Errc::ok);
  EXPECT_EQ(write(handle, 0, "x"), Errc::ok);
  a.close(handle);
}

TEST_F(Faults, BlocksThatNoCommitNamedAreDeletedAfterTheLastClose) {
  auto handle = a.create(root, "f");
  int stored = 0;
  ring.fault = [&stored](std::string_view name) -> Result<void> {
    if (name == "put_block" && ++stored > 2) return Error{Errc::disk_full, "injected"};
    return {};
  };
  a.write(handle, 0, pattern(5 << 20));
  EXPECT_EQ(flush(handle), Errc::disk_full);
  EXPECT_EQ(ring.blocks().size(), 2U);
  a.run([](Mount& mount, Handle h) -> awaitable<int> {
    co_await mount.files().release(h);
    co_return 0;
  }(a, handle));
  world.run_for(1s);
  EXPECT_TRUE(ring.blocks().empty());
}

TEST_F(Faults, DataThatNobodyCouldStoreGoesWithTheLastHandle) {
  auto handle = a.create(root, "f");
  fail("put_block", Errc::disk_full);
  a.write(handle, 0, pattern(2 << 20));
  EXPECT_EQ(flush(handle), Errc::disk_full);
  a.run([](Mount& mount, Handle h) -> awaitable<int> {
    co_await mount.files().release(h);
    co_return 0;
  }(a, handle));
  mend();
  EXPECT_EQ(a.attr(a.ino(root, "f")).size(), 0);
}

TEST_F(Faults, CommitOfUnknownOutcomeNeverNamesItsBlocksAgain) {
  auto handle = a.create(root, "f");
  auto contents = pattern(2 << 20);
  a.write(handle, 0, contents);
  world.run_for(100ms);
  auto before = ring.blocks();
  fail("transact", Errc::unavailable);
  EXPECT_EQ(flush(handle), Errc::unavailable);
  mend();
  EXPECT_EQ(flush(handle), Errc::ok);
  EXPECT_EQ(ring.blocks().size(), 2 * before.size());
  EXPECT_TRUE(b.load(b.ino(root, "f")) == contents);
  a.close(handle);
}

TEST_F(Faults, BlocksThatTheArcCallsDeadAreUploadedAgain) {
  const auto handle = a.create(root, "f");
  const auto contents = pattern(2 << 20);
  a.write(handle, 0, contents);
  world.run_for(100ms);
  ring.collect_garbage(a.client().last_session(), *a.client().hold_blocks());
  ASSERT_TRUE(ring.blocks().empty());
  EXPECT_EQ(flush(handle), Errc::ok);
  EXPECT_TRUE(b.load(b.ino(root, "f")) == contents);
  a.close(handle);
}

TEST_F(Faults, LowWaterMarkPassesAbandonedBlocksButNoUpload) {
  const auto collect = [this] { ring.collect_garbage(a.client().last_session(), a.client().low_water_mark()); };
  const auto handle = a.create(root, "f");
  const auto contents = pattern(2 << 20);
  a.write(handle, 0, contents);
  world.run_for(100ms);
  collect();
  ASSERT_EQ(ring.blocks().size(), 2U);
  fail("transact", Errc::unavailable);
  EXPECT_EQ(flush(handle), Errc::unavailable);
  mend();
  EXPECT_EQ(flush(handle), Errc::ok);
  ASSERT_EQ(ring.blocks().size(), 4U);
  collect();
  EXPECT_EQ(ring.blocks().size(), 2U);
  EXPECT_TRUE(b.load(b.ino(root, "f")) == contents);
  a.close(handle);
}

TEST_F(Faults, RestOfAHalfCommittedBlockOutlivesTheCommittedPart) {
  constexpr std::size_t kStride = 512, kFar = 4 << 20;
  const auto record = pattern(300), large = pattern(1 << 20);
  const auto handle = a.create(root, "f");
  for (std::size_t i = 0; i <= fs::kExtentsPerCommit; ++i) a.write(handle, i * kStride, record);
  fail("put_block", Errc::disk_full);
  a.write(handle, kFar, large);
  world.run_for(10ms);
  // The block of the records is stored for the first commit. The second commit fails on the large block.
  ring.fault = [this](std::string_view name) -> Result<void> {
    if (name == "put_block" && !ring.blocks().empty()) return Error{Errc::disk_full, "injected"};
    return {};
  };
  EXPECT_EQ(flush(handle), Errc::disk_full);
  mend();

  const auto last = fs::kExtentsPerCommit * kStride;
  const auto other = b.open(b.ino(root, "f"));
  b.write(other, 0, pattern(last, 2));
  b.close(other);
  a.close(handle);
  const auto contents = b.load(b.ino(root, "f"));
  ASSERT_EQ(contents.size(), kFar + large.size());
  EXPECT_TRUE(contents.substr(last, record.size()) == record);
}

/// A third mount has a file open, and the test can step in before that mount's next transaction.
class InterruptedCommit : public FileSystemTest {
 protected:
  void SetUp() override {
    ino = a.make_file(root, "f").ino();
    ASSERT_TRUE(a.run(files.start("c")));
    handle = a.run(files.open(ino))->handle;
  }

  InterruptedClient client{a.client()};
  FileSystem files{client};
  Ino ino = 0;
  Handle handle = 0;
};

TEST_F(InterruptedCommit, FsyncCoversBytesThatAreOverwrittenWhileItRuns) {
  constexpr std::size_t kStride = 512;
  const auto last = fs::kExtentsPerCommit * kStride;
  const auto record = pattern(300), later = pattern(1 << 20, 2);
  for (std::size_t at = 0; at <= last; at += kStride) ASSERT_TRUE(a.run(files.write(handle, at, Bytes::copy(record))));

  // The commit is split, and its last record is overwritten while the first part is in flight.
  client.before_send = [&] { return files.write(handle, last, Bytes::copy(later)); };
  ASSERT_TRUE(a.run(files.sync(handle, ino)));
  const auto stored = b.load(ino);
  ASSERT_GE(stored.size(), last + record.size());
  EXPECT_TRUE(stored.substr(last) == record || stored.substr(last) == later);
  a.run(files.stop());
}

TEST_F(InterruptedCommit, AppendSucceedsIfTheCommitBehindItsFailedOneStoresIt) {
  client.before_send = [&]() -> awaitable<Result<void>> {
    co_await client.runtime().sleep(2 * fs::kCommitAge);
    co_return Error{Errc::disk_full, "injected"};
  };
  EXPECT_TRUE(a.run(files.append(handle, 0, Bytes::copy("record"), 0, 0, Source::synchronous_call)));
  EXPECT_EQ(b.load(ino), "record");
  a.run(files.stop());
}

TEST_F(Faults, BlockThatIsDeletedBeforeItIsStoredGetsAnotherIdentifier) {
  const auto handle = a.create(root, "f");
  int puts = 0;
  ring.fault = [&puts](std::string_view name) -> Result<void> {
    if (name == "put_block" && ++puts <= 3) return Error{Errc::stale, "injected"};
    return {};
  };
  const auto contents = pattern(100'000);
  a.write(handle, 0, contents);
  EXPECT_EQ(flush(handle), Errc::ok);
  a.close(handle);
  EXPECT_TRUE(b.load(b.ino(root, "f")) == contents);
  mend();
}

TEST_F(Faults, FallocateCountsTheFreeSpaceOfSlowNodes) {
  struct ClientOfSlowNode : ForwardingClient {
    using ForwardingClient::ForwardingClient;
    awaitable<Result<RingSpace>> recent_space(ClassNumber) override { co_return RingSpace(); }
  } client(a.client());
  FileSystem files(client);
  const auto ino = a.make_file(root, "f").ino();
  ASSERT_TRUE(a.run(files.start("c")));
  const auto opened = a.run(files.open(ino));
  ASSERT_TRUE(opened);
  EXPECT_EQ(a.run(files.allocate(opened->handle, 0, 1U << 20, Allocate::extend)).code(), Errc::ok);
  EXPECT_EQ(a.run(files.allocate(opened->handle, 0, std::uint64_t{1} << 41, Allocate::extend)).code(), Errc::disk_full);
  a.run(files.stop());
}

TEST_F(Faults, WriterWaitsForRoomAndGivesUpInTheEnd) {
  auto handle = a.create(root, "f");
  fail("put_block", Errc::unavailable);
  auto part = pattern(1 << 20);
  std::uint64_t written = 0;
  auto code = Errc::ok;
  const auto until = world.now() + 10s;
  // Each failure in the background is reported, too, and does not keep the program from trying again.
  for (int attempt = 0; attempt < 1000 && world.now() < until; ++attempt) {
    code = write(handle, written << 20, part);
    if (code == Errc::ok) ++written;
  }
  EXPECT_EQ(code, Errc::unavailable);
  EXPECT_GE(written << 20, fs::CacheSizes(kCacheBytesDefault).dirty_bytes / 2);
  EXPECT_LE(written << 20, fs::CacheSizes(kCacheBytesDefault).dirty_bytes);
  mend();
  // The background tries again by itself.
  world.run_for(10s);
  EXPECT_EQ(write(handle, 0, "x"), Errc::ok);
  a.close(handle);
}

TEST_F(Faults, ReadErrorNamesTheBlock) {
  a.save(root, "f", pattern(2 << 20));
  auto handle = b.open(b.ino(root, "f"));
  fail("get_block", Errc::no_block);
  auto bytes = b.run(b.files().read(handle, 0, 4096));
  EXPECT_EQ(bytes.code(), Errc::io_error);
  mend();
  EXPECT_TRUE(b.read(handle, 0, 4096) == pattern(2 << 20).substr(0, 4096));
  b.close(handle);
}

TEST_F(Faults, LostSessionLosesUnsentDataAndSaysSo) {
  auto other = a.create(root, "clean");
  auto handle = a.create(root, "f");
  a.write(handle, 0, "kept");
  a.flush(handle);
  a.write(handle, 0, "lost");
  ring.expire(a.client().session());
  EXPECT_NE(flush(handle), Errc::ok);
  EXPECT_EQ(flush(handle), Errc::io_error);
  EXPECT_EQ(write(handle, 0, "x"), Errc::io_error);
  EXPECT_EQ(a.run(a.files().read(handle, 0, 4)).code(), Errc::io_error);
  // Everything else goes on in a new session.
  EXPECT_EQ(a.load(a.ino(root, "f")), "kept");
  a.write(other, 0, "fine");
  EXPECT_EQ(flush(other), Errc::ok);
  a.make_directory(root, "d");
  auto fresh = a.open(a.ino(root, "f"));
  a.write(fresh, 0, "anew");
  a.close(fresh);
  EXPECT_EQ(b.load(b.ino(root, "f")), "anew");
}

TEST_F(Faults, NamespaceGoesOnInANewSession) {
  ring.expire(a.client().session());
  a.make_file(root, "f");
  EXPECT_EQ(b.list(root), std::vector<std::string>{"f"});
}

TEST_F(Faults, StopCommitsWhatIsOpen) {
  auto handle = a.create(root, "f");
  a.write(handle, 0, pattern(100000));
  a.stop();
  EXPECT_TRUE(b.load(b.ino(root, "f")) == pattern(100000));
}

TEST_F(Faults, UnavailableRingIsSaid) {
  auto file = a.make_file(root, "f").ino();
  fail("query", Errc::unavailable);
  EXPECT_EQ(a.run(a.files().lookup(root, "f")).code(), Errc::unavailable);
  EXPECT_EQ(a.run(a.files().open(file)).code(), Errc::unavailable);
  mend();
}
}  // namespace

}  // namespace chordfs
