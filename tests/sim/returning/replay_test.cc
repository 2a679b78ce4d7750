// A mount that was cut off replays its journal. It loses a change if, and only if, another host has changed the same.
#include "tests/sim/returning/two_hosts.h"

namespace chordfs {
namespace {

awaitable<Result<void>> create_unsynced(FileSystem& files, Ino dir, std::string name) {
  CO_TRY(const auto opened, co_await files.create(dir, std::move(name), {}, {}));
  co_return co_await write_and_close(files, opened.handle, "x");
}

class Replay : public testing::Test, public TwoHosts {
 protected:
  explicit Replay(RingWorldOptions options = {.entries_max = 30}) : TwoHosts(std::move(options)) { far.cut_off(); }

  /// Returns true if `far` has lost nothing.
  bool replays_all() {
    EXPECT_EQ(sync(near), Errc::ok);
    reconnect();
    return sync(far) == Errc::ok;
  }
  void create(Visitor& host, const std::string& prefix, int count) {
    run(host, [&](FileSystem& files) -> awaitable<Result<void>> {
      for (int i = 0; i < count; ++i) CO_TRY_VOID(co_await create_unsynced(files, dir, prefix + std::to_string(i)));
      co_return Result<void>();
    });
  }
  void split() {
    create(near, "near", 200);
    wait(5s);
  }
};

TEST_F(Replay, ATouchDoesNotHideAConflict) {
  set(far, {.atime_now = true, .mtime_now = true});
  write(far, "222");
  write(near, "333");
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(read(near), "333");
  EXPECT_EQ(read(far), "333");
}

TEST_F(Replay, ARestoredMtimeDoesNotHideAConflict) {
  run(far, [&](FileSystem& files) { return files.unlink(dir, "file"); });
  write(near, "333");
  set(near, {.mtime = kFirstMtime});
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(read(near), "333");
}

TEST_F(Replay, AModeThatWasSetBackStaysAndCostsNoContents) {
  set(far, {.mode = 0666});
  write(far, "222");
  set(near, {.mode = 0600});
  set(near, {.mode = 0644});
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(stat().mode(), 0644U);
  EXPECT_EQ(read(near), "222");
}

TEST_F(Replay, AttributesOfAnotherHostAreNoConflictForAWrite) {
  write(far, "222");
  write(far, "2222");
  set(near, {.mode = 0600, .mtime = 5});
  EXPECT_TRUE(replays_all());
  EXPECT_EQ(read(near), "2222");
  EXPECT_EQ(stat().mode(), 0600U);
}

TEST_F(Replay, APreallocationIsNoConflictForDirtyData) {
  reconnect();
  create(near, "makes the directory shared", 1);
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto opened, co_await files.open(file));
    for (int i = 0; i < 5; ++i) CO_TRY_VOID(co_await files.write(opened.handle, 0, Bytes::copy(std::to_string(i))));
    far.cut_off();
    co_return co_await files.write(opened.handle, 0, Bytes::copy("222"));
  });
  run(near, [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto opened, co_await files.open(file));
    co_return co_await files.allocate(opened.handle, 0, 8192, Allocate::keep);
  });
  EXPECT_TRUE(replays_all());
  EXPECT_EQ(read(near), "222");
}

TEST_F(Replay, AnAppendFollowsContentsThatHaveOutgrownTheInode) {
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto opened, co_await files.open(file));
    CO_TRY_VOID(co_await files.append(opened.handle, 3, Bytes::copy("tail")));
    co_await files.release(opened.handle);
    co_return Result<void>();
  });
  const std::string large(20'000, '3');
  write(near, large);
  EXPECT_TRUE(replays_all());
  EXPECT_TRUE(read(near) == large + "tail");
}

TEST_F(Replay, TheKernelDoesNotKeepThePagesOfALostWrite) {
  write(far, "222");
  write(near, "333");
  EXPECT_FALSE(replays_all());
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY_VOID(co_await files.lookup(dir, "file"));
    co_await files.client().runtime().sleep(50ms);
    CO_TRY(const auto opened, co_await files.open(file));
    EXPECT_FALSE(opened.unchanged);
    co_return Result<void>();
  });
}

TEST_F(Replay, AKilledSyncLeavesTheReportOfALossToTheNext) {
  write(far, "222");
  const auto sync_both = [&](FileSystem& files) -> awaitable<void> {
    files.client().set_timeout(kNoTimeout);
    std::ignore = co_await files.sync_directory(dir);
    std::ignore = co_await files.sync_all();
  };
  far.begin([&](FileSystem& files) { return files.serve(1, sync_both(files)); });
  write(near, "333");
  far.begin([](FileSystem& files) -> awaitable<void> {
    files.abandon(1);
    co_return;
  });
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(outcome(far, [&](FileSystem& files) { return files.sync_directory(dir); }), Errc::overtaken);
}

TEST_F(Replay, FollowsADirectoryThatWasSplit) {
  create(far, "far", 20);
  run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
    CO_TRY(const auto below, co_await files.make(dir, "below", kNewDirectory, {}));
    CO_TRY_VOID(co_await create_unsynced(files, below.ino(), "inner"));
    CO_TRY_VOID(co_await files.rename(below.ino(), "inner", dir, "outer", Rename::plain));
    co_return co_await files.rename(dir, "new", dir, "file", Rename::plain);
  });
  split();
  EXPECT_TRUE(replays_all());
  for (int i = 0; i < 20; ++i) EXPECT_EQ(read(near, "far" + std::to_string(i)), "x") << i;
  EXPECT_EQ(read(near, "outer"), "x");
  EXPECT_EQ(read(near), "222");
}

TEST_F(Replay, FindsAConflictInADirectoryThatWasSplit) {
  run(far, [&](FileSystem& files) { return files.rename(dir, "new", dir, "file", Rename::plain); });
  write(near, "333");
  split();
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(read(near), "333");
}

class ReplayAfterAnUpgrade : public Replay {
 protected:
  ReplayAfterAnUpgrade() : Replay({.level = feature::kReplay.first_level}) {}
};

TEST_F(ReplayAfterAnUpgrade, FindsAConflictFromBeforeTheCounters) {
  set(far, {.mode = 0600});
  write(far, "222");
  write(near, "333");
  ring.upgrade();
  ASSERT_TRUE(ring.world().run_until([&] { return ring.upgraded(); }, 60s));
  EXPECT_FALSE(replays_all());
  EXPECT_EQ(read(near), "333");
  EXPECT_EQ(stat().mode(), 0600U);
}

}  // namespace
}  // namespace chordfs
