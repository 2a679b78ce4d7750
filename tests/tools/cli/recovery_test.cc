#include "proto/overview/recovery.h"

#include <gtest/gtest.h>

#include "proto/client/position.h"

namespace chordfs::cli {
namespace {

const ArcMap kOneArc(0);

wire::Peer node(int n) {
  return to_peer(Uuid(1, static_cast<std::uint64_t>(n)), {"h", static_cast<std::uint16_t>(n)});
}
Endpoint at(int n) {
  return {"h", static_cast<std::uint16_t>(n)};
}

/// What node `n` says of the arc, whose voters are 1, 2 and 3.
wire::Status says(int n, std::uint64_t last_term, std::uint64_t last, bool whole = true) {
  wire::Status status;
  *status.mutable_peer() = node(n);
  auto& row = *status.add_arcs();
  row.set_term(7);
  row.set_last(last);
  row.set_last_term(last_term);
  row.set_whole(whole);
  for (int voter : {1, 2, 3}) *row.add_voters() = node(voter);
  return status;
}

TEST(Recovery, TheOneThatIsLeftGoesOnInANewTerm) {
  const auto recovery = plan_recovery(kOneArc, {says(3, 5, 40)}, {at(1), at(2)});
  ASSERT_EQ(recovery.steps.size(), 1U);
  EXPECT_EQ(recovery.steps[0].at, at(3));
  EXPECT_EQ(recovery.steps[0].order.term(), 7U + 4096);
  EXPECT_EQ(recovery.steps[0].order.last(), 40U);
  EXPECT_TRUE(recovery.silent.empty());
}

TEST(Recovery, WaitsUntilSurvivorsHaveNoticedTheLoss) {
  auto follower = says(3, 5, 40);
  EXPECT_EQ(plan_recovery(kOneArc, {follower}, {at(1), at(2)}).undecided, 0U);
  *follower.mutable_arcs(0)->mutable_leader() = node(1);
  EXPECT_EQ(plan_recovery(kOneArc, {follower}, {at(1), at(2)}).undecided, 1U);

  auto leader = says(3, 5, 40);
  auto& row = *leader.mutable_arcs(0);
  *row.mutable_leader() = node(3);
  for (const int voter : {1, 2, 3}) *row.add_members()->mutable_peer() = node(voter);
  row.mutable_members(2)->set_live(true);
  EXPECT_EQ(plan_recovery(kOneArc, {leader}, {at(1), at(2)}).undecided, 1U);
  row.mutable_members(1)->set_live(true);
  EXPECT_EQ(plan_recovery(kOneArc, {leader}, {at(1), at(2)}).undecided, 1U);
  EXPECT_EQ(plan_recovery(kOneArc, {leader}, {at(1)}).undecided, 0U);
}

TEST(Recovery, AmongSeveralTheWholeOneWithTheNewestLog) {
  // A learner beside the last voter: all that it has was committed, but it may lack the end.
  const auto recovery = plan_recovery(kOneArc, {says(9, 6, 99, false), says(3, 6, 40), says(8, 5, 80)}, {at(1), at(2)});
  ASSERT_EQ(recovery.steps.size(), 1U);
  EXPECT_EQ(recovery.steps[0].at, at(3));
}

TEST(Recovery, WhoIsNotSaidToBeLostMayHaveMore) {
  EXPECT_EQ(plan_recovery(kOneArc, {says(3, 5, 40)}, {at(1)}).silent, std::set{at(2)});
}

TEST(Recovery, AVoterThatHasDroppedItsReplicaMakesNoMajority) {
  auto without = says(2, 5, 40);
  without.clear_arcs();
  const auto recovery = plan_recovery(kOneArc, {without, says(3, 5, 40)}, {at(1), at(4)});
  ASSERT_EQ(recovery.steps.size(), 1U);
  EXPECT_EQ(recovery.steps[0].at, at(3));
  EXPECT_FALSE(recovery.given_up.contains(node(2).node()));
}

TEST(Recovery, AMajorityHelpsItself) {
  EXPECT_TRUE(plan_recovery(kOneArc, {says(2, 5, 40), says(3, 5, 40)}, {at(1)}).steps.empty());
  auto follows = says(3, 5, 40);
  *follows.mutable_arcs(0)->mutable_leader() = node(2);
  EXPECT_TRUE(plan_recovery(kOneArc, {follows}, {at(1)}).steps.empty());
}

TEST(Recovery, WithoutAWholeCopyNothingCanBeDone) {
  const auto recovery = plan_recovery(kOneArc, {says(3, 5, 40, false)}, {at(1), at(2)});
  EXPECT_TRUE(recovery.steps.empty());
  EXPECT_EQ(recovery.gone, std::vector<ArcNumber>{0});
}

}  // namespace
}  // namespace chordfs::cli
