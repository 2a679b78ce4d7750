// Locks of programs as records: who conflicts, what ends with a session or an inode, and that each is taken once.
#include "proto/tree/lifetime/file_locks.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <random>

#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

class FileLocks : public ::testing::Test {
 protected:
  void SetUp() override {
    one = world.open_session(0);
    two = world.open_session(0);
    ASSERT_EQ(error_of(world.execute({create(10)})), Errc::ok);
  }

  static wire::FileLock lock(wire::FileLock::Type type, std::uint64_t start, std::uint64_t end,
                             std::uint64_t owner = 1) {
    wire::FileLock lock;
    lock.set_type(type);
    lock.set_start(start);
    lock.set_end(end);
    lock.set_owner(owner);
    return lock;
  }
  static wire::Step step(wire::FileLock lock, std::uint64_t ino = 10) {
    wire::Step step;
    step.mutable_set_lock()->set_ino(ino);
    *step.mutable_set_lock()->mutable_lock() = std::move(lock);
    return step;
  }
  Errc set(std::uint64_t session, wire::FileLock lock) {
    return error_of(world.execute(0, {step(std::move(lock))}, identity(session, ++seq)));
  }
  std::vector<wire::FileLock> in_the_way(std::uint64_t session, wire::FileLock wanted) {
    wanted.set_session(session);
    return tree::blockers(world.records(0), 10, wanted);
  }
  std::size_t held() { return in_the_way(99, lock(kWrite, 0, kLockEndMax)).size(); }

  static constexpr auto kRead = wire::FileLock::SHARED;
  static constexpr auto kWrite = wire::FileLock::EXCLUSIVE;
  static constexpr auto kNone = wire::FileLock::NONE;
  World world{1};
  std::uint64_t one = 0, two = 0, seq = 0;
};

TEST_F(FileLocks, ConflictWhereTheyOverlapUnlessBothAreShared) {
  EXPECT_EQ(set(one, lock(kRead, 0, 9)), Errc::ok);
  EXPECT_EQ(set(two, lock(kRead, 5, 14)), Errc::ok);
  EXPECT_EQ(set(two, lock(kWrite, 9, 9)), Errc::would_block);
  EXPECT_EQ(set(two, lock(kWrite, 10, 14)), Errc::ok);
  EXPECT_EQ(set(one, lock(kRead, 10, 10)), Errc::would_block);
  EXPECT_EQ(set(one, lock(kNone, 0, kLockEndMax)), Errc::ok);
  EXPECT_EQ(set(two, lock(kWrite, 0, 9)), Errc::ok);
}

TEST_F(FileLocks, OwnersOfOneSessionConflictAsWell) {
  EXPECT_EQ(set(one, lock(kWrite, 0, 9, 1)), Errc::ok);
  EXPECT_EQ(set(one, lock(kWrite, 0, 9, 2)), Errc::would_block);
  EXPECT_EQ(set(one, lock(kWrite, 0, 9, 1)), Errc::ok);
}

TEST_F(FileLocks, TheTwoKindsDoNotMeet) {
  auto whole = lock(kWrite, 0, kLockEndMax);
  whole.set_kind(wire::FileLock::FLOCK);
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(set(two, whole), Errc::ok);
  EXPECT_EQ(set(one, whole), Errc::would_block);
}

TEST_F(FileLocks, ASessionMayKeepThemToItself) {
  auto kept = lock(kWrite, 0, kLockEndMax, 0);
  kept.set_kind(wire::FileLock::KEPT);
  EXPECT_EQ(set(one, lock(kRead, 0, 0)), Errc::ok);
  EXPECT_EQ(set(one, kept), Errc::would_block) << "not even its own may be there";
  EXPECT_EQ(set(one, lock(kNone, 0, 0)), Errc::ok);
  EXPECT_EQ(set(one, kept), Errc::ok);
  EXPECT_EQ(set(two, kept), Errc::locked);
  const auto asked = identity(two, ++seq);
  EXPECT_EQ(error_of(world.execute(0, {step(lock(kRead, 5, 5))}, asked)), Errc::locked);
  EXPECT_EQ(in_the_way(two, lock(kRead, 5, 5)).at(0).kind(), wire::FileLock::KEPT);
  auto in_vain = step(lock(kRead, 5, 5));
  in_vain.mutable_set_lock()->set_in_vain(true);
  EXPECT_EQ(error_of(world.execute(0, {in_vain}, identity(two, ++seq))), Errc::would_block);
  // Handed over, and taken again, all at once.
  kept.set_type(kNone);
  EXPECT_EQ(error_of(world.execute(0, {step(kept), step(lock(kWrite, 0, 4))}, identity(one, ++seq))), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, {step(lock(kRead, 5, 5))}, asked)), Errc::ok) << "`locked` is remembered";
  EXPECT_EQ(set(two, lock(kRead, 4, 4)), Errc::would_block);
}

TEST_F(FileLocks, SeveralSessionsMayHaveTheSharedDelegation) {
  auto shared = lock(kRead, 0, kLockEndMax, 0);
  shared.set_kind(wire::FileLock::KEPT);
  auto exclusive = shared, mapped = lock(kRead, 0, 0);
  exclusive.set_type(kWrite);
  mapped.set_mapped(true);
  const auto three = world.open_session(0);
  EXPECT_EQ(set(three, lock(kWrite, 0, 0)), Errc::ok);
  EXPECT_EQ(set(one, shared), Errc::would_block);
  EXPECT_EQ(set(three, lock(kRead, 0, 0)), Errc::ok);
  EXPECT_EQ(set(one, shared), Errc::ok);
  EXPECT_EQ(set(two, shared), Errc::ok);
  EXPECT_EQ(set(three, lock(kRead, 5, 5)), Errc::ok);
  EXPECT_EQ(set(three, lock(kWrite, 9, 9)), Errc::locked) << "the readers have to be recalled";
  EXPECT_EQ(set(three, mapped), Errc::locked);
  mapped.set_type(kNone);
  EXPECT_EQ(set(three, mapped), Errc::locked) << "its other lock would become a mapped one";
  EXPECT_EQ(set(one, lock(kWrite, 9, 9)), Errc::locked) << "its own delegation gives no right to that";
  EXPECT_EQ(set(three, exclusive), Errc::would_block) << "a delegation recalls no readers";
  EXPECT_TRUE(
      tree::conflict(in_the_way(one, lock(kWrite, 9, 9)).at(0), shared, feature::kSharedLockDelegation.first_level - 1))
      << "replicas of earlier versions ignore the type";
}

TEST_F(FileLocks, AMappedLockBesideASilentReaderCanBeReleased) {
  auto shared = lock(kRead, 0, kLockEndMax, 0);
  shared.set_kind(wire::FileLock::KEPT);
  EXPECT_EQ(set(one, shared), Errc::ok);
  EXPECT_EQ(set(two, lock(kRead, 0, 1)), Errc::ok);
  auto first = lock(kNone, 0, 0), last = lock(kNone, 1, 1);
  first.set_mapped(true);
  last.set_mapped(true);
  auto in_vain = step(first);
  in_vain.mutable_set_lock()->set_in_vain(true);
  EXPECT_EQ(error_of(world.execute(0, {in_vain}, identity(two, ++seq))), Errc::ok);
  EXPECT_EQ(set(two, last), Errc::ok);
  EXPECT_EQ(set(one, lock(kRead, 0, 1)), Errc::ok);
}

TEST_F(FileLocks, AMappedWriterAndOtherSessionsExcludeEachOtherUntilTheLastUnlock) {
  auto mapped = lock(kRead, 0, 0), flock = lock(kRead, 0, kLockEndMax);
  mapped.set_mapped(true);
  flock.set_kind(wire::FileLock::FLOCK);
  for (const auto& other : {lock(kRead, 50, 50), flock}) {
    auto unlock = other;
    unlock.set_type(kNone);
    EXPECT_EQ(set(two, other), Errc::ok);
    EXPECT_EQ(set(one, mapped), Errc::would_block);
    EXPECT_EQ(set(two, unlock), Errc::ok);
    EXPECT_EQ(set(one, other), Errc::ok);
    for (int again = 0; again < 2; ++again) EXPECT_EQ(set(one, mapped), Errc::ok);
    for (const auto& release : {lock(kNone, 0, 0), unlock}) {
      EXPECT_EQ(set(two, other), Errc::would_block);
      EXPECT_EQ(set(one, release), Errc::ok);
    }
    EXPECT_EQ(held(), 0U);
  }
}

TEST_F(FileLocks, WhoIsInTheWayIsTold) {
  EXPECT_EQ(set(one, lock(kRead, 3, 7)), Errc::ok);
  auto found = in_the_way(two, lock(kWrite, 0, 3));
  ASSERT_EQ(found.size(), 1U);
  EXPECT_EQ(found[0].session(), one);
  EXPECT_EQ(found[0].start(), 3U);
  EXPECT_EQ(found[0].end(), 7U);
  EXPECT_TRUE(in_the_way(one, lock(kWrite, 0, 3)).empty());
}

TEST_F(FileLocks, ARefusedOneChangesNothing) {
  EXPECT_EQ(set(one, lock(kRead, 0, 9)), Errc::ok);
  EXPECT_EQ(set(two, lock(kRead, 0, 9)), Errc::ok);
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::would_block);
  EXPECT_EQ(held(), 2U);
}

TEST_F(FileLocks, ARetryIsAnsweredWhatItWasAnswered) {
  auto first = world.execute(0, {step(lock(kWrite, 0, 9))}, identity(one, 50));
  EXPECT_EQ(error_of(first), Errc::ok);
  seq = 60;
  EXPECT_EQ(set(one, lock(kNone, 0, 9)), Errc::ok);
  auto again = world.execute(0, {step(lock(kWrite, 0, 9))}, identity(one, 50));
  EXPECT_EQ(error_of(again), Errc::ok);
  EXPECT_EQ(held(), 0U) << "the retry locked again what was unlocked since";
}

TEST_F(FileLocks, YieldingRefusesOnlyWhoHasNothing) {
  auto yielding = step(lock(kWrite, 20, 29));
  yielding.mutable_set_lock()->set_yield(true);
  EXPECT_EQ(error_of(world.execute(0, {yielding}, identity(one, ++seq))), Errc::would_block);
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, {yielding}, identity(one, ++seq))), Errc::ok);
  yielding.mutable_set_lock()->mutable_lock()->set_type(kNone);
  EXPECT_EQ(error_of(world.execute(0, {yielding}, identity(two, ++seq))), Errc::ok) << "an unlock never yields";
}

TEST_F(FileLocks, ARevocationFencesWhatWasSentBeforeTheMountKnewOfIt) {
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(world.execute(0, {step(lock(kWrite, 0, 9))}, identity(two, ++seq)).blocker(), one);
  wire::Operation revoke;
  revoke.mutable_revoke_locks()->set_session(one);
  revoke.mutable_revoke_locks()->set_ino(10);
  for (int repeated = 0; repeated < 2; ++repeated) world.apply(0, revoke);
  EXPECT_EQ(set(two, lock(kWrite, 0, 9)), Errc::ok);

  wire::Step truncation;
  truncation.mutable_set_attr()->set_ino(10);
  truncation.mutable_set_attr()->set_size(1);
  truncation.set_revocations(0);
  const auto refused = world.execute(0, {truncation}, identity(one, ++seq));
  EXPECT_EQ(error_of(refused), Errc::stale);
  EXPECT_EQ(refused.revoked().count(), 1U);
  truncation.set_revocations(1);
  EXPECT_EQ(error_of(world.execute(0, {truncation}, identity(one, ++seq))), Errc::ok);
  EXPECT_EQ(world.strange_records(), "");

  EXPECT_EQ(tree::list_revocations(world.records(0), one).revocations_size(), 1);
  wire::Operation close;
  close.mutable_close_session()->set_session(one);
  world.apply(0, close);
  EXPECT_EQ(tree::list_revocations(world.records(0), one).revocations_size(), 0);
}

TEST_F(FileLocks, TheSessionsEndDropsThemInItsOwnArc) {
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(set(two, lock(kWrite, 10, 19)), Errc::ok);
  wire::Operation close;
  close.mutable_close_session()->set_session(one);
  world.apply(0, close);
  EXPECT_EQ(held(), 1U);
  EXPECT_EQ(set(two, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(set(one, lock(kWrite, 30, 39)), Errc::session_closed);
  EXPECT_EQ(world.strange_records(), "");
}

TEST_F(FileLocks, TheFenceDropsThemInAnyOther) {
  auto ino = world.ino(1, 10);
  ASSERT_EQ(error_of(world.execute(1, {create(ino)})), Errc::ok);
  EXPECT_EQ(error_of(world.execute(1, {step(lock(kWrite, 0, 9), ino)}, identity(one, 1))), Errc::ok);
  EXPECT_EQ(error_of(world.execute(1, {step(lock(kWrite, 0, 9), ino)}, identity(two, 1))), Errc::would_block);
  wire::Operation fence;
  fence.mutable_fence_session()->set_session(one);
  world.apply(1, fence);
  EXPECT_EQ(error_of(world.execute(1, {step(lock(kWrite, 0, 9), ino)}, identity(two, 2))), Errc::ok);
  auto write = write_piece(ino, 0, "behind the new holder's back");
  EXPECT_EQ(error_of(world.execute(1, {write}, identity(one, 2))), Errc::session_closed);
}

TEST_F(FileLocks, ThePurgeTakesWhatIsLeft) {
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  ASSERT_EQ(error_of(world.execute({unlink(10)})), Errc::ok);
  EXPECT_EQ(error_of(world.purge(10)), Errc::ok);
  EXPECT_EQ(held(), 0U);
  EXPECT_EQ(set(two, lock(kWrite, 0, 9)), Errc::bad_handle);
}

TEST_F(FileLocks, WhatIsNoLockIsRefused) {
  EXPECT_EQ(set(one, lock(kWrite, 9, 0)), Errc::invalid);
  EXPECT_EQ(set(one, lock(kWrite, 0, kLockEndMax + 1)), Errc::invalid);
  EXPECT_EQ(world.refused({step(lock(kWrite, 0, 9))}), Errc::invalid) << "nobody's lock";
}

TEST_F(FileLocks, TheyAreRecordsThatAnotherNodeTakes) {
  EXPECT_EQ(set(one, lock(kWrite, 0, 9)), Errc::ok);
  EXPECT_EQ(world.strange_records(), "");
}

TEST_F(FileLocks, AreAsManyAsASessionMayHave) {
  auto many = [&](std::uint64_t from, std::uint64_t to) {
    for (auto i = from; i < to; i += kStepsPerPartMax) {
      StepList some;
      for (auto j = i; j < std::min<std::uint64_t>(to, i + kStepsPerPartMax); ++j)
        some.push_back(step(lock(kWrite, 2 * j, 2 * j)));
      ++seq;
      if (auto answer = world.execute(0, some, identity(one, seq, seq)); answer.error() != 0) return error_of(answer);
    }
    return Errc::ok;
  };
  ASSERT_EQ(many(0, 65'536), Errc::ok);
  EXPECT_EQ(many(65'536, 65'537), Errc::no_locks);
  EXPECT_EQ(set(two, lock(kWrite, 1, 1)), Errc::ok) << "another session";
  EXPECT_EQ(set(one, lock(kNone, 0, 0)), Errc::ok);
  EXPECT_EQ(many(65'536, 65'537), Errc::ok);
  EXPECT_EQ(set(one, lock(kNone, 0, kLockEndMax)), Errc::ok);
  EXPECT_EQ(held(), 1U);
  EXPECT_EQ(world.strange_records(), "");
}

/// Locks of several owners on the first bytes of a file, beside what they should be; the arc's level rises meanwhile.
class LocksOfTwoLevels : public ::testing::Test {
 protected:
  static constexpr std::uint64_t kBytes = 400, kOwners = 5;
  using Bytes = std::array<wire::FileLock::Type, kBytes>;

  static wire::FileLock random_lock(std::minstd_rand& chance) {
    wire::FileLock lock;
    lock.set_type(static_cast<wire::FileLock::Type>(chance() % 3));
    lock.set_owner(chance() % kOwners);
    lock.set_start(chance() % kBytes);
    lock.set_end(std::min(kBytes - 1, lock.start() + chance() % (chance() % 20 == 0 ? kBytes : 4)));
    return lock;
  }
  bool free(const wire::FileLock& lock) const {
    for (std::uint64_t owner = 0; owner < kOwners; ++owner)
      for (auto at = lock.start(); owner != lock.owner() && at <= lock.end(); ++at)
        if (held[owner][at] + lock.type() > 2 && held[owner][at] != 0 && lock.type() != 0) return false;
    return true;
  }

  World world{0, kLevelFirst};
  std::array<Bytes, kOwners> held{};
};

TEST_F(LocksOfTwoLevels, AreWhatAnArrayOfBytesWouldHave) {
  const auto session = world.open_session(0);
  ASSERT_EQ(world.refused({create(10)}), Errc::ok);
  std::minstd_rand chance(1);
  for (std::uint64_t i = 1; i < 20'000; ++i) {
    if (i == 5'000) {
      wire::Operation raise;
      raise.mutable_raise_level()->set_level(kLevelCurrent);
      ASSERT_EQ(error_of(world.apply(0, raise)), Errc::ok);
    }
    const auto lock = random_lock(chance);
    wire::Step step;
    step.mutable_set_lock()->set_ino(10);
    *step.mutable_set_lock()->mutable_lock() = lock;
    const bool may = free(lock);
    ASSERT_EQ(error_of(world.execute(0, {step}, identity(session, i, i))), may ? Errc::ok : Errc::would_block) << i;
    if (may) std::fill_n(held[lock.owner()].begin() + lock.start(), lock.end() - lock.start() + 1, lock.type());
    auto asked = random_lock(chance);
    asked.set_session(session);
    ASSERT_EQ(tree::blockers(world.records(0), 10, asked).empty(), free(asked)) << i;
    if (i % 1000 == 0) ASSERT_EQ(world.strange_records(), "");
  }
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  world.apply(0, close);
  for (const auto& [key, value] : world.records(0).map()) EXPECT_EQ(std::string("FGH").find(key[0]), std::string::npos);
}

// ---- Appending ----

TEST_F(FileLocks, AppendedBytesGoWhereTheFileEnds) {
  ASSERT_EQ(world.refused({write_piece(10, 0, "abc")}), Errc::ok);
  auto append = write_piece(10, 3, "XYZ");
  append.mutable_commit()->set_append_at(3);
  ASSERT_EQ(world.refused({append}), Errc::ok);
  ASSERT_EQ(world.refused({append}), Errc::ok) << "believed to be at 3 again, where somebody else has appended";
  EXPECT_EQ(world.read_map(10).inode().inline_data(), "abcXYZXYZ");
  EXPECT_EQ(world.attr(10).size(), 9U);
}

TEST_F(FileLocks, AppendedBeyondTheLastByteThereIs) {
  ASSERT_EQ(world.refused({resize(10, kFileBytesMax - 1)}), Errc::ok);
  auto append = write_piece(10, 0, "XYZ");
  append.mutable_commit()->set_append_at(0);
  EXPECT_EQ(world.refused({append}), Errc::file_too_large);
}

}  // namespace chordfs::tree_test
