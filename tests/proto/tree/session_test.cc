#include <gtest/gtest.h>

#include <algorithm>

#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/sessions.h"
#include "proto/tree/records/keys.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

class Sessions : public ::testing::Test {
 protected:
  void SetUp() override {
    session = world.open_session(0);
    ASSERT_EQ(error_of(world.execute({create(10)})), Errc::ok);
  }

  wire::Answer close(std::uint32_t arc, std::uint64_t number) {
    wire::Operation operation;
    operation.mutable_close_session()->set_session(number);
    return world.apply(arc, operation);
  }
  wire::Answer fence(std::uint32_t arc, std::uint64_t number) {
    wire::Operation operation;
    operation.mutable_fence_session()->set_session(number);
    return world.apply(arc, operation);
  }
  std::vector<std::uint64_t> listed(std::uint32_t arc) {
    wire::Query query;
    query.mutable_list_sessions();
    auto answer = world.query(arc, query);
    return {answer.sessions().begin(), answer.sessions().end()};
  }
  World world{1};
  std::uint64_t session = 0;
};

TEST(RememberedRefusal, IsStoredAsReleasedVersionsStoreItUntilTheUpgrade) {
  for (const auto level : {feature::kAnswersWithoutText.first_level - 1, feature::kAnswersWithoutText.first_level}) {
    World world(0, level);
    const auto who = identity(world.open_session(0), 1);
    ASSERT_EQ(error_of(world.execute({create(10)})), Errc::ok);
    EXPECT_EQ(world.execute(0, {create(10)}, who).context(), "the inode number is already in use");
    const auto again = world.execute(0, {create(10)}, who);
    EXPECT_EQ(error_of(again), Errc::exists);
    EXPECT_EQ(again.context(), supports(level, feature::kAnswersWithoutText) ? "" : "an inode of this number");
  }
}

TEST_F(Sessions, NumbersTellTheirArcAndOnlyGrow) {
  EXPECT_EQ(session, 1U);
  EXPECT_EQ(close(0, session).error(), 0U);
  EXPECT_EQ(world.open_session(0), 2U);
  EXPECT_EQ(world.open_session(1), world.ino(1, 1));
}

TEST_F(Sessions, ARetryIsAnsweredAndNotAppliedAgain) {
  auto first = world.execute(0, {link(10)}, identity(session, 1));
  auto again = world.execute(0, {link(10)}, identity(session, 1));
  EXPECT_TRUE(again.unsettled()) << "the attributes are those of then";
  again.clear_unsettled();
  EXPECT_EQ(first.SerializeAsString(), again.SerializeAsString());
  EXPECT_EQ(world.attr(10).nlink(), 2U);
}

TEST_F(Sessions, WhatWasGivenUpNeverHappensLater) {
  auto third = identity(session, 3);
  third.add_given_up(1);
  third.add_given_up(2);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, third)), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 2))), Errc::invalid);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::ok) << "it had happened before";
  EXPECT_EQ(world.attr(10).nlink(), 3U);
}

TEST_F(Sessions, ErrorsAreAnswersToo) {
  EXPECT_EQ(error_of(world.execute(0, {insert(99, "x", 10)}, identity(session, 1))), Errc::bad_handle);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::bad_handle);
}

TEST_F(Sessions, LockedIsNotRemembered) {
  const auto holder = world.number(1);
  ASSERT_EQ(error_of(world.prepare(0, holder, {link(10)})), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::locked);
  world.finish(0, holder, false);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::ok);
}

TEST_F(Sessions, ALateDuplicateChangesNothing) {
  world.execute(0, {link(10)}, identity(session, 1));
  world.execute(0, {link(10)}, identity(session, 2, 2));
  auto before = world.records(0).map();
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::invalid);
  EXPECT_EQ(world.records(0).map(), before);
}

TEST_F(Sessions, AcknowledgedAnswersAreForgotten) {
  for (std::uint64_t seq = 1; seq <= 40; ++seq) world.execute(0, {chmod(10, 0600)}, identity(session, seq, 1));
  world.execute(0, {chmod(10, 0600)}, identity(session, 41, 41));
  auto range = tree::keys_with_prefix(tree::session_key(session));
  int records = 0;
  world.records(0).scan(range.from, range.to, [&](std::string_view, std::string_view) { return ++records, true; });
  EXPECT_EQ(records, 2) << "the header and one answer";
}

TEST_F(Sessions, OutOfOrderNumbersAreEachAppliedOnce) {
  for (std::uint64_t seq : {3, 1, 2, 3, 1}) world.execute(0, {link(10)}, identity(session, seq));
  EXPECT_EQ(world.attr(10).nlink(), 4U);
}

TEST_F(Sessions, TooManyUnacknowledgedAreRefusedForNow) {
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 65537, 1))), Errc::busy);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 65537, 2))), Errc::ok);
}

TEST_F(Sessions, ImpossibleIdentitiesAreRefused) {
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 0, 0))), Errc::invalid);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1, 2))), Errc::invalid);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(0, 1))), Errc::invalid);
}

TEST_F(Sessions, AClosedSessionNeverCommitsAgain) {
  world.execute(0, {link(10)}, identity(session, 1));
  close(0, session);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 1))), Errc::session_closed);
  EXPECT_EQ(error_of(world.execute(0, {link(10)}, identity(session, 2))), Errc::session_closed);
  EXPECT_EQ(close(0, session).error(), 0U) << "closing twice is harmless";
  EXPECT_TRUE(listed(0).empty());
}

TEST_F(Sessions, AFencedSessionNeverCommitsAgainInThatArc) {
  auto ino = world.ino(1, 5);
  ASSERT_EQ(error_of(world.execute(1, {create(ino)}, identity(session, 1))), Errc::ok);
  EXPECT_EQ(listed(1), std::vector{session});
  close(0, session);
  EXPECT_EQ(fence(1, session).error(), 0U);
  EXPECT_TRUE(listed(1).empty());
  EXPECT_EQ(error_of(world.execute(1, {link(ino)}, identity(session, 2))), Errc::session_closed);
  EXPECT_EQ(error_of(world.execute(1, {link(ino)}, identity(session, 1))), Errc::session_closed);
  EXPECT_EQ(fence(1, session).error(), 0U);
}

TEST_F(Sessions, AnOpenSessionOfThisArcIsNotFenced) {
  EXPECT_EQ(error_of(fence(0, session)), Errc::invalid);
}

TEST_F(Sessions, ListShowsOwnAndForeignOnes) {
  auto other = world.open_session(1);
  world.execute(0, {link(10)}, identity(other, 1));
  world.execute(0, {link(10)}, identity(other, 2));
  EXPECT_EQ(listed(0), (std::vector{session, other}));
}

TEST_F(Sessions, StateIsAskedInTheSessionsOwnArc) {
  wire::Query query;
  query.mutable_session_state()->set_session(session);
  EXPECT_TRUE(world.query(0, query).session_open());
  EXPECT_EQ(error_of(world.query(1, query)), Errc::invalid);
  close(0, session);
  EXPECT_FALSE(world.query(0, query).session_open());
}

TEST_F(Sessions, WhatOneHeldOfVeryManyFilesGoesInPortions) {
  const std::uint64_t kFiles = tree::kInodesPerPortion * 5 / 2;
  const auto other = world.open_session(0);
  std::uint64_t seq = 0;
  auto lock = [&](std::uint32_t arc, std::uint64_t ino, std::uint64_t who, StepList first = {}) {
    auto& set = *first.emplace_back().mutable_set_lock();
    set.set_ino(ino);
    set.mutable_lock()->set_type(wire::FileLock::EXCLUSIVE);
    ++seq;
    return error_of(world.execute(arc, std::move(first), identity(who, seq, seq)));
  };
  auto held = [&](std::uint32_t arc) {
    const auto& all = world.records(arc).map();
    return std::ranges::count_if(all, [](const auto& one) { return one.first[0] == 'G' || one.first[0] == 'V'; });
  };
  for (const std::uint32_t arc : {0, 1})
    for (std::uint64_t i = 0; i < kFiles; ++i) {
      const auto ino = world.ino(arc, 100 + i);
      auto write = write_piece(ino, 0, "x");
      write.mutable_commit()->set_goes_on(true);
      ASSERT_EQ(lock(arc, ino, session, {create(ino), write}), Errc::ok);
    }
  close(0, session);
  fence(1, session);
  for (const std::uint32_t arc : {0, 1}) {
    EXPECT_EQ(lock(arc, world.ino(arc, 100), session), Errc::session_closed);
    wire::FileLock wanted;
    wanted.set_type(wire::FileLock::SHARED);
    EXPECT_TRUE(tree::blockers(world.records(arc), world.ino(arc, 99 + kFiles), wanted).empty());
    EXPECT_EQ(lock(arc, world.ino(arc, 99 + kFiles), other), Errc::ok) << "what is left is in nobody's way";
    int portions = 1;
    for (auto before = held(arc); std::ranges::count(listed(arc), session) > 0; before = held(arc), ++portions) {
      EXPECT_EQ(fence(arc, session).error(), 0U);
      EXPECT_LE(before - held(arc), tree::kInodesPerPortion);
    }
    EXPECT_EQ(portions, 5);
    EXPECT_EQ(held(arc), 1) << "the other session's lock";
  }
  EXPECT_EQ(world.strange_records(), "");
}

TEST_F(Sessions, WatermarksInAnyOrderFenceExactlyTheClosedOnes) {
  for (int i = 0; i < 300; ++i) world.open_session(0);
  std::vector<wire::Operation> fences;
  for (const auto closed : {1U, 3U, 5U}) {
    close(0, closed);
    wire::Query query;
    query.mutable_session_state()->set_session(closed);
    auto& told = *fences.emplace_back().mutable_fence_session();
    told.set_session(closed);
    *told.mutable_closed() = world.query(0, query).closed_sessions();
  }
  for (const auto i : {1U, 2U, 0U}) world.apply(1, fences[i]);
  for (std::uint64_t one = 1; one <= 301; ++one)
    EXPECT_EQ(error_of(world.execute(1, {create(world.ino(1, one))}, identity(one, 1))),
              one <= 5 && one % 2 == 1 ? Errc::session_closed : Errc::ok)
        << one;
}

TEST_F(Sessions, ARemountSucceedsOnlyTheNewestSessionOfItsNameAndKey) {
  const auto mount = [&](const char* name, char key) {
    wire::Operation operation;
    operation.mutable_open_session()->set_name(name);
    operation.mutable_open_session()->set_key(std::string(16, key));
    return world.apply(0, operation);
  };
  mount("host:/mnt", 'a');
  const auto newest = mount("host:/mnt", 'a').session();
  for (const auto* other : {"host:/mnt2", "host:/m"}) EXPECT_EQ(mount(other, 'a').found(), 0U);
  EXPECT_EQ(mount("host:/mnt", 'a').found(), newest);
  EXPECT_EQ(mount("host:/mnt", 'b').found(), 0U);
}

TEST_F(Sessions, AnOlderWatermarkReopensNone) {
  const auto end = [&](std::uint64_t number) {
    close(0, number);
    wire::Operation operation;
    operation.mutable_fence_session()->set_session(number);
    *operation.mutable_fence_session()->mutable_closed() = tree::closed_sessions({ArcMap(1), 0}, world.records(0));
    return operation;
  };
  std::uint64_t seq = 0;
  const auto commit = [&](std::uint64_t number) {
    ++seq;
    return error_of(world.execute(1, {create(world.ino(1, seq))}, identity(number, seq)));
  };
  const auto first = world.open_session(0), second = world.open_session(0), third = world.open_session(0);
  const auto early = end(first);
  const auto fourth = world.open_session(0);
  close(0, second);
  std::vector<std::uint64_t> alive{session};
  for (int i = 0; i <= tree::kOpenBelowWatermarkMax; ++i) alive.push_back(world.open_session(0));
  const auto late = end(fourth);
  close(0, third);
  fence(1, third);
  for (const auto& operation : {early, late, early}) ASSERT_EQ(error_of(world.apply(1, operation)), Errc::ok);
  for (const auto number : {first, second, third, fourth}) EXPECT_EQ(commit(number), Errc::session_closed) << number;
  for (const auto number : alive) ASSERT_EQ(commit(number), Errc::ok) << number;
}

TEST_F(Sessions, NothingIsPreparedForARequestThatNobodyWaitsFor) {
  for (const std::uint32_t arc : {0, 1}) {
    const auto who = world.open_session(0);
    const auto prepare = [&](std::uint64_t seq) {
      return error_of(
          world.prepare(arc, world.number(1 - arc), {create(world.ino(arc, 20 + seq))}, identity(who, seq)));
    };
    auto newest = identity(who, 4, 2);
    newest.add_given_up(3);
    ASSERT_EQ(error_of(world.execute(arc, {create(world.ino(arc, 20))}, newest)), Errc::ok);
    EXPECT_EQ(prepare(1), Errc::invalid);
    EXPECT_EQ(prepare(2), Errc::ok);
    EXPECT_EQ(prepare(3), Errc::invalid);
    close(0, who);
    fence(1, who);
    EXPECT_EQ(prepare(5), Errc::invalid);
  }
}

}  // namespace chordfs::tree_test
