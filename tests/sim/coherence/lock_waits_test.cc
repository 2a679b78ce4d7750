// Blocking lock requests: their order, their end, and deadlocks.
#include <memory>
#include <vector>

#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

using LockWaiter = LockBedTest;

TEST_F(LockWaiter, OutlastsAnOutageAndItsLeader) {
  files_of(far).client().set_timeout(5s);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  const auto waiter = setlkw(far, held, byte_lock(0));
  ASSERT_FALSE(within(1s, waiter));
  far.cut_off();
  ASSERT_FALSE(within(20s, waiter));
  restart_nodes();
  reconnect();
  ASSERT_FALSE(*waiter);
  ASSERT_EQ(lock(near, rival, posix_lock(kUnlck)), Errc::ok);
  EXPECT_EQ(within(100ms, waiter), Errc::ok);
}

TEST_F(LockWaiter, KeepsNoLockOnAClosedFile) {
  ASSERT_EQ(lock(near, rival), Errc::ok);
  const auto waiter = setlkw(far, held, byte_lock(0));
  ASSERT_FALSE(within(1s, waiter));
  far.begin([&](FileSystem& files) { return files.release(held); });
  wait(100ms);
  ASSERT_EQ(lock(near, rival, posix_lock(kUnlck)), Errc::ok);
  ASSERT_EQ(within(1s, waiter), Errc::ok);
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST_F(LockWaiter, IsPassedOnlyByReadersThatDoNotBlock) {
  ASSERT_EQ(lock(near, rival, byte_lock(0, kRdlck)), Errc::ok);
  const auto writer = setlkw(far, held, byte_lock(0));
  ASSERT_FALSE(within(1s, writer));
  for (const auto type : {kRdlck, kUnlck}) EXPECT_EQ(lock(near, rival, posix_lock(type, 0, 0, 2)), Errc::ok);
  const auto reader = setlkw(near, rival, posix_lock(kRdlck, 0, 0, 3));
  EXPECT_FALSE(within(300ms, reader));
  setlkw(near, rival, posix_lock(kUnlck));
  ASSERT_EQ(within(100ms, writer), Errc::ok);
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  EXPECT_EQ(within(100ms, reader), Errc::ok);
}

/// Each mount holds a lock on one of two files in different arcs.
class CrossedLocks : public testing::Test, public LockBed {
 protected:
  CrossedLocks() : LockBed(2) {}
  void hold(const wire::FileLock& wanted) {
    const auto other = make(far, directory_apart_from(file), "other");
    other_ = open(far, other);
    ASSERT_EQ(lock(far, held, wanted), Errc::ok);
    ASSERT_EQ(lock(near, open(near, other), wanted), Errc::ok);
    ASSERT_EQ(lock(far, other_, wanted), Errc::would_block);
    ASSERT_EQ(lock(near, rival, wanted), Errc::would_block);
  }
  Handle other_ = 0;
};

TEST_F(CrossedLocks, FailTheRequestThatClosesTheCycleAlsoUnderNewLeaders) {
  hold(byte_lock(0));
  const auto first = setlkw(far, other_, byte_lock(0));
  for (int round = 0; round < 2; ++round) {
    ASSERT_FALSE(within(6s, first));
    ASSERT_EQ(within(1s, setlkw(near, rival, byte_lock(0))), Errc::deadlock);
    restart_nodes();
  }
}

TEST_F(CrossedLocks, FailExactlyOneOfTwoSimultaneousRequests) {
  hold(byte_lock(0));
  // Over slow links neither mount can tell which request is the later one.
  network().options().latency = [](const SimHost&, const SimHost&) -> Duration { return 5ms; };
  const auto one = setlkw(far, other_, byte_lock(0)), other = setlkw(near, rival, byte_lock(0));
  wait(8s);
  ASSERT_NE(one->has_value(), other->has_value());
  EXPECT_EQ(*one ? *one : *other, Errc::deadlock);
}

TEST_F(CrossedLocks, AreNoDeadlockAfterASignal) {
  hold(byte_lock(0));
  const auto signal = std::make_shared<Interruption>();
  const auto first = setlkw(far, other_, byte_lock(0), signal);
  ASSERT_FALSE(within(1s, first));
  signal->request();
  ASSERT_EQ(within(100ms, first), Errc::interrupted);
  EXPECT_FALSE(within(4s, setlkw(near, rival, byte_lock(0))));
}

TEST_F(CrossedLocks, AreNoDeadlockIfAnotherProcessWaits) {
  hold(byte_lock(0));
  const auto first = setlkw(far, other_, posix_lock(kWrlck, 0, 0, 2));
  EXPECT_FALSE(within(4s, setlkw(near, rival, byte_lock(0))));
  EXPECT_FALSE(*first);
}

TEST_F(CrossedLocks, AreNoDeadlockWithFlock) {
  hold(bsd_lock(kWrlck));
  const auto first = setlkw(far, other_, bsd_lock(kWrlck));
  EXPECT_FALSE(within(4s, setlkw(near, rival, bsd_lock(kWrlck))));
  EXPECT_FALSE(*first);
}

TEST_F(LockWaiter, HoldsUpNobodyAfterASignal) {
  ASSERT_EQ(lock(near, rival, byte_lock(0, kRdlck)), Errc::ok);
  const auto signal = std::make_shared<Interruption>();
  ASSERT_FALSE(within(1s, setlkw(far, held, byte_lock(0), signal)));
  const auto reader = setlkw(near, rival, posix_lock(kRdlck, 0, 0, 2));
  ASSERT_FALSE(within(200ms, reader));
  signal->request();
  wait(100ms);  // Its place is kept for a restart.
  EXPECT_EQ(within(100ms, reader), Errc::ok);
}

TEST(BlockingLock, IsGrantedWhenItsHolderHasBeenSilentFor12S) {
  for (const auto& holding : {posix_lock(kWrlck), posix_lock(kRdlck), bsd_lock(kRdlck)}) {
    LockBed bed;
    ASSERT_EQ(Bed::lock(bed.far, bed.held, holding), Errc::ok);
    auto wanted = holding;
    wanted.set_type(kWrlck);
    const auto waiter = LockBed::setlkw(bed.near, bed.rival, wanted);
    bed.wait(100ms);
    bed.far.die();
    EXPECT_FALSE(bed.within(11s, waiter));
    EXPECT_EQ(bed.within(3s, waiter), Errc::ok);
  }
}

TEST_F(LockWaiter, FindsTheDeadlockOfTwoUpgradesBehindAnIdleReader) {
  ASSERT_EQ(lock(far, held, posix_lock(kRdlck, 0, 0, 2)), Errc::ok);
  ASSERT_EQ(lock(far, held, posix_lock(kRdlck)), Errc::ok);
  ASSERT_EQ(lock(near, rival, posix_lock(kRdlck)), Errc::ok);
  const auto first = setlkw(far, held, posix_lock(kWrlck));
  ASSERT_FALSE(within(1s, first));
  EXPECT_EQ(within(1s, setlkw(near, rival, posix_lock(kWrlck))), Errc::deadlock);
  EXPECT_FALSE(within(2s, first));
}

TEST_F(CrossedLocks, AreADeadlockAlsoAfterAnotherThreadHasStoppedWaiting) {
  hold(byte_lock(0));
  const auto signal = std::make_shared<Interruption>();
  const auto stays = setlkw(far, other_, byte_lock(0)), leaves = setlkw(far, other_, byte_lock(0), signal);
  wait(1300ms);
  signal->request();
  ASSERT_EQ(within(100ms, leaves), Errc::interrupted);
  EXPECT_EQ(within(400ms, setlkw(near, rival, byte_lock(0))), Errc::deadlock);
  EXPECT_FALSE(*stays);
}

TEST_F(LockWaiter, KeepsItsPlaceHoweverLongItWaits) {
  for (const auto pause : {1600ms, 2000ms, 2400ms}) {
    ASSERT_EQ(lock(near, rival), Errc::ok);
    std::vector<Pending> waiters;
    for (std::uint64_t owner = 0; owner < 4; ++owner) {
      waiters.push_back(setlkw(far, held, posix_lock(kWrlck, 0, 0, owner)));
      wait(300ms);
    }
    wait(pause);
    ASSERT_EQ(lock(near, rival, posix_lock(kUnlck)), Errc::ok);
    for (std::uint64_t owner = 0; owner < 4; ++owner) {
      ASSERT_EQ(within(100ms, waiters[owner]), Errc::ok) << owner;
      ASSERT_EQ(within(100ms, setlkw(far, held, posix_lock(kUnlck, 0, kLockEndMax, owner))), Errc::ok);
    }
  }
}

TEST_F(CrossedLocks, AreADeadlockThatALaterSearchFindsIfEarlierOnesFail) {
  hold(byte_lock(0));
  const auto first = setlkw(far, other_, byte_lock(0));
  ASSERT_FALSE(within(1s, first));
  for (const auto kind : {wire::Query::kTellWait, wire::Query::kWaitsOf, wire::Query::kFindLocks}) {
    network().options().refuse = [kind](const SimHost&, const Request& request) -> Result<void> {
      if (request.header.query().query().kind_case() != kind) return {};
      return Error{Errc::io_error, "refused by the test"};
    };
    const auto second = setlkw(near, rival, byte_lock(0));
    ASSERT_FALSE(within(3s, second));
    refuse_nothing();
    ASSERT_EQ(within(2s, second), Errc::deadlock);
  }
}

TEST_F(LockWaiter, GetsItsTurnAtADowngradeAndBehindADeadWaiter) {
  Visitor third(ring);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  ASSERT_FALSE(within(1s, setlkw(third, open(third, file), byte_lock(0))));
  const auto reader = setlkw(far, held, byte_lock(0, kRdlck));
  third.die();
  ASSERT_FALSE(within(2300ms, reader));
  ASSERT_EQ(lock(near, rival, byte_lock(0, kRdlck)), Errc::ok);
  EXPECT_EQ(within(50ms, reader), Errc::ok);
}

TEST(LockRestart, AnInterruptedWaiterKeepsItsPlaceOnlyIfItReturnsSoon) {
  for (const auto pause : {50ms, 150ms}) {
    LockBed bed;
    bed.contend();
    ASSERT_EQ(Bed::lock(bed.far, bed.held, bsd_lock(kWrlck)), Errc::ok);
    const auto signal = std::make_shared<Interruption>();
    const auto first = LockBed::setlkw(bed.near, bed.rival, bsd_lock(kWrlck), signal);
    bed.wait(300ms);
    const auto second = LockBed::setlkw(bed.near, bed.rival, bsd_lock(kWrlck, 2));
    bed.wait(300ms);
    signal->request();
    ASSERT_EQ(bed.within(1s, first), Errc::interrupted);
    bed.wait(pause);
    const auto restarted = LockBed::setlkw(bed.near, bed.rival, bsd_lock(kWrlck));
    bed.wait(300ms);
    ASSERT_EQ(Bed::lock(bed.far, bed.held, bsd_lock(kUnlck)), Errc::ok);
    EXPECT_EQ(bed.within(100ms, pause == 50ms ? restarted : second), Errc::ok);
    EXPECT_EQ(Bed::lock(bed.near, bed.rival, bsd_lock(kUnlck, pause == 50ms ? 1 : 2)), Errc::ok);
    bed.wait(1s);
  }
}

TEST(LockRestart, AnInterruptedUnlockDoesNotReleaseTheNextLock) {
  for (const bool waits_for_kernel : {false, true}) {
    LockBed bed;
    bed.contend();
    ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
    auto& mount = Bed::files_of(bed.far);
    Duration next_drop = 2s;
    if (waits_for_kernel) {
      mount.when_pages_are_old([](Ino) {},
                               [&](Ino) { return mount.client().runtime().sleep(std::exchange(next_drop, {})); });
    } else {
      bed.refuse(Errc::busy,
                 [](const wire::Step& step) { return step.has_set_lock() && step.set_lock().lock().type() == kUnlck; });
    }
    const auto unlock = [&](FileSystem& files) -> awaitable<void> {
      std::ignore = co_await files.lock(bed.held, posix_lock(kUnlck), nullptr);
    };
    bed.far.begin([&](FileSystem& files) { return files.serve(7, unlock(files)); });
    bed.wait(1s);
    mount.abandon(7);
    const auto next = LockBed::setlkw(bed.far, bed.held, posix_lock(kWrlck));
    bed.wait(1s);
    bed.refuse_nothing();
    bed.wait(3s);
    EXPECT_EQ(*next, Errc::ok);
    EXPECT_EQ(Bed::lock(bed.near, bed.rival), Errc::would_block) << waits_for_kernel;
    mount.when_pages_are_old([](Ino) {}, {});
  }
}

}  // namespace
}  // namespace chordfs
