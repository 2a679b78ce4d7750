// Mounts share a disk fairly, and a queue does not make it count as slow.
#include "daemon/store/blocks/disk_writes.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "daemon/store/blocks/disks.h"
#include "tests/daemon/store/test_runtime.h"
#include "tools/sim/world/disk.h"

namespace chordfs {
namespace {

/// The disk does one sync at a time.
class DiskWritesTest : public testing::Test {
 protected:
  static constexpr std::uint64_t kStreamer = 1, kOther = 2;
  static constexpr int kStreamDepth = 8;

  DiskWritesTest() {
    tasks.spawn("measure", writes.keep_measuring([this] { return sync(); }));
  }
  ~DiskWritesTest() override {
    tasks.stop();
    runtime.run(tasks.join());
  }

  awaitable<Result<Duration>> sync() {
    free_at = std::max(free_at, runtime.now()) + sync_time;
    const auto took = free_at - runtime.now();
    co_await runtime.sleep(took);
    co_return took;
  }
  awaitable<Result<void>> write_file() {
    ++in_flight;
    for (int i = 0; i < 2; ++i) writes.note_sync(*co_await sync());
    --in_flight;
    ++files;
    co_return Result<void>();
  }
  awaitable<void> stream() {
    for (;;)
      std::ignore =
          co_await writes.throttle().write_block({.session = kStreamer, .bytes = 4U << 20, .syncs = 2}, write_file());
  }
  void start_stream() {
    for (int i = 0; i < kStreamDepth; ++i) tasks.spawn("stream", stream());
    runtime.advance(5s);
  }
  awaitable<Duration> commit_twice(std::uint64_t session) {
    const auto began = runtime.now();
    for (int i = 0; i < 2; ++i) {
      const auto running = writes.throttle().write_log(session);
      std::ignore = co_await sync();
    }
    co_return runtime.now() - began;
  }

  TestRuntime runtime;
  DiskWrites writes{runtime};
  TaskGroup tasks{runtime};
  Duration sync_time = 25ms;
  Time free_at;
  int in_flight = 0, files = 0;
};

TEST_F(DiskWritesTest, AStreamYieldsToAnotherMountAndDoesNotStarve) {
  start_stream();
  runtime.run(commit_twice(kOther));
  for (int i = 0; i < 30; ++i) {
    runtime.advance(310ms);
    EXPECT_LE(runtime.run(commit_twice(kOther)), 2 * 2 * sync_time);
  }
  files = 0;
  for (int i = 0; i < 30; ++i) runtime.run(commit_twice(kOther));
  EXPECT_GE(files, 8);
  runtime.advance(6s);
  EXPECT_EQ(in_flight, kStreamDepth);
}

TEST_F(DiskWritesTest, NeitherItsOwnCommitsNorAFastDiskThrottleAStream) {
  start_stream();
  for (int i = 0; i < 5; ++i) runtime.run(commit_twice(kStreamer));
  EXPECT_EQ(in_flight, kStreamDepth);
  sync_time = 400us;
  runtime.advance(1s);
  for (int i = 0; i < 5; ++i) runtime.run(commit_twice(kOther));
  EXPECT_EQ(in_flight, kStreamDepth);
}

TEST_F(DiskWritesTest, TheSyncTimeLeavesOutTheQueue) {
  sync_time = 10ms;
  start_stream();
  EXPECT_LT(writes.sync_time(), 15ms);
  sync_time = 100ms;
  runtime.advance(30s);
  EXPECT_EQ(writes.sync_time(), 100ms);
}

TEST_F(DiskWritesTest, AnIdleDiskRecovers) {
  sync_time = 100ms;
  ASSERT_TRUE(runtime.run(write_file()));
  runtime.advance(100s);
  EXPECT_EQ(writes.sync_time(), 100ms);
  sync_time = 1ms;
  runtime.advance(30s);
  EXPECT_EQ(writes.sync_time(), 1ms);
}

TEST(SlowDisk, GetsBlocksOnlyIfTheOthersAreFull) {
  TestRuntime runtime;
  SimDisk platter(runtime, {.latency = {.put_file = 400ms}, .capacity_bytes = 1U << 30});
  platter.attach("/slow", 1U << 30);
  const auto first = platter.open(runtime);
  Disks disks(runtime, *first, [] {});
  EXPECT_TRUE(runtime.run(disks.load({})));
  EXPECT_TRUE(runtime.run(disks.add("/slow")));
  EXPECT_TRUE(runtime.run(disks.find(1)->put_file("01", {Bytes::copy("x")}, Room::blocks)));
  runtime.advance(10s);
  EXPECT_EQ(disks.targets(), std::vector{&disks.first()});
  platter.fill(Room::blocks, 1000);
  EXPECT_TRUE(runtime.run(disks.space()));
  EXPECT_EQ(disks.targets().size(), 2);
  runtime.run(disks.stop());
}

}  // namespace
}  // namespace chordfs
