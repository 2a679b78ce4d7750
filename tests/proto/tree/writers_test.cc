// Who writes a file, and may have more than was committed: nobody passes by him, and he not by those who had to.
#include <gtest/gtest.h>

#include "proto/tree/records/keys.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

class Writers : public ::testing::Test {
 protected:
  void SetUp() override {
    one = world.open_session(0);
    two = world.open_session(0);
    ASSERT_EQ(error_of(world.execute({create(10)})), Errc::ok);
  }

  static wire::Step commit(bool goes_on, bool behind = false) {
    wire::Step step;
    auto& commit = *step.mutable_commit();
    commit.set_ino(10);
    commit.set_goes_on(goes_on);
    commit.set_behind(behind);
    auto& piece = *commit.add_pieces();
    piece.set_data("some");
    commit.set_size_at_least(4);
    return step;
  }
  static wire::Step with_size(std::uint64_t size) {
    wire::Step step;
    step.mutable_set_attr()->set_ino(10);
    step.mutable_set_attr()->set_size(size);
    return step;
  }
  wire::Step end(std::uint64_t written_as) const {
    wire::Step step;
    step.mutable_end_writing()->set_ino(10);
    step.mutable_end_writing()->set_writer(one);
    step.mutable_end_writing()->set_written_as(written_as);
    return step;
  }
  wire::Answer by(std::uint64_t session, wire::Step step) {
    return world.execute(0, {std::move(step)}, identity(session, ++seq));
  }
  Errc code_by(std::uint64_t session, wire::Step step) { return error_of(by(session, std::move(step))); }

  World world{1};
  std::uint64_t one = 0, two = 0, seq = 0;
};

TEST_F(Writers, ALockBringsAFreeDelegationWhoseDataOutlastsARevocation) {
  wire::Step lock;
  lock.mutable_set_lock()->set_ino(10);
  lock.mutable_set_lock()->set_wants_delegation(true);
  lock.mutable_set_lock()->mutable_lock()->set_type(wire::FileLock::EXCLUSIVE);
  EXPECT_EQ(code_by(two, commit(true)), Errc::ok);
  const auto beside_writer = by(one, lock);
  EXPECT_EQ(error_of(beside_writer), Errc::ok);
  EXPECT_FALSE(beside_writer.delegated());
  EXPECT_EQ(code_by(two, commit(false)), Errc::ok);

  const auto first = by(one, lock);
  ASSERT_TRUE(first.delegated());
  EXPECT_EQ(code_by(two, end(first.attrs(0).written_as())), Errc::ok);
  const auto second = by(one, lock).attrs(0).written_as();
  EXPECT_EQ(code_by(one, end(first.attrs(0).written_as())), Errc::ok);
  EXPECT_EQ(code_by(two, commit(false)), Errc::being_written) << "a late return has ended the second delegation";

  EXPECT_EQ(code_by(two, end(second)), Errc::ok);
  EXPECT_EQ(code_by(one, commit(false, true)), Errc::ok) << "nobody has written since the lock";
  EXPECT_EQ(code_by(two, commit(false)), Errc::ok);
  EXPECT_EQ(code_by(two, end(by(one, lock).attrs(0).written_as())), Errc::ok);
  auto resent = commit(false, true);
  resent.mutable_commit()->set_former(one);
  EXPECT_EQ(code_by(world.open_session(0), resent), Errc::ok) << "the holder has got a new session";
  EXPECT_EQ(code_by(two, end(by(one, lock).attrs(0).written_as())), Errc::ok);
  EXPECT_EQ(code_by(two, commit(false)), Errc::ok);
  EXPECT_EQ(code_by(one, commit(false, true)), Errc::overtaken);
}

TEST_F(Writers, WhoGoesOnIsTheWriterUntilHeSaysOtherwise) {
  EXPECT_EQ(code_by(one, commit(true)), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), one);
  EXPECT_EQ(world.attr(10).written_as(), world.attr(10).version());
  EXPECT_EQ(code_by(one, with_size(2)), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), one) << "he has only truncated it";
  EXPECT_EQ(code_by(one, commit(false)), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), 0U);
}

TEST_F(Writers, OthersAreToldWhoWritesItAndAreServedLater) {
  ASSERT_EQ(code_by(one, commit(true)), Errc::ok);
  const auto who = identity(two, ++seq);
  const auto refused = world.execute(0, {commit(false)}, who);
  EXPECT_EQ(error_of(refused), Errc::being_written);
  EXPECT_EQ(refused.written().writer(), one);
  EXPECT_EQ(code_by(two, with_size(0)), Errc::being_written);
  EXPECT_EQ(code_by(one, end(refused.written().written_as() - 1)), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), one) << "another registration than the one that was to end";
  const auto version = world.attr(10).version();
  EXPECT_EQ(code_by(one, end(refused.written().written_as())), Errc::ok);
  EXPECT_EQ(world.attr(10).version(), version) << "nothing of the file has changed";
  EXPECT_EQ(error_of(world.execute(0, {commit(false)}, who)), Errc::ok)
      << "the same request: the refusal was not final";
}

TEST_F(Writers, WhatWasWrittenBehindComesBeforeOthersOrNotAtAll) {
  ASSERT_EQ(code_by(one, commit(true)), Errc::ok);
  ASSERT_EQ(code_by(one, end(world.attr(10).written_as())), Errc::ok);
  EXPECT_EQ(code_by(one, commit(true, true)), Errc::ok) << "nobody else has written";
  ASSERT_EQ(code_by(one, end(world.attr(10).written_as())), Errc::ok);
  ASSERT_EQ(code_by(two, commit(false)), Errc::ok);
  EXPECT_EQ(code_by(one, commit(true, true)), Errc::overtaken);
  EXPECT_EQ(code_by(one, commit(true)), Errc::ok) << "what is written now";
}

TEST_F(Writers, AttributesOfARevokedDelegationDoNotUndoLaterOnes) {
  ASSERT_EQ(code_by(one, commit(true)), Errc::ok);
  auto cached = commit(true, true);
  cached.mutable_commit()->set_mode(0666);
  cached.mutable_commit()->set_uid(7);
  cached.mutable_commit()->set_cached_at(world.attr(10).version());
  ASSERT_EQ(error_of(world.execute({end(world.attr(10).written_as())})), Errc::ok);
  wire::Step chmod;
  chmod.mutable_set_attr()->set_ino(10);
  chmod.mutable_set_attr()->set_mode(0600);
  ASSERT_EQ(code_by(two, chmod), Errc::ok);

  ASSERT_EQ(code_by(one, cached), Errc::ok);
  EXPECT_EQ(world.attr(10).mode(), 0600U);
  EXPECT_EQ(world.attr(10).uid(), 7U) << "nobody else has set the owner";
  cached.mutable_commit()->set_cached_at(world.attr(10).version());
  ASSERT_EQ(code_by(one, cached), Errc::ok);
  EXPECT_EQ(world.attr(10).mode(), 0666U) << "it was set under the new delegation";
}

TEST_F(Writers, AMountGoesOnInANewSessionUnlessOthersHaveWritten) {
  ASSERT_EQ(code_by(one, commit(false)), Errc::ok);
  auto late = commit(false, true);
  late.mutable_commit()->set_former(one + two);
  EXPECT_EQ(code_by(two, late), Errc::overtaken);
  late.mutable_commit()->set_former(one);
  EXPECT_EQ(code_by(two, late), Errc::ok);
}

TEST_F(Writers, NobodyBecomesTheWriterWhileOthersWaitButStaysIt) {
  auto while_others_wait = commit(true);
  while_others_wait.mutable_commit()->set_others_wait(true);
  EXPECT_EQ(code_by(one, while_others_wait), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), 0U);
  EXPECT_EQ(code_by(one, commit(true)), Errc::ok);
  EXPECT_EQ(code_by(one, while_others_wait), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), one) << "he may have told his programs of more";
}

TEST_F(Writers, OnlyWhoIsStillTheWriterAfterAnEntryHasARecord) {
  const auto record = tree::writing_session_key(one, 10);
  ASSERT_EQ(error_of(world.execute(0, {commit(true), commit(false)}, identity(one, ++seq))), Errc::ok);
  EXPECT_FALSE(world.records(0).contains(record));
  ASSERT_EQ(error_of(world.execute(0, {commit(false), commit(true)}, identity(one, ++seq))), Errc::ok);
  EXPECT_TRUE(world.records(0).contains(record));
  ASSERT_EQ(error_of(world.execute(0, {commit(false), commit(true)}, identity(one, ++seq))), Errc::ok);
  EXPECT_TRUE(world.records(0).contains(record));
  ASSERT_EQ(code_by(one, end(world.attr(10).written_as())), Errc::ok);
  EXPECT_FALSE(world.records(0).contains(record));
}

TEST(WrittenBehind, HasMoreStepsInOneEntryOnceTheArcIsUpgraded) {
  const auto outcome = [](std::uint32_t level, bool quiet, int steps) {
    wire::Operation operation;
    *operation.mutable_execute() = part(0, StepList(static_cast<std::size_t>(steps), chmod(kRootIno, 0700)));
    operation.mutable_execute()->set_quiet(quiet);
    return error_of(World(0, level).apply(0, operation));
  };
  EXPECT_EQ(outcome(kLevelCurrent, true, kStepsBehindMax), Errc::ok);
  EXPECT_EQ(outcome(kLevelCurrent, true, kStepsBehindMax + 1), Errc::invalid);
  EXPECT_EQ(outcome(kLevelCurrent, false, kStepsPerPartMax + 1), Errc::invalid);
  EXPECT_EQ(outcome(kLevelFirst, true, kStepsPerPartMax + 1), Errc::invalid) << "as older programs answer";
}

TEST_F(Writers, ASessionThatEndsWritesNoMore) {
  ASSERT_EQ(code_by(one, commit(true)), Errc::ok);
  wire::Operation close;
  close.mutable_close_session()->set_session(one);
  ASSERT_EQ(error_of(world.apply(0, close)), Errc::ok);
  EXPECT_EQ(world.attr(10).writer(), 0U);
  EXPECT_EQ(code_by(two, commit(false)), Errc::ok);
}

}  // namespace chordfs::tree_test
