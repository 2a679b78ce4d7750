// Blocks on the members of one arc, through every fault that the simulated network and disks have.

#include "daemon/legacy/replicator.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "daemon/legacy/block_sums.h"
#include "daemon/store/upkeep/scrubber.h"
#include "proto/client/client.h"
#include "proto/state/defects.h"
#include "tests/daemon/legacy/replicator_world.h"

namespace chordfs::test {

namespace {
constexpr int kGetBlock = wire::Request::kGetBlock;
constexpr int kBlockSums = wire::Request::kBlockSums;
}  // namespace

class ReplicatorTest : public testing::Test {
 protected:
  static constexpr ArcNumber kArc = ReplicatorWorld::kArc;

  /// Nodes 0 … nodes - 1 run; the first `voters` of them vote, 0 leads.
  void begin(int nodes, int voters, std::uint64_t seed = 1) {
    it.emplace(nodes, seed);
    for (int n = 0; n < voters; ++n) it->known.voters.push_back(n);
    for (int n = 0; n < nodes; ++n) it->start(n);
    it->world().run_for(5s);  // The comparisons of the start are over.
  }
  Duration since(Time before) { return it->world().now() - before; }
  SimNetwork& network() { return it->world().network(); }
  void cut(int a, int b) { network().cut_both(it->host(a), it->host(b)); }
  int holders(int block, int nodes) {
    int count = 0;
    for (int n = 0; n < nodes; ++n) count += it->on_disk(n, block);
    return count;
  }
  /// A call of make_complete(), and its result once there is one.
  struct Completing {
    std::optional<Result<bool>> result;
  };
  std::shared_ptr<Completing> complete(int learner) {
    auto completing = std::make_shared<Completing>();
    it->world().spawn("complete", [](Replicator& copies, int n, std::shared_ptr<Completing> to) -> awaitable<void> {
      to->result = co_await copies.make_complete(kArc, ReplicatorWorld::replica(n));
    }(it->copies(0), learner, completing));
    return completing;
  }
  bool wait_for(const std::shared_ptr<Completing>& completing, Duration limit = 60s) {
    return it->world().run_until([&] { return completing->result.has_value(); }, limit);
  }

  std::optional<ReplicatorWorld> it;
};

// ---- Full disks ----

TEST_F(ReplicatorTest, FullMemberDelaysNoPut) {
  begin(3, 3);
  it->disk(2).options().capacity_bytes = 1;
  auto before = it->world().now();
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_LT(since(before), 100ms);
  EXPECT_EQ(holders(1, 3), 2);
  it->disk(2).options().capacity_bytes = SimDiskOptions().capacity_bytes;
  EXPECT_TRUE(it->wait_until_holds(2, 1));
}

TEST_F(ReplicatorTest, FullLeaderLetsTheOthersStore) {
  begin(3, 3);
  it->disk(0).options().capacity_bytes = 1;
  auto before = it->world().now();
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_LT(since(before), 100ms);
  EXPECT_FALSE(it->holds(0, 1));
  EXPECT_EQ(it->get(0, 1), ReplicatorWorld::contents(1));
  it->disk(0).options().capacity_bytes = SimDiskOptions().capacity_bytes;
  EXPECT_TRUE(it->wait_until_holds(0, 1));
}

TEST_F(ReplicatorTest, WithoutRoomAtAMajorityItIsRefusedAtOnceAndAskedAgainSoon) {
  begin(3, 3);
  for (int n : {0, 1}) it->disk(n).options().capacity_bytes = 1;
  auto before = it->world().now();
  EXPECT_EQ(it->put(0, 1).code(), Errc::disk_full);
  const auto asked = it->requests(wire::Request::kPutBlock);
  EXPECT_EQ(it->put(0, 2).code(), Errc::disk_full);
  EXPECT_LT(since(before), 200ms);
  EXPECT_EQ(it->requests(wire::Request::kPutBlock), asked + 1) << "only the client's own";
  for (int n : {0, 1}) it->disk(n).options().capacity_bytes = SimDiskOptions().capacity_bytes;
  it->world().run_for(1s);
  EXPECT_TRUE(it->put(0, 3));
}

TEST_F(ReplicatorTest, RemovedReplicaMayForgetWhatAMajorityHoldsIfTheRestIsFull) {
  begin(4, 3);
  for (int n : {0, 3}) it->place(n, 1);
  it->disk(2).options().capacity_bytes = 1;
  auto handed = it->world().run(it->copies(3).hand_back(kArc, ReplicatorWorld::view(it->known)));
  ASSERT_TRUE(handed) << handed.error().text();
  EXPECT_TRUE(*handed);
  EXPECT_TRUE(it->holds(1, 1));
  it->place(3, 2);
  it->disk(1).options().capacity_bytes = 1;
  EXPECT_EQ(it->world().run(it->copies(3).hand_back(kArc, ReplicatorWorld::view(it->known))).code(), Errc::disk_full);
}

// ---- Put ----

TEST_F(ReplicatorTest, PutIsOnEveryMemberAndNobodyElse) {
  begin(4, 3);
  ASSERT_TRUE(it->put(0, 1));
  for (int n : {0, 1, 2}) EXPECT_TRUE(it->holds(n, 1)) << n;
  EXPECT_FALSE(it->holds(3, 1));
}

TEST_F(ReplicatorTest, PutIsForTheLeader) {
  begin(3, 3);
  EXPECT_EQ(it->put(1, 1).code(), Errc::not_owner);
  EXPECT_EQ(holders(1, 3), 0);
}

TEST_F(ReplicatorTest, DeadMemberDelaysNoPut) {
  begin(3, 3);
  it->host(2).crash();
  auto before = it->world().now();
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_LT(since(before), 100ms);
  it->start(2);
  EXPECT_TRUE(it->wait_until_holds(2, 1));
}

TEST_F(ReplicatorTest, FrozenMemberDelaysAPutByLessThanTheClientsTimeout) {
  begin(3, 3);
  it->host(2).pause();
  auto before = it->world().now();
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_GE(since(before), kAllMembersTime);
  EXPECT_LT(since(before), kClientCallTimeout - 200ms);
  EXPECT_EQ(holders(1, 3), 2);
}

TEST_F(ReplicatorTest, MemberThatIsNotLiveDelaysNoPut) {
  begin(3, 3);
  cut(0, 2);
  it->not_live = {2};
  auto before = it->world().now();
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_LT(since(before), 100ms);
}

TEST_F(ReplicatorTest, WhoMissedAPutGetsItWithoutBeingToldOfAChange) {
  begin(3, 3);
  cut(0, 2);
  ASSERT_TRUE(it->put(0, 1));
  it->world().run_for(20s);
  EXPECT_FALSE(it->holds(2, 1));
  network().heal();
  EXPECT_TRUE(it->wait_until_holds(2, 1));
}

TEST_F(ReplicatorTest, WithoutAMajorityItIsUnknown) {
  begin(3, 3);
  cut(0, 1);
  it->host(2).crash();
  auto before = it->world().now();
  EXPECT_EQ(it->put(0, 1).code(), Errc::timed_out);
  EXPECT_LT(since(before), kPutTime + 100ms);
}

TEST_F(ReplicatorTest, DefectThatAcknowledgesEarlyIsSeen) {
  begin(3, 3);
  cut(0, 1);
  cut(0, 2);
  plant(Defect::block_acknowledged_early);
  EXPECT_TRUE(it->put(0, 1));
  plant(Defect::none);
  EXPECT_EQ(holders(1, 3), 1);
}

TEST_F(ReplicatorTest, JointViewNeedsBothMajorities) {
  begin(5, 3);
  it->known.voters = {0, 3, 4};
  it->known.old_voters = {0, 1, 2};
  it->known.index = 2;
  it->host(3).crash();
  it->host(4).crash();
  EXPECT_EQ(it->put(0, 1).code(), Errc::timed_out);
  it->start(4);
  EXPECT_TRUE(it->put(0, 1));
}

TEST_F(ReplicatorTest, OnlyWhoKnowsTheNewestViewMayAcknowledge) {
  begin(3, 3);
  it->instead[1] = it->instead[2] = {.voters = {0, 1, 2}, .index = 2};
  EXPECT_EQ(it->put(0, 1).code(), Errc::timed_out);
  it->instead[1] = it->instead[2] = {.voters = {0, 1, 2}, .term = 2, .leader = 1};
  EXPECT_EQ(it->put(0, 2).code(), Errc::timed_out);
  it->instead.clear();
  EXPECT_TRUE(it->put(0, 3));
}

TEST_F(ReplicatorTest, ViewThatComesWhileABlockIsStoredRefusesIt) {
  begin(3, 3);
  for (int n : {1, 2}) it->disk(n).options().latency.put_file = 100ms;
  it->world().after(20ms, [&] { it->instead[1] = it->instead[2] = {.voters = {0, 1, 2}, .index = 2}; });
  EXPECT_EQ(it->put(0, 1).code(), Errc::timed_out);
}

TEST_F(ReplicatorTest, WhoJoinsTheViewDuringAPutHasItWhenItReturns) {
  begin(4, 3);
  for (int n : {0, 1, 2}) it->disk(n).options().latency.put_file = 100ms;
  it->world().after(20ms, [&] {
    it->known.learners = {3};
    it->known.index = 2;
  });
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_TRUE(it->holds(3, 1));
}

// ---- Get ----

TEST_F(ReplicatorTest, MissingCopyIsReadElsewhereAndMended) {
  begin(3, 3);
  it->place(0, 1, 50'000);
  EXPECT_EQ(it->get(2, 1), ReplicatorWorld::contents(1, 50'000));
  EXPECT_TRUE(it->wait_until_holds(2, 1, 1s));
}

TEST_F(ReplicatorTest, RangeOfAMissingCopyIsCutFromAnother) {
  begin(3, 3);
  it->place(0, 1);
  const auto part =
      it->world().run(it->copies(2).get(kArc, ReplicatorWorld::id(1), 10, 20, Replicator::Look::anywhere));
  EXPECT_EQ(part.value().bytes.view(), ReplicatorWorld::contents(1).substr(10, 20));
}

TEST_F(ReplicatorTest, FlippedBitIsReadElsewhereAndMended) {
  begin(3, 3);
  ASSERT_TRUE(it->put(0, 1, 50'000));
  ASSERT_TRUE(it->disk(0).flip_file(BlockName{kArc, ReplicatorWorld::id(1)}.file(), 20'000));
  EXPECT_EQ(it->get(0, 1), ReplicatorWorld::contents(1, 50'000));
  EXPECT_TRUE(it->wait_until_holds(0, 1, 1s));
  EXPECT_EQ(it->get(0, 1, true), ReplicatorWorld::contents(1, 50'000));
}

TEST_F(ReplicatorTest, FlippedBitThatAnotherMemberMeetsIsMendedToo) {
  begin(3, 3);
  ASSERT_TRUE(it->put(0, 1, 50'000));
  ASSERT_TRUE(it->disk(1).flip_file(BlockName{kArc, ReplicatorWorld::id(1)}.file(), 20'000));
  EXPECT_EQ(it->get(1, 1, true).code(), Errc::corrupt);
  EXPECT_TRUE(it->wait_until_holds(1, 1, 1s));
  EXPECT_EQ(it->get(1, 1, true), ReplicatorWorld::contents(1, 50'000));
}

TEST_F(ReplicatorTest, BlockWithoutASoundCopyIsNotWaitedFor) {
  begin(3, 3);
  ASSERT_TRUE(it->put(0, 1, 50'000));
  for (int member : {0, 1, 2})
    ASSERT_TRUE(it->disk(member).flip_file(BlockName{kArc, ReplicatorWorld::id(1)}.file(), 20'000));
  EXPECT_EQ(it->get(0, 1).code(), Errc::corrupt) << "busy would be tried again";
  it->host(2).crash();
  EXPECT_EQ(it->get(0, 1).code(), Errc::busy) << "the third copy may be sound";
}

TEST_F(ReplicatorTest, SilentMemberDelaysAReadLittle) {
  begin(3, 3);
  it->place(2, 1);
  it->host(1).pause();
  auto before = it->world().now();
  EXPECT_EQ(it->get(0, 1), ReplicatorWorld::contents(1));
  EXPECT_LT(since(before), 500ms);
}

TEST_F(ReplicatorTest, NoBlockIsSaidOnlyIfAllSaySo) {
  begin(3, 3);
  EXPECT_EQ(it->get(0, 1).code(), Errc::no_block);
  it->host(2).crash();
  EXPECT_EQ(it->get(0, 1).code(), Errc::busy);
}

TEST_F(ReplicatorTest, WhoIsNoReplicaServesWhatItStillHas) {
  begin(4, 3);
  EXPECT_EQ(it->get(3, 1).code(), Errc::not_owner);
  it->place(3, 1);
  EXPECT_EQ(it->get(3, 1), ReplicatorWorld::contents(1));
}

TEST_F(ReplicatorTest, ScrubFindsAFlippedBitThatNobodyReads) {
  begin(3, 3);
  for (int block = 0; block < 20; ++block) ASSERT_TRUE(it->put(0, block));
  auto file = BlockName{kArc, ReplicatorWorld::id(7)}.file();
  auto sound = it->disk(1).file(file);
  ASSERT_TRUE(it->disk(1).flip_file(file, sound.size() - 1));
  EXPECT_TRUE(it->world().run_until([&] { return it->disk(1).file(file) == sound; }, 2 * kScrubTime));
}

// ---- Drop ----

TEST_F(ReplicatorTest, DropErasesEverywhere) {
  begin(3, 3);
  for (int block : {1, 2, 3}) ASSERT_TRUE(it->put(0, block));
  ASSERT_TRUE(it->drop(0, {1, 2}));
  EXPECT_TRUE(it->world().run_until([&] { return holders(1, 3) + holders(2, 3) == 0; }, 1s));
  EXPECT_EQ(holders(3, 3), 3);
  EXPECT_EQ(it->get(0, 1).code(), Errc::no_block);
}

TEST_F(ReplicatorTest, LateDuplicateDoesNotBringADroppedBlockBack) {
  begin(3, 3);
  ASSERT_TRUE(it->put(0, 1));
  ASSERT_TRUE(it->drop(0, {1}));
  ASSERT_TRUE(it->world().run_until([&] { return holders(1, 3) == 0; }, 1s));
  EXPECT_EQ(it->put(0, 1).code(), Errc::stale);
  auto late = ReplicatorWorld::put_request(1);
  late.header.mutable_put_block()->set_passed_on(true);
  late.header.mutable_put_block()->set_term(1);
  late.header.mutable_put_block()->set_view_index(1);
  EXPECT_EQ(it->call(1, std::move(late)).code(), Errc::stale);
  EXPECT_EQ(holders(1, 3), 0);
}

TEST_F(ReplicatorTest, WhoHasNotHeardOfADropGivesNothingBackAndIsToldByAnyMember) {
  begin(3, 3);
  ASSERT_TRUE(it->put(0, 1));
  cut(0, 2);
  ASSERT_TRUE(it->drop(0, {1}));
  it->copies(1).changed(kArc);  // The leader cannot reach node 2; node 1 can, and compares.
  EXPECT_TRUE(it->world().run_until([&] { return holders(1, 3) == 0; }, 60s));
  it->world().run_for(10s);
  EXPECT_EQ(holders(1, 3), 0) << "node 1 must not fetch it from node 2";
}

// ---- Comparing ----

TEST_F(ReplicatorTest, ComparingFetchesNothingButTheDifference) {
  begin(3, 3);
  for (int block = 0; block < 200; ++block)
    for (int n : {0, 1, 2})
      if (n != 2 || block % 67 != 0) it->place(n, block);
  it->place(2, 1000);
  auto fetched = it->requests(kGetBlock);
  auto asked = it->requests(kBlockSums);
  it->copies(2).changed(kArc);
  for (int block : {0, 67, 134}) EXPECT_TRUE(it->wait_until_holds(2, block));
  it->world().run_for(10s);
  EXPECT_EQ(it->requests(kGetBlock) - fetched, 3U);
  EXPECT_LE(it->requests(kBlockSums) - asked, 4U);
  EXPECT_FALSE(it->holds(0, 1000)) << "who lacks it compares itself";
  asked = it->requests(kBlockSums);
  it->world().run_for(kCompareEvery * 3 / 4 - 15s);
  EXPECT_EQ(it->requests(kBlockSums), asked) << "equal and quiet: nothing is said";
  EXPECT_TRUE(it->wait_until_holds(0, 1000, kCompareEvery));
}

TEST_F(ReplicatorTest, VoterThatCannotReachAnotherTriesAgainUntilItCan) {
  begin(3, 3);
  it->host(1).crash();
  it->place(0, 1);
  it->copies(2).changed(kArc);
  EXPECT_TRUE(it->wait_until_holds(2, 1, 2s));
  it->start(1);
  it->place(1, 2);
  EXPECT_TRUE(it->wait_until_holds(2, 2, 60s));
}

TEST_F(ReplicatorTest, LearnerIsCompleteWhenItHasWhatAMajorityHas) {
  begin(6, 5);
  it->known.learners = {5};
  it->known.index = 2;
  for (int block = 0; block < 30; ++block)
    for (int n : {2, 3, 4}) it->place(n, block, 10'000);
  for (int n : {2, 3, 4}) cut(5, n);
  auto completing = complete(5);
  EXPECT_FALSE(wait_for(completing, 20s)) << "two of five are no majority";
  network().heal();
  ASSERT_TRUE(wait_for(completing));
  ASSERT_TRUE(*completing->result);
  EXPECT_TRUE(**completing->result);
  for (int block = 0; block < 30; ++block) EXPECT_TRUE(it->holds(5, block)) << block;
  EXPECT_EQ(it->copies(0).bytes_left_at(kArc, ReplicatorWorld::replica(5)), 0U);
}

TEST_F(ReplicatorTest, VoterThatDoesNotKnowTheLearnerDoesNotCount) {
  for (ReplicatorWorld::Known old :
       {ReplicatorWorld::Known{.voters = {0, 1, 2}},
        ReplicatorWorld::Known{.voters = {0, 1, 2}, .learners = {3}, .index = 2, .term = 1}}) {
    begin(4, 3);
    it->known.learners = {3};
    it->known.index = 2;
    it->known.term = 2;
    it->instead[1] = it->instead[2] = old;
    auto completing = complete(3);
    EXPECT_FALSE(wait_for(completing, 20s));
    it->instead.clear();
    EXPECT_TRUE(wait_for(completing));
    EXPECT_TRUE(completing->result->value_or(false));
  }
}

TEST_F(ReplicatorTest, PutThatMissedTheLearnerMakesItIncomplete) {
  begin(4, 3);
  it->known.learners = {3};
  it->known.index = 2;
  for (int block = 0; block < 300; ++block) it->place(0, block, 20'000);
  Request refused;  // Node 3 is told that the block was dropped. So it refuses the put, and misses it.
  refused.header.mutable_drop_block()->set_table(kArc);
  refused.header.mutable_drop_block()->add_blocks(ReplicatorWorld::id(999));
  refused.header.mutable_drop_block()->set_passed_on(true);
  ASSERT_TRUE(it->call(3, std::move(refused)));
  auto completing = complete(3);
  ASSERT_TRUE(it->put(0, 999));
  ASSERT_FALSE(completing->result) << "the put was to fall into the comparison";
  ASSERT_TRUE(wait_for(completing));
  EXPECT_FALSE(completing->result->value_or(true));
  auto again = complete(3);
  ASSERT_TRUE(wait_for(again));
  EXPECT_TRUE(again->result->value_or(false));
}

TEST_F(ReplicatorTest, LearnerThatMissedAPutGetsItOnceItVotes) {
  begin(4, 3);
  it->known.learners = {3};
  it->known.index = 2;
  auto completing = complete(3);
  ASSERT_TRUE(wait_for(completing));
  EXPECT_TRUE(it->copies(0).owes_nothing(kArc, ReplicatorWorld::replica(3)));
  cut(0, 3);
  ASSERT_TRUE(it->put(0, 1));
  EXPECT_FALSE(it->copies(0).owes_nothing(kArc, ReplicatorWorld::replica(3)));
  network().heal();
  it->known.learners = {};
  it->known.voters = {0, 1, 3};
  it->known.index = 3;
  it->copies(0).changed(kArc);
  EXPECT_TRUE(it->wait_until_holds(3, 1));
  it->world().run_for(1s);
  EXPECT_TRUE(it->copies(0).owes_nothing(kArc, ReplicatorWorld::replica(3)));
}

TEST_F(ReplicatorTest, ChangeOfTheViewOrTermEndsCompleting) {
  for (const auto counter : {&ReplicatorWorld::Known::index, &ReplicatorWorld::Known::term}) {
    begin(4, 3);
    it->known.learners = {3};
    it->host(1).pause();
    it->host(2).pause();
    auto completing = complete(3);
    it->world().run_for(3s);
    it->known.*counter = 2;
    ASSERT_TRUE(wait_for(completing));
    EXPECT_EQ(completing->result->code(), Errc::stale);
  }
}

TEST_F(ReplicatorTest, LearnerIsNotCompleteWithoutRoomForTheLeadersBlocks) {
  begin(4, 3);
  it->known.learners = {3};
  it->place(0, 1);
  it->disk(3).options().capacity_bytes = 1;
  auto completing = complete(3);
  EXPECT_FALSE(wait_for(completing, 10s));
  it->disk(3).options().capacity_bytes = SimDiskOptions().capacity_bytes;
  ASSERT_TRUE(wait_for(completing));
  EXPECT_TRUE(it->holds(3, 1));
}

TEST_F(ReplicatorTest, VoterMayLackBlocksInANewTermAndWhileItIsFull) {
  begin(3, 3);
  ++it->known.term;
  EXPECT_TRUE(it->copies(2).may_lack_blocks(kArc));
  it->changed();
  it->world().run_for(2s);
  EXPECT_FALSE(it->copies(2).may_lack_blocks(kArc));
  it->place(0, 1);
  it->disk(2).options().capacity_bytes = 1;
  it->copies(2).changed(kArc);
  it->world().run_for(2s);
  EXPECT_TRUE(it->copies(2).may_lack_blocks(kArc));
}

TEST_F(ReplicatorTest, HandingBackSkipsADamagedBlockAndEndsForAMember) {
  begin(4, 3);
  for (int block : {1, 2}) it->place(3, block, 50'000);
  ASSERT_TRUE(it->disk(3).flip_file(BlockName{kArc, ReplicatorWorld::id(1)}.file(), 20'000));
  const auto members = ReplicatorWorld::view(it->known);
  EXPECT_TRUE(it->world().run(it->copies(3).hand_back(kArc, members)).value_or(false));
  EXPECT_EQ(holders(2, 3), 3);
  it->known.learners = {3};
  EXPECT_FALSE(it->world().run(it->copies(3).hand_back(kArc, members)).value_or(true));
}

TEST_F(ReplicatorTest, RemovedReplicaHandsBackWhatMembersLack) {
  begin(4, 3);
  for (int block = 0; block < 50; ++block) it->place(3, block);
  for (int block = 0; block < 48; ++block)
    for (int n : {0, 1, 2}) it->place(n, block);
  it->place(1, 48);
  auto before = it->requests(wire::Request::kPutBlock);
  auto handed = it->world().run(it->copies(3).hand_back(kArc, ReplicatorWorld::view(it->known)));
  ASSERT_TRUE(handed) << handed.error().text();
  EXPECT_TRUE(*handed);
  EXPECT_EQ(holders(48, 3) + holders(49, 3), 6);
  EXPECT_EQ(it->requests(wire::Request::kPutBlock) - before, 5U);
  it->host(2).crash();
  EXPECT_FALSE(it->world().run(it->copies(3).hand_back(kArc, ReplicatorWorld::view(it->known))));
}

TEST_F(ReplicatorTest, ManyArcsAreComparedAFewAtOnce) {
  begin(3, 3);
  it->host(1).pause();
  it->host(2).pause();
  auto before = it->requests(kBlockSums);
  it->arcs = 256;
  for (ArcNumber arc = 0; arc < 256; ++arc) it->copies(0).changed(arc);
  it->world().run_for(1500ms);
  EXPECT_EQ(it->requests(kBlockSums) - before, kComparisonsAtOnce);
}

// ---- Everything at once ----

class CopiesChaos : public ReplicatorTest, public testing::WithParamInterface<std::uint64_t> {};

TEST_P(CopiesChaos, NothingAcknowledgedIsLostAndAllAgreeInTheEnd) {
  begin(3, 3, GetParam());
  auto& rng = it->world().rng();
  network().options().loss = 0.02;
  network().options().duplication = 0.02;
  std::set<int> acknowledged, dropped;
  int failed = 0;
  for (int step = 0; step < 300; ++step) {
    int n = static_cast<int>(rng.below(3));
    switch (rng.below(14)) {
      case 0:
        if (it->host(n).alive()) rng.chance(0.5) ? it->host(n).crash() : it->host(n).power_off();
        it->world().run_for(1ms);
        break;
      case 1:
      case 2:
        for (int m = 0; m < 3; ++m)
          if (!it->host(m).alive()) it->start(m);
        break;
      case 3:
        cut(n, (n + 1) % 3);
        break;
      case 4:
      case 7:
        network().heal();
        break;
      case 5:  // Another node leads, and all nodes that run hear of it.
        it->known.leader = n;
        ++it->known.term;
        it->changed();
        break;
      case 6:
        if (!acknowledged.empty()) {
          int block = *std::next(acknowledged.begin(), static_cast<int>(rng.below(acknowledged.size())));
          dropped.insert(block);  // Even if the call fails: it may have happened.
          acknowledged.erase(block);
          std::ignore = it->drop(it->known.leader, {block});
        }
        break;
      default:
        if (!it->put(it->known.leader, step, 1 + rng.below(40'000))) {
          ++failed;
          break;
        }
        acknowledged.insert(step);
        EXPECT_GE(holders(step, 3), 2) << "block " << step << " at step " << step;
    }
    it->world().run_for(rng.between(0ms, 400ms));
  }
  network().heal();
  network().options().loss = network().options().duplication = 0;
  for (int n = 0; n < 3; ++n)
    if (!it->host(n).alive()) it->start(n);
  it->changed();
  // Runs until no tombstone is left. Before, one node may still have a dropped block that the others do not fetch.
  it->world().run_for(kTombstoneTime + 2 * kCompareEvery);
  EXPECT_GT(acknowledged.size() + dropped.size(), 40U) << failed << " failed";
  std::vector<std::string> lists;
  for (int n = 0; n < 3; ++n) {
    std::string list;
    for (const auto& held : stored_blocks(it->disk(n))) list += std::to_string(read_u32(held.id.substr(12))) + " ";
    lists.push_back(list);
    for (int block : acknowledged) {
      auto read = it->get(n, block, true);
      ASSERT_TRUE(read) << "seed " << GetParam() << " node " << n << ": " << read.error().text();
    }
  }
  EXPECT_EQ(lists[0], lists[1]) << "seed " << GetParam();
  EXPECT_EQ(lists[0], lists[2]) << "seed " << GetParam();
}

INSTANTIATE_TEST_SUITE_P(Seeds, CopiesChaos, testing::Range<std::uint64_t>(1, 31));

// ---- Pure ----

TEST(BlockSums, DependOnWhatIsHeldAndNotOnItsOrder) {
  constexpr int kBlocks = 100;
  ReplicatorWorld world(2);
  world.start(0);
  world.start(1);
  for (int block = 0; block < kBlocks; ++block) {
    world.place(0, block);
    world.place(1, kBlocks - 1 - block);
  }
  const auto sums_of = [&](int node) { return BlockSums(world.blocks(node), ReplicatorWorld::kArc); };
  wire::BlockSums sums;
  write(sums_of(0), sums);
  EXPECT_TRUE(differing(sums_of(1), sums)->empty());
  world.place(0, kBlocks + 1);
  world.place(1, kBlocks + 1, 8);
  world.place(1, kBlocks);
  const auto buckets = *differing(sums_of(1), sums);
  EXPECT_EQ(std::set(buckets.begin(), buckets.end()),
            (std::set{bucket_of(ReplicatorWorld::id(kBlocks + 1)), bucket_of(ReplicatorWorld::id(kBlocks))}));
  sums.mutable_sums()->RemoveLast();
  EXPECT_EQ(differing(sums_of(1), sums).code(), Errc::bad_message);
}

TEST(Tombstones, AreForgottenInTime) {
  Tombstones tombstones;
  Time now{};
  tombstones.add(1, "a", now);
  tombstones.add(1, "a", now + 1min);
  EXPECT_TRUE(tombstones.has(1, "a", now + kTombstoneTime));
  EXPECT_FALSE(tombstones.has(2, "a", now));
  EXPECT_FALSE(tombstones.has(1, "a", now + kTombstoneTime + 1min));
}

}  // namespace chordfs::test
