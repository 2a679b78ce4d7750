// Locks behave the same under a delegation as at the arc, also where a request fails.
#include <cstdint>
#include <tuple>
#include <utility>

#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class AnyLock : public testing::TestWithParam<bool>, public LockBed {
 protected:
  void SetUp() override {
    if (!GetParam()) contend();
    ASSERT_EQ(lock(far, held), Errc::ok);
    ASSERT_EQ(time_of([&] { lock(far, held, posix_lock(kUnlck)); }) == 0s, GetParam());
  }
};
INSTANTIATE_TEST_SUITE_P(Delegated, AnyLock, testing::Bool(), testing::PrintToStringParamName());

TEST_P(AnyLock, ConflictsOnlyWithOtherOwnersOfItsKind) {
  ASSERT_EQ(lock(far, held, posix_lock(kWrlck, 0, 9)), Errc::ok);
  EXPECT_EQ(lock(far, held, posix_lock(kWrlck, 5, 9)), Errc::ok);
  EXPECT_EQ(lock(far, held, posix_lock(kWrlck, 9, 19, 2)), Errc::would_block);
  EXPECT_EQ(lock(far, held, posix_lock(kWrlck, 10, 19, 2)), Errc::ok);
  EXPECT_EQ(lock(far, held, bsd_lock(kWrlck, 3)), Errc::ok);
  EXPECT_EQ(lock(far, held, bsd_lock(kWrlck, 4)), Errc::would_block);
  for (const auto& wanted : {byte_lock(0), byte_lock(19), bsd_lock(kRdlck)})
    EXPECT_EQ(lock(near, rival, wanted), Errc::would_block);
  EXPECT_EQ(lock(near, rival, byte_lock(20)), Errc::ok);
}

TEST_P(AnyLock, IsDescribedByGetlkExceptToItsOwner) {
  auto first = posix_lock(kRdlck, 3, 7, 2);
  first.set_pid(42);
  ASSERT_EQ(lock(far, held, posix_lock(kWrlck, 10, 19)), Errc::ok);
  ASSERT_EQ(lock(far, held, first), Errc::ok);
  EXPECT_FALSE(getlk(far, held, byte_lock(10)));
  for (const auto& [host, handle] : {std::pair(&far, held), {&near, rival}}) {
    const auto found = getlk(*host, handle, posix_lock(kWrlck, 0, kLockEndMax, 3));
    ASSERT_TRUE(found);
    EXPECT_EQ(std::tuple(found->type(), found->start(), found->end(), found->pid()), std::tuple(kRdlck, 3U, 7U, 42U));
    EXPECT_FALSE(getlk(*host, handle, posix_lock(kRdlck, 0, 9, 3)));
  }
}

TEST_P(AnyLock, SplitsIntoManyRangesThatEndWithTheClose) {
  ASSERT_EQ(lock(far, held, posix_lock(kWrlck)), Errc::ok);
  for (std::uint64_t byte = 1; byte < 300; byte += 2) ASSERT_EQ(lock(far, held, byte_lock(byte, kUnlck)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(299)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(298)), Errc::would_block);
  ASSERT_EQ(close_held(), Errc::ok);
  EXPECT_EQ(lock(near, rival, posix_lock(kWrlck)), Errc::ok);
}

TEST_P(AnyLock, IsDroppedByARefusedUpgradeOnlyWithFlock) {
  for (const auto owner : {1U, 2U})
    for (const auto& shared : {bsd_lock(kRdlck, owner), posix_lock(kRdlck, 0, 0, owner)})
      ASSERT_EQ(lock(far, held, shared), Errc::ok);
  EXPECT_EQ(lock(far, held, bsd_lock(kWrlck, 1)), Errc::would_block);
  EXPECT_EQ(lock(far, held, bsd_lock(kWrlck, 2)), Errc::ok);
  for (const auto owner : {1U, 2U}) EXPECT_EQ(lock(far, held, posix_lock(kWrlck, 0, 0, owner)), Errc::would_block);
}

TEST_P(AnyLock, StaysIfTheFlushOfItsReleaseFails) {
  for (const auto& wanted : {posix_lock(kWrlck), bsd_lock(kWrlck)}) ASSERT_EQ(lock(far, held, wanted), Errc::ok);
  write_dirty(file);
  refuse(Errc::disk_full, &wire::Step::has_commit);
  for (const auto type : {kUnlck, kRdlck})
    for (auto wanted : {posix_lock(type), byte_lock(0, type), bsd_lock(type)}) {
      EXPECT_NE(lock(far, held, wanted), Errc::ok);
      wanted.set_owner(2);
      wanted.set_type(kRdlck);
      EXPECT_TRUE(getlk(far, held, wanted));
    }
  EXPECT_NE(close_held(), Errc::ok);
  EXPECT_TRUE(getlk(far, held, posix_lock(kRdlck, 0, 0, 2)));
  refuse_nothing();
  wait(3s);
  EXPECT_EQ(lock(near, rival), Errc::ok);
  EXPECT_EQ(pread(near, rival), "22222");
}

TEST_P(AnyLock, RefusesWithoutWaitingWhileItsDataFindsNoSpace) {
  ASSERT_EQ(lock(far, held, bsd_lock(kWrlck)), Errc::ok);
  ASSERT_EQ(lock(far, held), Errc::ok);
  write_dirty(file);
  refuse(Errc::disk_full, &wire::Step::has_commit);
  ASSERT_EQ(lock(far, held, bsd_lock(kUnlck)), Errc::disk_full);
  EXPECT_LT(time_of([&] { EXPECT_EQ(lock(near, rival, bsd_lock(kWrlck)), Errc::would_block); }), 1s);
  ASSERT_EQ(close_held(), Errc::disk_full);
  EXPECT_LT(time_of([&] { EXPECT_EQ(lock(far, held), Errc::disk_full); }), 1s);
  refuse_nothing();
  wait(3s);
  EXPECT_EQ(lock(near, rival), Errc::ok);
  EXPECT_EQ(pread(near, rival), "22222");
}

TEST_P(AnyLock, RefusesWithoutWaitingWhileItsMappedPagesFindNoSpace) {
  ASSERT_EQ(lock(far, held, posix_lock(kWrlck)), Errc::ok);
  refuse(Errc::disk_full, &wire::Step::has_commit);
  ASSERT_EQ(write_mapped(), Errc::ok);
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::disk_full);
  EXPECT_LT(time_of([&] { EXPECT_EQ(lock(near, rival, byte_lock(0)), Errc::would_block); }), 1s);
  refuse_nothing();
}

TEST_P(AnyLock, FlushesWhenTheCloseOfAReaderReleasesIt) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  const auto reader = open(far, file, Access::read_only);
  write_dirty(file);
  run(far, [&](FileSystem& files) { return files.close(reader, 1); });
  far.die();
  EXPECT_EQ(pread(near, rival), "22222");
}

TEST_P(AnyLock, ReportsALostMappedPageAtItsRelease) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  set(far, {.flags = kFlagImmutable});
  ASSERT_NE(write_mapped(), Errc::ok);
  set(far, {.flags = 0});
  EXPECT_NE(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  EXPECT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok) << "only once";
  EXPECT_NE(fsync(far, held, file), Errc::ok);
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST_P(AnyLock, IsNotRefusedBecauseOfAQueuedRelease) {
  for (const auto type : {kWrlck, kRdlck})
    for (const auto& [host, handle] : {std::pair(&far, held), {&near, rival}}) {
      auto closed = open(far, file);
      auto& holder = files_of(far);
      holder.before_confirming_releases(
          [&]() -> awaitable<void> { co_await holder.release(std::exchange(closed, 0)); });
      ASSERT_EQ(lock(far, closed, bsd_lock(type, 2)), Errc::ok);
      ASSERT_EQ(lock(*host, handle, bsd_lock(kWrlck)), Errc::would_block);
      wait(30s);  // The leases of an idle mount have ended by then.
      EXPECT_TRUE(call(*host, [&](FileSystem& files) { return files.lock_after_releases(handle, bsd_lock(kWrlck)); }));
      holder.before_confirming_releases({});
      ASSERT_EQ(lock(*host, handle, bsd_lock(kUnlck)), Errc::ok);
    }
}

TEST_P(AnyLock, OutlastsARestartOfAllNodesAndCoversNoMore) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  restart_nodes();
  EXPECT_EQ(lock(near, rival, byte_lock(1)), Errc::ok);
  EXPECT_EQ(lock(near, rival), Errc::would_block);
  EXPECT_EQ(lock(far, held, byte_lock(1)), Errc::would_block);
}

TEST_P(AnyLock, PassesToAWaiterOfTheSameMount) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  const auto waiter = setlkw(far, held, posix_lock(kWrlck, 0, 0, 2));
  ASSERT_FALSE(within(1s, waiter));
  setlkw(far, held, posix_lock(kUnlck));
  EXPECT_EQ(within(100ms, waiter), Errc::ok);
}

using LockRequest = LockBedTest;

TEST_F(LockRequest, ThatBringsADelegationInvalidatesOldPages) {
  write(near, "333");
  const auto invalidates = [&] {
    return call(far, [&](FileSystem& files) { return files.lock(held, byte_lock(0), nullptr); }).value();
  };
  EXPECT_TRUE(invalidates());
  EXPECT_EQ(time_of([&] { EXPECT_FALSE(invalidates()); }), 0s);
}

TEST_F(LockRequest, OfAMappedWriterConflictsWithAnyLockOfAnotherMount) {
  ASSERT_EQ(lock(near, rival, byte_lock(5, kRdlck)), Errc::ok);
  ASSERT_FALSE(getlk(far, held, byte_lock(0)));
  ASSERT_EQ(write_mapped(), Errc::ok);
  EXPECT_TRUE(getlk(far, held, byte_lock(0)));
  EXPECT_EQ(lock(far, held, bsd_lock(kRdlck)), Errc::would_block);
  for (const auto type : {kWrlck, kRdlck}) EXPECT_EQ(lock(far, held, byte_lock(0, type)), Errc::would_block);
}

TEST_F(LockRequest, WhoseReplyIsLostLeavesNoLockAfterTheClose) {
  contend();
  files_of(far).client().set_timeout(0s);
  network().options().serves_refused = true;
  refuse(Errc::timed_out, &wire::Step::has_set_lock);
  ASSERT_NE(lock(far, held), Errc::ok);
  refuse_nothing();
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  ASSERT_EQ(close_held(), Errc::ok);
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST_F(LockRequest, IsNotUndoneByTheRetryOfAnEarlierRelease) {
  contend();
  ASSERT_EQ(lock(far, held), Errc::ok);
  files_of(far).client().set_timeout(0s);
  refuse(Errc::timed_out, &wire::Step::has_set_lock);
  close_held();
  refuse_nothing();
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  ASSERT_EQ(lock(far, held), Errc::ok);
  wait(3s);
  EXPECT_EQ(lock(near, rival), Errc::would_block);
}

class SharedDelegation : public LockBedTest {
 protected:
  void SetUp() override {
    contend();
    ASSERT_EQ(lock(far, held, byte_lock(0, kRdlck)), Errc::ok);
    ASSERT_EQ(lock(near, rival, byte_lock(5, kRdlck)), Errc::ok);
    ASSERT_EQ(time_of([&] { lock(far, held, byte_lock(1, kRdlck)); }), 0s);
  }
};

TEST_F(SharedDelegation, DoesNotHideTheReadersOfOtherMounts) {
  EXPECT_TRUE(getlk(far, held, byte_lock(5)));
  EXPECT_EQ(lock(far, held, byte_lock(5)), Errc::would_block);
  EXPECT_EQ(lock(near, rival, byte_lock(1)), Errc::would_block);
}

TEST_F(SharedDelegation, EndsASecondAfterItsLastUse) {
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  wait(1200ms);
  far.die();
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST_F(SharedDelegation, EndsWhenAnUnlockFindsMappedWrites) {
  ASSERT_EQ(lock(near, rival, posix_lock(kUnlck)), Errc::ok);
  auto& files = files_of(far);
  files.when_pages_are_old([](Ino) {},
                           [&files, handle = held, is_dirty = true](Ino) mutable -> awaitable<void> {
                             if (std::exchange(is_dirty, false))
                               EXPECT_TRUE(co_await files.write(handle, 0, Bytes::copy("222"), 0, Source::mapping));
                           });
  ASSERT_EQ(lock(far, held, byte_lock(1, kUnlck)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(5, kRdlck)), Errc::would_block);
  EXPECT_EQ(pread(near, rival), "222");
}

TEST_P(AnyLock, ExcludesOtherMountsOnceAMappingHasWritten) {
  ASSERT_EQ(lock(far, held, posix_lock(kWrlck, 0, 1)), Errc::ok);
  ASSERT_EQ(write_mapped(), Errc::ok);
  ASSERT_EQ(lock(far, held, byte_lock(1, kUnlck)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(9)), Errc::would_block);
  ASSERT_EQ(lock(far, held, byte_lock(0, kUnlck)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(9)), Errc::ok);
}

TEST_F(LockRequest, IsNotGrantedLocallyAfterAHandOverOfUnknownOutcome) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  network().options().serves_refused = true;
  refuse(Errc::io_error, &wire::Step::has_set_lock);
  ASSERT_EQ(lock(near, rival, byte_lock(1)), Errc::ok);
  refuse_nothing();
  EXPECT_EQ(lock(far, held, byte_lock(1)), Errc::would_block);
  EXPECT_EQ(lock(near, rival), Errc::would_block);
}

TEST_F(LockRequest, BehindAFailingReleaseEndsWithASignalOrTheTimeout) {
  contend();
  ASSERT_EQ(lock(far, held), Errc::ok);
  files_of(far).client().set_timeout(0s);
  refuse(Errc::io_error, &wire::Step::has_set_lock);
  close_held();
  const auto signal = std::make_shared<Interruption>();
  const auto waiter = setlkw(far, held, byte_lock(0), signal);
  EXPECT_EQ(within(20s, setlkw(far, held, byte_lock(0), nullptr)), Errc::unavailable);
  ASSERT_FALSE(within(1s, waiter));
  signal->request();
  EXPECT_EQ(within(100ms, waiter), Errc::interrupted);
}

TEST_P(AnyLock, EndsWithTheCloseAfterAnUnlockOfItsHeadOrTail) {
  for (const auto& part : {posix_lock(kUnlck, 100), posix_lock(kUnlck, 0, 98)}) {
    ASSERT_EQ(lock(far, held, posix_lock(kWrlck)), Errc::ok);
    ASSERT_EQ(lock(far, held, part), Errc::ok);
    EXPECT_TRUE(getlk(near, rival, byte_lock(99)));
    ASSERT_EQ(close_held(), Errc::ok);
    EXPECT_FALSE(getlk(near, rival, byte_lock(99)));
  }
}

TEST_P(AnyLock, FlushesCachedChangesOfOtherDirectoriesAtItsRelease) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  const auto delegated = make(far, kRootIno, "delegated", kNewDirectory);
  ASSERT_EQ(time_of([&] {
              for (const auto* name : {"a", "b", "last"}) make(far, delegated, name);
            }),
            0s);
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  far.die();
  EXPECT_TRUE(lookup(near, delegated, "last"));
}

TEST(FirstLock, IsNotGrantedBeforeEarlierWritesAreCommitted) {
  for (const bool is_contended : {false, true}) {
    LockBed bed;
    if (is_contended) bed.contend();
    bed.write_dirty(bed.file);
    bed.refuse(Errc::disk_full, &wire::Step::has_commit);
    EXPECT_EQ(Bed::lock(bed.far, bed.held), Errc::disk_full);
    bed.refuse_nothing();
    EXPECT_EQ(Bed::lock(bed.near, bed.rival), Errc::ok);
  }
}

TEST_F(SharedDelegation, EndsWhenIdleAlsoTheSecondTime) {
  for (int round = 0; round < 2; ++round) {
    ASSERT_EQ(lock(far, held, byte_lock(0, kRdlck)), Errc::ok);
    ASSERT_EQ(time_of([&] { lock(far, held, posix_lock(kUnlck)); }), 0s);
    wait(1200ms);
  }
  far.die();
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST_F(SharedDelegation, OfALiveReaderDoesNotShieldASilentOne) {
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  near.die();
  for (int i = 0; i < 26; ++i) {
    wait(500ms);
    ASSERT_EQ(time_of([&] {
                for (const auto type : {kRdlck, kUnlck}) lock(far, held, byte_lock(0, type));
              }),
              0s);
  }
  Visitor writer(ring);
  EXPECT_EQ(lock(writer, open(writer, file), posix_lock(kWrlck)), Errc::ok);
}

TEST_F(LockRequest, KnowsReleasesAsDoneOnlyIfEachHolderHasAnswered) {
  wire::Query query;
  auto& find = *query.mutable_find_locks();
  find.set_ino(file);
  find.set_awaits_releases(true);
  *find.mutable_lock() = posix_lock(kWrlck);
  const auto are_done = [&] {
    return call(near, [&](FileSystem& files) { return files.client().query(0, query); }).value().releases_done();
  };
  contend();
  for (std::uint64_t i = 0; i < 20; ++i) ASSERT_EQ(lock(far, held, byte_lock(2 * i)), Errc::ok);
  EXPECT_FALSE(are_done()) << "the leader looks at 16 locks";
  ASSERT_EQ(lock(far, held, posix_lock(kUnlck, 1)), Errc::ok);
  EXPECT_TRUE(are_done());
  far.cut_off();
  for (int i = 0; i < 3; ++i) EXPECT_FALSE(are_done());
}

TEST_P(AnyLock, OfEachOwnerEndsWithTheLastCloseOfItsDescription) {
  open(far, file);
  for (const auto& wanted : {posix_lock(kWrlck), bsd_lock(kWrlck)}) ASSERT_EQ(lock(far, held, wanted), Errc::ok);
  release(far, held);
  for (const auto& wanted : {posix_lock(kWrlck), bsd_lock(kWrlck)}) EXPECT_EQ(lock(near, rival, wanted), Errc::ok);
}

TEST_P(AnyLock, FlushesWhenARefusedFlockUpgradeReleasesIt) {
  for (const auto owner : {1U, 2U}) ASSERT_EQ(lock(far, held, bsd_lock(kRdlck, owner)), Errc::ok);
  write_dirty(file);
  ASSERT_EQ(lock(far, held, bsd_lock(kWrlck)), Errc::would_block);
  far.die();
  EXPECT_EQ(pread(near, rival), "22222");
}

TEST(KilledProgram, GetsNoLockAfterAnOutageButLosesTheOneThatItReleased) {
  for (const auto type : {kWrlck, kRdlck, kUnlck}) {
    LockBed bed;
    bed.contend();
    if (type == kUnlck) ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
    bed.far.cut_off();
    const auto request = [&](FileSystem& files) -> awaitable<void> {
      std::ignore = co_await files.lock(bed.held, posix_lock(type), nullptr);
    };
    auto& mount = Bed::files_of(bed.far);
    bed.far.begin([&](FileSystem& files) { return files.serve(1, request(files)); });
    bed.wait(500ms);
    mount.abandon(1);
    bed.wait(2s);
    bed.reconnect();
    EXPECT_FALSE(LockBed::getlk(bed.near, bed.rival, Bed::byte_lock(0))) << type;
  }
}

TEST_F(LockRequest, ToUnlockFailsWithItsTransactionAndIsMadeUpForByTheClose) {
  contend();
  ASSERT_EQ(lock(far, held), Errc::ok);
  refuse(Errc::io_error, &wire::Step::has_set_lock);
  EXPECT_NE(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  close_held();
  wait(5s);
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  refuse_nothing();
  wait(2s);
  EXPECT_EQ(lock(near, rival), Errc::ok);
}

TEST(StuckHandOver, LocksTheWholeFileAfter10SAndUntilThereIsSpace) {
  for (const bool only_tests : {false, true})
    for (const auto shortage : {4s, 20s}) {
      SCOPED_TRACE(testing::Message() << "F_GETLK: " << only_tests << ", seconds: " << shortage.count());
      LockBed bed;
      ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
      bed.write_dirty(bed.file);
      bed.refuse(Errc::disk_full, &wire::Step::has_commit);
      bed.ring.world().after(shortage, [&] { bed.refuse_nothing(); });
      const auto is_locked = [&](std::uint64_t byte) {
        if (only_tests) return LockBed::getlk(bed.near, bed.rival, Bed::byte_lock(byte)).has_value();
        return Bed::lock(bed.near, bed.rival, Bed::byte_lock(byte)) == Errc::would_block;
      };
      EXPECT_LT(bed.time_of([&] { EXPECT_EQ(is_locked(9), shortage > 10s); }), shortage > 10s ? 13s : 5s);
      bed.wait(shortage);
      EXPECT_FALSE(is_locked(9));
      EXPECT_TRUE(is_locked(0));
      EXPECT_EQ(Bed::pread(bed.near, bed.rival), "22222");
    }
}

TEST_F(SharedDelegation, GrantsNothingAfterAMappedWriteAndKeepsEarlierLocks) {
  ASSERT_EQ(write_mapped(), Errc::ok);
  EXPECT_EQ(lock(far, held, byte_lock(2, kRdlck)), Errc::would_block);
  EXPECT_EQ(lock(near, rival, byte_lock(1)), Errc::would_block);
  EXPECT_EQ(lock(far, held, posix_lock(kUnlck)), Errc::ok);
  EXPECT_EQ(lock(near, rival, byte_lock(1)), Errc::ok);
}

TEST(MappedPages, AreWrittenWholeOnlyByAWriterThatHasMissedNoChange) {
  for (const bool is_outdated : {false, true}) {
    LockBed bed;
    bed.open_for_caching(bed.file);
    const PageChanges changes{{{4, 5}},
                              Bed::files_of(bed.far).open_state(bed.file).value_or(FileSystem::OpenState()).generation};
    if (is_outdated) EXPECT_EQ(Bed::pwrite(bed.near, bed.rival, "33333"), Errc::ok);
    bed.open_for_caching(bed.file);
    Bed::run(bed.far, [&](FileSystem& files) {
      return files.write(bed.held, 0, Bytes::copy("111?2"), 0, Source::mapping, &changes);
    });
    EXPECT_EQ(Bed::pread(bed.near, bed.rival), is_outdated ? "11132" : "111?2");
  }
}

}  // namespace
}  // namespace chordfs
