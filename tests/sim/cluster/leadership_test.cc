// Rules of Raft and of membership changes that only a second fault brings into play.
#include <gtest/gtest.h>

#include "daemon/arc/membership/view_step.h"
#include "tests/daemon/arc/raft_group.h"

namespace chordfs {
namespace {

class Leadership : public testing::Test, public RaftGroup {
 protected:
  Leadership() : RaftGroup({1, 2, 3}) {
    EXPECT_TRUE(elect(1));
    tick_all(kLeasesForgotten);
  }
  Raft& raft(int number) { return (*this)[number]; }
  /// Returns the leader's last message to node 3.
  wire::RaftMessage last_message(wire::RaftMessage::Kind kind) const {
    auto message = std::find_if(sent.rbegin(), sent.rend(), [](const auto& one) {
                     return one.first == 1 && one.second.to.node == uuid(3);
                   })->second.message;
    message.set_kind(kind);
    return message;
  }
};

TEST_F(Leadership, ANewLeaderWaitsOutLeasesOfWhichOnlyAVoterHasHeard) {
  auto offer = last_message(wire::RaftMessage::SNAPSHOT);
  offer.set_leasing(true);
  raft(3).step(uuid(1), offer);
  alone = {1};
  for (const int one : {3, 2}) raft(one).died(uuid(1));
  ASSERT_TRUE(elect(2));
  EXPECT_EQ(raft(2).lease_wait(), kLeaseTicks);
}

TEST_F(Leadership, ATransferEndsLeasesFirstAndIsGivenUpIfItsTargetIsSilent) {
  ASSERT_TRUE(raft(1).lease());
  EXPECT_FALSE(raft(1).transfer(uuid(3)));
  EXPECT_FALSE(raft(1).lease());
  tick_all(kLeasesForgotten);
  alone = {3};
  ASSERT_TRUE(raft(1).transfer(uuid(3)));
  tick(1, 9);
  EXPECT_FALSE(raft(1).transfer(uuid(2))) << "clients get a turn first";
  EXPECT_TRUE(raft(1).propose("x"));
  tick(1, 20);
  EXPECT_TRUE(raft(1).lease());
}

TEST_F(Leadership, ADamagedLeaderWaitsForASilentSuccessorOnlyForAWhile) {
  raft(2).set_damaged(true);
  alone = {3};
  tick(1, 20);
  raft(1).set_damaged(true);
  run();
  EXPECT_TRUE(raft(1).is_abdicating());
  tick(1, 100);
  EXPECT_TRUE(raft(1).ready() && !raft(1).is_abdicating());
}

TEST_F(Leadership, ARolledBackReplicaElectsNobodyUntilItHasCaughtUp) {
  alone = {2};
  propose_and_commit(1);
  alone = {1};
  for (const auto kind : {wire::RaftMessage::APPEND, wire::RaftMessage::SNAPSHOT}) {
    add(3, RaftLog(1, 1, view_of({1, 2, 3}), 1)).step(uuid(1), last_message(kind));
    EXPECT_TRUE(raft(3).take_rolled_back());
    EXPECT_FALSE(elect(2)) << "it lacks a committed entry";
  }
  auto later = last_message(wire::RaftMessage::VOTE);
  later.set_term(9);
  raft(3).step(uuid(1), later);
  EXPECT_TRUE(raft(3).in_doubt());
  alone = {};
  tick_all(40);
  EXPECT_FALSE(raft(3).in_doubt());
}

TEST(VoterChange, RestsOnNoSilentMemberAndGivesNoMachineTwoVotes) {
  std::set<int> silent;
  const auto is_live = [&](const Replica& one) { return std::ranges::count(silent, one.node, &RaftGroup::uuid) == 0; };
  const auto always = [](const Replica&) { return true; };
  Standing standing{.view = RaftGroup::view_of({1, 2, 3}),
                    .committed = true,
                    .self = RaftGroup::replica(1),
                    .live = is_live,
                    .dead = std::not_fn(always),
                    .complete = always,
                    .whole = always,
                    .leaving = [](const Uuid&) { return false; }};
  const auto step_to = [&](std::initializer_list<int> desired, std::initializer_list<int> without) {
    standing.desired = RaftGroup::view_of(desired).voters;
    silent = without;
    return next_step(standing);
  };
  EXPECT_EQ(step_to({2, 3, 1}, {2}).hand_over_to, RaftGroup::uuid(3));
  standing.view.learners = RaftGroup::view_of({4, 5}).voters;
  EXPECT_EQ(step_to({2, 3, 4}, {2}).hand_over_to, RaftGroup::uuid(3));
  EXPECT_FALSE(step_to({1, 2, 4}, {4}).propose);
  EXPECT_FALSE(step_to({1, 2, 3, 4, 5}, {5}).propose);
  standing.view.learners[0].at = RaftGroup::replica(3).at;
  EXPECT_FALSE(step_to({1, 4, 5}, {}).propose);
  EXPECT_EQ(find_replica(step_to({1, 4, 5}, {3}).propose.value().voters, RaftGroup::uuid(3)), nullptr);
}

}  // namespace
}  // namespace chordfs
