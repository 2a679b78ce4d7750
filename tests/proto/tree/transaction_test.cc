#include <gtest/gtest.h>

#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

/// Arc 0: the root, with "a" -> file. Arc 1: a directory "d" of the root. Arc 2: the file.
class Transactions : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_EQ(error_of(world.execute(2, {create(file)})), Errc::ok);
    ASSERT_EQ(error_of(world.execute(1, {create(dir, wire::FILE_DIRECTORY)})), Errc::ok);
    ASSERT_EQ(
        error_of(world.execute(0, {insert(kRootIno, "a", file), insert(kRootIno, "d", dir, wire::FILE_DIRECTORY)})),
        Errc::ok);
    ASSERT_EQ(world.broken(), "");
  }

  StepList source() { return {remove(kRootIno, "a", file)}; }
  StepList target() { return {insert(dir, "b", file)}; }
  StepList touched() { return {moved(file)}; }
  /// rename("/a", "/d/b"): the others' parts.
  wire::TxId prepare_rename() {
    const auto id = world.number(0);
    EXPECT_EQ(error_of(world.prepare(1, id, target())), Errc::ok);
    EXPECT_EQ(error_of(world.prepare(2, id, touched())), Errc::ok);
    return id;
  }
  wire::Answer decide_rename(const wire::TxId& id, std::optional<wire::Identity> who = std::nullopt) {
    return world.decide(id, {1, 2}, source(), who);
  }
  void finish_rename(const wire::TxId& id, bool commit) {
    EXPECT_EQ(world.finish(1, id, commit, id.number()).error(), 0U);
    EXPECT_EQ(world.finish(2, id, commit, id.number()).error(), 0U);
  }
  bool in_root() { return error_of(world.lookup(kRootIno, "a")) == Errc::ok; }
  bool in_dir() { return error_of(world.lookup(dir, "b")) == Errc::ok; }

  World world{2};
  std::uint64_t dir = world.ino(1, 100), file = world.ino(2, 100);
};

TEST_F(Transactions, CommittedRenameMovesTheName) {
  const auto id = prepare_rename();
  const auto answer = decide_rename(id);
  ASSERT_EQ(answer.error(), 0U);
  EXPECT_EQ(answer.tx().number(), id.number());
  EXPECT_EQ(answer.attrs(0).ino(), kRootIno);
  finish_rename(id, true);
  EXPECT_EQ(world.forget(id).error(), 0U);
  EXPECT_FALSE(in_root());
  EXPECT_TRUE(in_dir());
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, AWithdrawnRenameLeavesEverythingAsItWas) {
  const auto id = prepare_rename();
  finish_rename(id, false);
  EXPECT_TRUE(in_root());
  EXPECT_FALSE(in_dir());
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, ARefusedDecisionChangesNothing) {
  const auto id = prepare_rename();
  ASSERT_EQ(error_of(world.execute(0, source())), Errc::ok) << "the coordinator's own part is not held";
  const auto before = world.records(0).map();
  const auto answer = decide_rename(id);
  EXPECT_EQ(error_of(answer), Errc::not_found);
  EXPECT_FALSE(answer.has_tx());
  EXPECT_EQ(world.records(0).map(), before);
  finish_rename(id, false);
}

TEST_F(Transactions, ReadersMeetTheHolderUntilItIsOver) {
  const auto id = prepare_rename();
  for (const auto& answer : {world.lookup(dir, "b"), world.read_dir(dir), world.get_inode(file)}) {
    EXPECT_EQ(error_of(answer), Errc::locked);
    EXPECT_EQ(answer.locked_by().number(), id.number());
  }
  EXPECT_TRUE(in_root()) << "not decided yet";
  decide_rename(id);
  EXPECT_EQ(error_of(world.lookup(kRootIno, "a")), Errc::not_found) << "decided at the coordinator";
  EXPECT_EQ(error_of(world.lookup(dir, "b")), Errc::locked) << "not finished here";
  finish_rename(id, true);
  EXPECT_EQ(error_of(world.lookup(dir, "b")), Errc::ok);
}

TEST_F(Transactions, WritersMeetTheHolder) {
  const auto id = prepare_rename();
  EXPECT_EQ(error_of(world.execute(2, {link(file)})), Errc::locked);
  const auto answer = world.execute(1, {insert(dir, "b", dir)});
  EXPECT_EQ(error_of(answer), Errc::locked);
  EXPECT_EQ(answer.tx().number(), id.number());
  EXPECT_EQ(error_of(world.prepare(2, tx(3, 7), {unlink(file)})), Errc::locked);
  EXPECT_EQ(error_of(world.decide(tx(2, 8), {3}, {unlink(file)})), Errc::locked);
}

TEST_F(Transactions, OtherNamesAndContentsAreFreeMeanwhile) {
  const auto id = prepare_rename();
  const auto other = world.ino(1, 101);
  EXPECT_EQ(error_of(world.execute(1, {create(other), insert(dir, "c", other)})), Errc::ok);
  EXPECT_EQ(error_of(world.execute(2, {write_piece(file, 0, "x"), chmod(file, 0600)})), Errc::ok);
  decide_rename(id);
  finish_rename(id, true);
  world.forget(id);
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, ADirectoryBeingRemovedTakesNoNewEntries) {
  // rmdir("/d")
  const auto id = world.number(0);
  ASSERT_EQ(world.prepare(1, id, {unlink(dir, wire::UnlinkInode::MUST_BE_DIRECTORY)}).error(), 0U);
  const auto other = world.ino(1, 101);
  EXPECT_EQ(error_of(world.execute(1, {create(other), insert(dir, "c", other)})), Errc::locked);
  ASSERT_EQ(error_of(world.decide(id, {1}, {remove(kRootIno, "d", dir)})), Errc::ok);
  world.finish(1, id, true);
  EXPECT_EQ(error_of(world.execute(1, {create(other), insert(dir, "c", other)})), Errc::not_found);
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, ADirectoryWithAnEntryUnderWayIsNotRemoved) {
  prepare_rename();
  EXPECT_EQ(error_of(world.execute(1, {unlink(dir)})), Errc::locked);
  EXPECT_EQ(error_of(world.prepare(1, tx(3, 7), {unlink(dir)})), Errc::locked);
}

TEST_F(Transactions, WhatIsAboutToBeCreatedIsWaitedFor) {
  // mkdir("/n"), decided and not yet finished: who made it may go on at once.
  const auto made = world.ino(3, 9);
  const auto id = world.number(0);
  const auto vote = world.prepare(3, id, {create(made, wire::FILE_DIRECTORY)});
  ASSERT_EQ(vote.attrs_size(), 1);
  ASSERT_EQ(error_of(world.decide(id, {3}, {insert(kRootIno, "n", made, wire::FILE_DIRECTORY)})), Errc::ok);
  EXPECT_EQ(error_of(world.execute(3, {chmod(made, 0700)})), Errc::locked);
  EXPECT_EQ(error_of(world.execute(3, {insert(made, "x", file)})), Errc::locked);
  EXPECT_EQ(error_of(world.lookup(made, "x")), Errc::locked);
  EXPECT_EQ(error_of(world.read_dir(made)), Errc::locked);
  world.now = 5000;
  world.finish(3, id, true);
  auto told = vote.attrs(0);
  told.set_born(world.attr(made).born());  // Only the trash looks at it, and it is the time of the finish.
  EXPECT_EQ(world.attr(made).SerializeAsString(), told.SerializeAsString()) << "as was told before";
  EXPECT_EQ(error_of(world.execute(3, {chmod(made, 0700)})), Errc::ok);
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, ARefusedPrepareLocksNothing) {
  const auto before = world.records(1).map();
  EXPECT_EQ(error_of(world.prepare(1, world.number(0), {insert(dir, "b", file), remove(dir, "absent", 1)})),
            Errc::not_found);
  EXPECT_EQ(world.records(1).map(), before);
}

TEST_F(Transactions, PreparingTwiceIsOneVote) {
  const auto id = prepare_rename();
  const auto before = world.records(1).map();
  EXPECT_EQ(error_of(world.prepare(1, id, target())), Errc::ok);
  EXPECT_EQ(world.records(1).map(), before);
}

TEST_F(Transactions, TheCoordinatorsOwnPartMayBePreparedToo) {
  const auto id = prepare_rename();
  ASSERT_EQ(error_of(world.prepare(0, id, source())), Errc::ok);
  EXPECT_EQ(error_of(world.execute(0, source())), Errc::locked);
  const auto answer = world.decide_prepared(id, {1, 2});
  ASSERT_EQ(error_of(answer), Errc::ok);
  EXPECT_EQ(answer.attrs(0).ino(), kRootIno);
  EXPECT_FALSE(in_root());
  finish_rename(id, true);
  // A late duplicate finds that it is over, until the mark has passed; and then, too.
  for (auto mark : {std::uint64_t{0}, id.number() + 1}) {
    world.forget(id, mark);
    world.prepare(0, id, {insert(kRootIno, "z", file)});
    EXPECT_EQ(world.transactions(0).intents_size(), 0);
  }
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, AnOwnPartThatWasGivenUpIsNotDecided) {
  const auto id = prepare_rename();
  ASSERT_EQ(error_of(world.prepare(0, id, source())), Errc::ok);
  ASSERT_EQ(error_of(world.finish(0, id, false)), Errc::ok);
  EXPECT_EQ(error_of(world.decide_prepared(id, {1, 2})), Errc::locked);
  EXPECT_TRUE(in_root());
}

TEST_F(Transactions, ALatePrepareAndFinishOfAForgottenTransactionDoNothing) {
  // M10: they used to apply it a second time, and a renamed file existed twice.
  const auto id = prepare_rename();
  decide_rename(id);
  finish_rename(id, true);
  world.forget(id);
  // The name goes back, and the low-water mark of arc 0 passes the first transaction in arc 1.
  const auto back = world.number(0);
  ASSERT_EQ(world.prepare(1, back, {remove(dir, "b", file)}).error(), 0U);
  ASSERT_EQ(error_of(world.decide(back, {1}, {insert(kRootIno, "a", file)})), Errc::ok);
  world.finish(1, back, true, back.number());
  world.forget(back);

  const auto before = world.records(1).map();
  EXPECT_EQ(error_of(world.prepare(1, id, target())), Errc::invalid);
  EXPECT_EQ(world.finish(1, id, true, id.number()).error(), 0U);
  EXPECT_EQ(world.records(1).map(), before);
  EXPECT_TRUE(in_root());
  EXPECT_FALSE(in_dir());
  // Arc 2 has not heard of the mark: its own memory of the transaction does it there.
  EXPECT_EQ(world.prepare(2, id, touched()).error(), 0U);
  EXPECT_EQ(world.finish(2, id, true, id.number()).error(), 0U);
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, APrepareThatComesAfterTheAbortLocksNothing) {
  const auto id = world.number(0);
  finish_rename(id, false);
  EXPECT_EQ(error_of(world.prepare(1, id, target())), Errc::invalid);
  EXPECT_EQ(world.broken(), "");
}

TEST_F(Transactions, NothingIsPreparedThatItsClientHasGivenUp) {
  // The coordinator hears of it late: long after the client went on in another arc.
  const auto session = world.open_session(0);
  auto later = identity(session, 2);
  later.add_given_up(1);
  ASSERT_EQ(error_of(world.execute(1, {insert(dir, "b", world.ino(2, 101))}, later)), Errc::ok);
  const auto id = world.number(0);
  const auto replaces = insert(dir, "b", file, wire::FILE_REGULAR, world.ino(2, 101));
  EXPECT_EQ(error_of(world.prepare(1, id, {replaces}, identity(session, 1))), Errc::invalid);
  EXPECT_EQ(error_of(world.prepare(2, id, touched(), identity(session, 1))), Errc::ok) << "it has heard nothing";
}

TEST_F(Transactions, NothingIsPreparedForASessionThatHasEnded) {
  const auto session = world.open_session(0);
  wire::Operation end;
  end.mutable_fence_session()->set_session(session);
  ASSERT_EQ(error_of(world.apply(1, end)), Errc::ok);
  EXPECT_EQ(error_of(world.prepare(1, world.number(0), target(), identity(session, 1))), Errc::invalid);
}

TEST_F(Transactions, NothingIsDecidedForASessionThatHasEnded) {
  const auto session = world.open_session(0);
  const auto id = prepare_rename();
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  world.apply(0, close);
  EXPECT_EQ(error_of(decide_rename(id, identity(session, 1))), Errc::session_closed);
  EXPECT_TRUE(in_root());
}

TEST_F(Transactions, ACommitWithoutAVoteIsRefused) {
  const auto before = world.records(1).map();
  EXPECT_EQ(error_of(world.finish(1, tx(0, 500), true)), Errc::invalid);
  EXPECT_EQ(world.records(1).map(), before);
}

TEST_F(Transactions, WhatIsAskedForAgainIsAnsweredAndNotDoneAgain) {
  const auto who = identity(world.open_session(0), 1);
  const auto id = prepare_rename();
  auto decided = decide_rename(id, who);
  finish_rename(id, true);
  // Another leader's attempt, under another number: the others refuse, for it has happened.
  const auto next = world.number(0);
  EXPECT_EQ(error_of(world.prepare(1, next, target())), Errc::exists);
  for (auto again : {world.refuse(next, Errc::exists, who), world.decide(next, {1, 2}, source(), who)}) {
    EXPECT_FALSE(again.has_tx()) << "not by this one";
    EXPECT_TRUE(again.unsettled());
    again.clear_unsettled();
    decided.clear_places();  // Only for the leader, and at once.
    decided.clear_tx();
    EXPECT_EQ(again.SerializeAsString(), decided.SerializeAsString());
  }
  EXPECT_EQ(world.transactions(0).coordinated_size(), 1);
}

TEST_F(Transactions, ARefusalIsRememberedUnlessItMayPass) {
  const auto session = world.open_session(0);
  EXPECT_EQ(error_of(world.refuse(world.number(0), Errc::locked, identity(session, 1))), Errc::locked);
  EXPECT_EQ(error_of(decide_rename(prepare_rename(), identity(session, 1))), Errc::ok);
  EXPECT_EQ(error_of(world.refuse(world.number(0), Errc::not_empty, identity(session, 2))), Errc::not_empty);
  EXPECT_EQ(error_of(world.decide(world.number(0), {}, {insert(kRootIno, "n", file)}, identity(session, 2))),
            Errc::not_empty);
}

TEST_F(Transactions, DirmoveHasOneHolder) {
  const auto id = world.number(0), other = world.number(1);
  ASSERT_EQ(error_of(world.prepare(0, id, {dirmove()})), Errc::ok);
  const auto vote = world.prepare(0, other, {dirmove()});
  EXPECT_EQ(error_of(vote), Errc::locked);
  EXPECT_EQ(vote.tx().number(), id.number());
  EXPECT_EQ(error_of(world.execute(0, {dirmove()})), Errc::locked);
  ASSERT_EQ(error_of(world.decide_prepared(id, {1})), Errc::ok);
  EXPECT_EQ(error_of(world.prepare(0, other, {dirmove()})), Errc::ok);
  EXPECT_EQ(error_of(world.execute(1, {dirmove()})), Errc::invalid) << "only in the root's arc";
}

TEST_F(Transactions, MalformedOnesAreRefused) {
  EXPECT_EQ(error_of(world.prepare(1, tx(9, 5), {})), Errc::invalid);
  EXPECT_EQ(error_of(world.finish(1, tx(9, 5), false)), Errc::invalid);
  EXPECT_EQ(error_of(world.finish(1, tx(1, 5), true)), Errc::invalid) << "by its coordinator";
  EXPECT_EQ(error_of(world.decide(tx(1, 5), {}, {})), Errc::ok);
  EXPECT_EQ(error_of(world.decide(tx(1, 5), {}, {})), Errc::invalid) << "a second time";
  wire::Operation misplaced;
  *misplaced.mutable_execute() = part(1, {});
  EXPECT_EQ(error_of(world.apply(0, misplaced)), Errc::invalid);
}

TEST_F(Transactions, StatesAndListsTellWhatIsUnderWay) {
  const auto id = prepare_rename();
  auto state = [&] {
    wire::Query query;
    *query.mutable_transaction_state()->mutable_tx() = id;
    return world.query(id.arc(), query).tx_state();
  };
  EXPECT_EQ(state(), wire::QueryAnswer::UNKNOWN) << "its leader knows more";
  ASSERT_EQ(world.transactions(1).intents_size(), 1);
  EXPECT_EQ(world.transactions(1).intents(0).tx().number(), id.number());
  decide_rename(id);
  EXPECT_EQ(state(), wire::QueryAnswer::COMMITTED);
  const auto at_coordinator = world.transactions(0);
  ASSERT_EQ(at_coordinator.coordinated_size(), 1);
  EXPECT_EQ(at_coordinator.coordinated(0).arcs_size(), 2);
  finish_rename(id, true);
  EXPECT_EQ(world.transactions(1).intents_size(), 0);
  world.forget(id);
  EXPECT_EQ(state(), wire::QueryAnswer::UNKNOWN);
  EXPECT_EQ(world.transactions(0).coordinated_size(), 0);
}

TEST_F(Transactions, AContentStepThatLostItsFileIsPassedOver) {
  const auto id = world.number(0);
  ASSERT_EQ(world.prepare(2, id, {chmod(file, 0600)}).error(), 0U);
  ASSERT_EQ(error_of(world.execute(0, {remove(kRootIno, "a", file)})), Errc::ok);
  ASSERT_EQ(error_of(world.execute(2, {unlink(file)})), Errc::ok);
  ASSERT_EQ(error_of(world.purge(file)), Errc::ok);
  world.decide(id, {2}, {});
  EXPECT_EQ(world.finish(2, id, true).error(), 0U);
  EXPECT_EQ(world.broken(), "");
}

}  // namespace chordfs::tree_test
