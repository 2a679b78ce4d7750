// What fsync, unlock, close and unmount do in an outage, on a full ring, and at the end of a session.
#include "tests/proto/rpc/captured_log.h"
#include "tests/sim/file_data/scripted_mount.h"

namespace chordfs {
namespace {

using FileFlushes = ScriptedTest;

TEST_F(FileFlushes, OutlastUploadsThatHaveTimedOutAndReportNothingAfterwards) {
  leave_dirty(0, unit);
  client.set_timeout(60s);
  fail("put_block", Errc::unavailable);
  world.after(55s, [this] { heal(); });
  EXPECT_EQ(fsync(), Errc::ok);
  EXPECT_TRUE(stored() == unit);
}

TEST(QueuedCalls, OfASoftMountFailWithTheFirst) {
  for (const bool reads : {false, true}) {
    ScriptedMount mount;
    mount.leave_dirty(9, "dirty");
    mount.delay_requests(100ms);
    mount.fail(reads ? "query" : "transact", Errc::unavailable);
    std::shared_ptr<Errc> last;
    for (std::uint64_t at = 0; at < 3; ++at)
      last = reads ? mount.start(mount.files.read(mount.handle, at, 1)) : mount.start(mount.files.flush(mount.handle));
    mount.world.run_for(150ms);
    EXPECT_EQ(*last, Errc::unavailable) << reads;
    mount.world.run_for(500ms);
  }
}

TEST_F(FileFlushes, BeginWhenTheLeaseEnds) {
  leave_dirty(0, "new");
  leased.end_lease();
  world.run_for(150ms);
  EXPECT_EQ(stored(), "new");
}

TEST_F(FileFlushes, OfAKilledProgramStillWriteBack) {
  leave_dirty(0, "new");
  const auto killed = [&]() -> awaitable<void> {
    files.abandon(7);
    EXPECT_TRUE(co_await files.close(handle, 1));
  };
  run(files.serve(7, killed()));
  EXPECT_EQ(stored(), "new");
}

TEST_F(FileFlushes, ASyncOfTheMountThatFindsAConflictFailsOnce) {
  leave_dirty(0, "ours");
  revoke_delegation();
  save("file", "theirs");
  EXPECT_EQ(run(files.sync_all()).code(), Errc::io_error);
  EXPECT_TRUE(run(files.sync_all()));
  EXPECT_EQ(read(), "io_error");
}

TEST_F(FileFlushes, AnUnlockKeepsLockAndDelegationUntilTheLastPartOfItsCommit) {
  // Without a lease the arc has the lock.
  leased.end_lease();
  ASSERT_EQ(lock(), Errc::ok);
  leased.begin_lease();
  for (std::uint64_t i = 0; i < 1100; ++i) ASSERT_EQ(write(i * 100, "x"), Errc::ok);
  step_in_after(1, [](std::string_view) -> awaitable<Result<void>> { co_return Error{Errc::disk_full, "injected"}; });
  const auto rival = other.open(file);
  for (const bool is_released : {false, true}) {
    EXPECT_EQ(lock(wire::FileLock::NONE), is_released ? Errc::ok : Errc::disk_full);
    EXPECT_GT(other.attr(file).size(), 100'000U);
    EXPECT_EQ(other.attr(file).writer(), is_released ? 0 : local.session());
    EXPECT_EQ(run(other.files().lock(rival, whole_file(), nullptr)).has_value(), is_released);
  }
}

TEST_F(FileFlushes, OfAClosedFileOutlastTheTimeoutInEachOfManyOutages) {
  client.set_timeout(1s);
  for (int outage = 100; outage < 134; ++outage) {
    leave_dirty(0, std::to_string(outage));
    fail("transact", Errc::unavailable);
    world.after(5s, [this] { heal(); });
    run(files.release(handle));
    ASSERT_EQ(stored(), std::to_string(outage));
    handle = open(file);
  }
}

TEST_F(FileFlushes, AnUnmountOnAFullRingFailsAndLogsThePathOnOneLine) {
  ASSERT_TRUE(run(files.rename(dir, "file", dir, "two\nlines", Rename::plain)));
  leave_dirty(0, unit);
  fail("put_block", Errc::disk_full);
  delay_requests(10ms);
  const CapturedLog log;
  run(files.stop());
  EXPECT_EQ(files.final_flush().code(), Errc::io_error);
  EXPECT_TRUE(log.has("/dir/two")) << log.text();
  EXPECT_FALSE(log.has("two\n"));
}

TEST(FinalFlush, OfOneArcDoesNotWaitForAnother) {
  for (const ArcNumber down : {0U, 1U}) {
    ScriptedMount mount("old", 1);
    const auto elsewhere = mount.directory_in_other_arc();
    mount.other.save(elsewhere, "file", "old");
    const std::array inos{mount.file, mount.other.ino(elsewhere, "file")};
    for (const auto ino : inos) {
      mount.handle = mount.open(mount.file = ino);
      mount.leave_dirty(0, "new");
    }
    mount.client.arc_down = down;
    mount.world.spawn("unmount", mount.files.stop());
    mount.world.run_for(100ms);
    for (const auto ino : inos) EXPECT_EQ(mount.other.load(ino), mount.local.arc_of_ino(ino) == down ? "old" : "new");
    mount.world.run_for(31s);
    EXPECT_FALSE(mount.files.final_flush());
  }
}

TEST(ExpiredSession, LeavesDirtyDataToBeCommittedOnceByTheNext) {
  for (const bool appends : {false, true})
    for (const auto size : {5U, 1U << 20})
      for (const std::string_view found_by : {"fsync", "mkdir", "two mkdirs", "retry"}) {
        SCOPED_TRACE(testing::Message() << appends << ", " << size << ", " << found_by);
        ScriptedMount mount;
        const std::string bytes(size, 'x');
        mount.delegate();
        ASSERT_EQ(appends ? mount.append(bytes) : mount.write(3, bytes), Errc::ok);
        mount.world.run_for(1ms);
        mount.client.loses_answer = found_by == "retry";
        if (found_by == "retry") ASSERT_EQ(mount.fsync(), Errc::unavailable);
        mount.ring.expire(mount.local.session());
        const auto sessions = mount.ring.calls["open_session"];
        if (found_by == "two mkdirs") mount.start(mount.files.make(mount.dir, "a", {.type = wire::FILE_DIRECTORY}, {}));
        if (found_by.contains("mkdir")) {
          EXPECT_TRUE(mount.run(mount.files.make(mount.dir, "b", {.type = wire::FILE_DIRECTORY}, {})));
          EXPECT_FALSE(mount.try_write(0, "x", appends ? Placing::at_end : Placing::at_offset));
        }
        EXPECT_EQ(mount.fsync(), Errc::ok);
        mount.expect_contents("old" + bytes);
        EXPECT_EQ(mount.ring.calls["open_session"], sessions + 1);
      }
}

TEST(ExpiredSession, LosesNothingThatWasCachedDuringItsLastCommit) {
  ScriptedMount mount;
  mount.leave_dirty(0, "new");
  mount.cross_answer([&](std::string_view) -> awaitable<Result<void>> {
    EXPECT_TRUE(mount.try_write(3, "er"));
    mount.ring.expire(mount.local.session());
    EXPECT_TRUE(co_await mount.files.make(mount.dir, "made", {}, {}));
    co_return Result<void>();
  });
  EXPECT_EQ(mount.fsync(), Errc::ok);
  mount.expect_contents("newer");
}

TEST(ExpiredSession, FailsNoLaterWriteToAFileOfAnotherMount) {
  for (const bool appends : {false, true}) {
    ScriptedMount mount;
    mount.ring.expire(mount.local.session());
    EXPECT_EQ(appends ? mount.append("er") : mount.write(3, "er"), Errc::ok);
    mount.expect_contents("older");
  }
}

}  // namespace
}  // namespace chordfs
