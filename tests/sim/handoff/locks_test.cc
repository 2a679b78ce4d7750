// Locks outlast the worker, and end as they would have without its death.
#include "proto/wire/posix/lock_ranges.h"
#include "tests/sim/handoff/supervised.h"

namespace chordfs {
namespace {

/// The parameter says whether the arc has the locks. Otherwise the mount keeps them under a delegation.
class InheritedLocks : public testing::TestWithParam<bool>, public Supervised {
 protected:
  using Lock = wire::FileLock;

  InheritedLocks() : Supervised(Mode::dirsync) {}
  void SetUp() override {
    if (GetParam()) ASSERT_EQ(lock(near, rival_, byte_lock(99)), Errc::ok);
    ASSERT_EQ(lock(held_), Errc::ok);
    ASSERT_EQ(time_of([&] { lock(held_, byte_lock(1)); }) > 0s, GetParam());
  }
  static Lock flock(std::uint64_t owner = 2) {
    auto whole = byte_lock(0);
    whole.set_kind(Lock::FLOCK);
    whole.set_owner(owner);
    whole.set_end(kLockEndMax);
    return whole;
  }
  bool is_free(const Lock& wanted = byte_lock(0)) { return lock(near, rival_, wanted) == Errc::ok; }

  const Handle rival_ = open(near, file), held_ = open(file), second_ = open(file);
};

TEST_P(InheritedLocks, KeepTheirRangesTypesAndOwners) {
  ASSERT_EQ(lock(held_, flock()), Errc::ok);
  ASSERT_EQ(lock(held_, byte_lock(5, Lock::SHARED)), Errc::ok);
  restart();
  EXPECT_EQ(lock(second_, flock(3)), Errc::would_block);
  wait(20s);
  restart();
  for (const auto& wanted : {byte_lock(0), byte_lock(1, Lock::SHARED), byte_lock(5), flock()})
    EXPECT_FALSE(is_free(wanted)) << wanted.start();
  EXPECT_TRUE(is_free(byte_lock(5, Lock::SHARED)));
  EXPECT_TRUE(is_free(byte_lock(2)));
}

TEST_P(InheritedLocks, DoNotComeBackAfterAnUnlock) {
  ASSERT_EQ(lock(held_, byte_lock(0, Lock::NONE)), Errc::ok);
  restart();
  EXPECT_TRUE(is_free());
  EXPECT_FALSE(is_free(byte_lock(1)));
  ASSERT_EQ(lock(held_, byte_lock(1, Lock::NONE)), Errc::ok);
  restart();
  wait(1s);
  EXPECT_TRUE(is_free(byte_lock(1)));
}

TEST_P(InheritedLocks, EndWithTheirOwnClose) {
  ASSERT_EQ(lock(second_, flock()), Errc::ok);
  restart();
  EXPECT_TRUE(syscall([&] { return files().close(held_, 1); }));
  EXPECT_TRUE(is_free());
  EXPECT_FALSE(is_free(flock()));
  release(second_);
  EXPECT_TRUE(is_free(flock()));
}

TEST_P(InheritedLocks, AreReleasedIfTheLastWorkerCouldNotTellTheArc) {
  ASSERT_EQ(lock(second_, flock()), Errc::ok);
  for (const auto& [handle, wanted] : {std::pair(second_, flock()), std::pair(held_, byte_lock(0))}) {
    ASSERT_FALSE(is_free(wanted));
    cut_off();
    release(handle);
    restart();
    reconnect();
    EXPECT_TRUE(is_free(wanted));
  }
}

TEST_P(InheritedLocks, FenceTheirHolderIfRevokedButNotALaterOne) {
  kill_worker();
  wait(13s);
  ASSERT_TRUE(is_free());
  ASSERT_EQ(lock(near, rival_, byte_lock(0, Lock::NONE)), Errc::ok);
  restart();
  EXPECT_EQ(pwrite(held_, "old"), Errc::io_error);
  EXPECT_EQ(read(near), "111");
  const auto later = open(file);
  ASSERT_EQ(lock(later), Errc::ok);
  restart();
  wait(4s);
  EXPECT_EQ(pread(later), "111");
  EXPECT_EQ(pwrite(later, "222"), Errc::ok);
  EXPECT_FALSE(is_free());
}

TEST_P(InheritedLocks, FenceTheirHolderIfTheSessionHasExpired) {
  configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
  kill_worker();
  wait(120s);
  restart();
  EXPECT_EQ(pread(held_), "io_error");
  const auto later = open(file);
  ASSERT_EQ(lock(later), Errc::ok);
  restart();
  wait(20s);
  EXPECT_FALSE(is_free()) << "the new session goes on";
  EXPECT_EQ(pread(later), "111");
}

INSTANTIATE_TEST_SUITE_P(Sim, InheritedLocks, testing::Bool());

TEST_F(RestartWithDirsync, LocksOnAFileWithMappedWritesStillKeepOtherMountsOut) {
  for (const bool is_restarted : {false, true}) {
    enter_new_directory();
    const auto handle = open(file);
    ASSERT_EQ(lock(handle), Errc::ok);
    ASSERT_TRUE(syscall([&] { return files().write(handle, 0, Bytes::copy("M"), number, Source::mapping); }));
    if (is_restarted) restart();
    EXPECT_EQ(lock(near, open(near, file), byte_lock(5)), Errc::would_block) << is_restarted;
  }
}

TEST_F(RestartWithDirsync, ARepeatedMappedWriteCountsForALaterLock) {
  const auto handle = open(file);
  ASSERT_TRUE(repeated([&] { return files().write(handle, 0, Bytes::copy("M"), number, Source::mapping); }));
  ASSERT_EQ(lock(handle), Errc::ok);
  EXPECT_EQ(lock(near, open(near, file), byte_lock(5)), Errc::would_block);
}

}  // namespace
}  // namespace chordfs
