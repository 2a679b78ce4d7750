// The write-back of mapped pages while commits wait, as they do for a mount that does not return its lease.
#include <gtest/gtest.h>

#include "fuse/fs/cache/cache_sizes.h"
#include "tests/fuse/fs/forwarding_client.h"
#include "tests/fuse/fs/mounts.h"
#include "tests/fuse/mount/worker.h"

namespace chordfs::mount {
namespace {

struct BlockedCommits final : ForwardingClient {
  using ForwardingClient::ForwardingClient;

  bool leases() const override { return true; }
  void lease(LeaseHolder& mount) override { holder = &mount; }
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    const bool waits =
        transaction.parts(0).steps(0).has_commit() || transaction.parts(0).steps(0).set_attr().has_size();
    if (waits) co_await unblocked();
    co_return co_await ForwardingClient::send(std::move(transaction), std::move(how));
  }
  awaitable<void> unblocked() {
    while (is_blocked) co_await runtime().sleep(100ms);
  }

  bool is_blocked = true;
  LeaseHolder* holder = nullptr;
};

/// More pages of one file are being written back than the mount may keep.
class BlockedWriteBack : protected FuseKernel, public FileSystemTest {
 protected:
  void SetUp() override {
    for (const auto* name : {"mapped", "other"}) b.save(root, name, "old");
    mapped = b.ino(root, "mapped");
    other = b.ino(root, "other");
    ASSERT_TRUE(world.run(files.start("blocked")));
    served = &worker.emplace(world, files, kept, kept.memos(), Subtree(root));
    initialise();
    other_handle = open(other, O_RDWR).fh;
    pages.fh = open(mapped, O_RDWR).fh;
    for (; pages.offset < kCacheBytesMin; pages.offset += pages.size)
      send(FUSE_WRITE, mapped, pages, std::string(pages.size, 'x'));
    ASSERT_EQ(replies_within(1s), 0U);
  }
  void TearDown() override {
    client.is_blocked = false;
    replies_within(2s);
    EXPECT_TRUE(b.load(mapped) == std::string(pages.offset, 'x'));
    worker.reset();
    world.run(files.stop());
    FileSystemTest::TearDown();
  }
  std::uint64_t replies_within(Duration time) {
    world.run_for(time);
    std::uint64_t replies = 0;
    while (served->received().error == 0) ++replies;
    return replies;
  }
  awaitable<void> recall_other() {
    files.when_pages_are_old([](Ino) {}, [this](Ino) { return client.unblocked(); });
    EXPECT_FALSE(client.holder->recalled({RecallKind::lease, other}));
    co_await client.holder->give_back({RecallKind::lease, other});
    is_returned = true;
  }

  LocalClient local{world.runtime(), ring};
  BlockedCommits client{local};
  FileSystem files{client, kCacheBytesMin, &kept.memos()};
  Worker* served = nullptr;
  Ino mapped = 0, other = 0;
  Handle other_handle = 0;
  fuse_write_in pages{.size = kWriteBytesMax, .write_flags = FUSE_WRITE_CACHE};
  bool is_returned = false;
};

TEST_F(BlockedWriteBack, GivesWayToTheRecallOfAnyFileWithinBoundedMemory) {
  served->calls.spawn("recall", recall_other());
  // Each byte is in memory twice.
  EXPECT_EQ(replies_within(2s), fs::CacheSizes(kCacheBytesMin).dirty_bytes / pages.size + 1);
  EXPECT_FALSE(is_returned);
  EXPECT_EQ(replies_within(5s), 0U);
  EXPECT_TRUE(is_returned);
}

TEST_F(BlockedWriteBack, GivesWayEarlyToTheRecallOfATruncatedFileOnlyIfItsDropIsBlocked) {
  bool is_asleep = false;
  files.find_mappings_with({.is_drop_blocked = [&is_asleep](Ino) { return is_asleep; }});
  send(FUSE_SETATTR, other, fuse_setattr_in{.valid = FATTR_SIZE, .size = 1});
  ASSERT_EQ(replies_within(100ms), 0U);
  served->calls.spawn("recall", recall_other());
  replies_within(1s);
  EXPECT_FALSE(is_returned);
  is_asleep = true;
  replies_within(1s);
  EXPECT_TRUE(is_returned);
  files.find_mappings_with({});
}

TEST_F(BlockedWriteBack, KeepsTheLockOfAPageThatWaitsAtTheDirtyLimit) {
  send(FUSE_SETLK, other, fuse_lk_in{.fh = other_handle, .owner = 1, .lk = {.type = F_WRLCK}});
  ASSERT_EQ(replies_within(1s), 1U);
  send(FUSE_WRITE, other, fuse_write_in{.fh = other_handle, .size = 1, .write_flags = FUSE_WRITE_CACHE}, 'O');
  send(FUSE_SETLK, other, fuse_lk_in{.fh = other_handle, .owner = 1, .lk = {.type = F_UNLCK}});
  EXPECT_EQ(replies_within(2s), 0U);
  client.is_blocked = false;
  EXPECT_EQ(replies_within(2s), pages.offset / pages.size + 2);
  EXPECT_EQ(b.load(other), "Old");
}

}  // namespace
}  // namespace chordfs::mount
