// The promises of packaging/manual/recover.md about lost majorities and replaced databases.
#include <fstream>

#include "daemon/main/note_keeper.h"
#include "daemon/main/store_replacement.h"
#include "proto/overview/recovery.h"
#include "tests/daemon/web/statuses.h"
#include "tests/proto/keys/keys_of.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

class LostMajority : public testing::Test, public Cluster {
 protected:
  LostMajority() : Cluster(3) { ring.stop_watching_arcs(); }

  void lose_two() {
    for (const auto node : {1U, 2U}) ring.host(node).crash();
  }
  Result<Recovery> look(const std::set<Endpoint>& lost) { return world.run(look_for_recovery(client(), lost)); }
  Errc recover(const Recovery& recovery) {
    return world.run(carry_out(client(), recovery, {at(1), at(2)}, [](std::size_t) {})).code();
  }
  /// Returns true if `node` answers a Raft frame of `sender` by telling it to stop.
  bool turns_away(Index node, Index sender) {
    const auto& told = world.network().counters().request_kinds.at(wire::Request::kForgetNode).messages;
    const auto before = told;
    wire::Request request;
    *request.mutable_raft()->mutable_from() = peers[sender];
    EXPECT_TRUE(call(node, request));
    return told > before;
  }
};

TEST_F(LostMajority, IsNotGivenUpWhileANamedNodeLivesOrASilentOneIsNotNamed) {
  EXPECT_EQ(look({at(1), at(2)}).code(), Errc::invalid);
  world.network().cut_both(console, ring.host(2));
  EXPECT_EQ(look({at(2)}).code(), Errc::invalid);
  world.network().heal();
  lose_two();
  wait(5s);
  EXPECT_EQ(look({at(1)}).code(), Errc::unavailable);
  const auto recovery = look({at(1), at(2)}).value();
  ASSERT_EQ(recovery.steps.size(), 1U);
  reboot({1});
  EXPECT_EQ(recover(recovery), Errc::invalid);
  EXPECT_FALSE(turns_away(0, 2));
}

TEST_F(LostMajority, AReplicaTakesOverOnlyWithoutALeaderAndWithTheLogOfThePlan) {
  const auto take_over = [&](Index node, std::uint64_t more_entries, std::uint64_t more_terms) {
    const auto& log = raft(node).log();
    wire::Request request;
    request.mutable_take_over()->set_term(5000);
    request.mutable_take_over()->set_last(log.last() + more_entries);
    request.mutable_take_over()->set_last_term(log.last_term() + more_terms);
    return call(node, request).code();
  };
  for (const auto node : order) EXPECT_EQ(take_over(node, 0, 0), Errc::busy);
  lose_two();
  wait(5s);
  EXPECT_EQ(take_over(0, 1, 0), Errc::stale);
  EXPECT_EQ(take_over(0, 0, 1), Errc::stale);
  EXPECT_EQ(take_over(0, 0, 0), Errc::ok);
}

TEST_F(LostMajority, AFenceSurvivesAPowerLossBeforeArc0KnowsIt) {
  lose_two();
  forget(1, true);
  reboot({0});
  EXPECT_TRUE(turns_away(0, 1));
  EXPECT_FALSE(turns_away(0, 2));
}

TEST_F(LostMajority, IsNamedUntilItIsForgotten) {
  lose_two();
  ASSERT_EQ(give_up({at(1), at(2)}), Errc::ok);
  wait(15s);
  EXPECT_EQ(std::ranges::count_if(health().lost, &LostNode::fenced), 2);
  forget(1);
  wait(5s);
  EXPECT_EQ(health().lost.size(), 1U);
}

TEST_F(LostMajority, StaysFencedOnLaterNodesAndAfterItIsForgotten) {
  lose_two();
  ASSERT_EQ(give_up({at(1), at(2)}), Errc::ok);
  wait(15s);
  forget(1);
  const auto later = ring.add_node({0});
  wait(15s);
  for (const auto lost : {1U, 2U}) EXPECT_TRUE(turns_away(later, lost));
  ring.restart(1);
  ASSERT_TRUE(world.run_until([&] { return !ring.violations().empty(); }, 60s));
  EXPECT_THAT(ring.violations().front(), testing::HasSubstr("declared this node lost"));
}

TEST(ReplacedDatabase, IsKeptUntilTheRingIsHealthyAndReportedForADay) {
  std::optional<ReplacedStore> replaced;
  bool is_removed = false;
  Cluster bed(3, {.arc_bits = 0,
                  .configure = [&](auto, NodeConfig& config) { config.replaced_store = std::exchange(replaced, {}); }});
  replaced = {"a table is missing", [&] { is_removed = true; }};
  bed.ring.host(2).crash();
  bed.reboot({1});
  bed.wait(10s);
  EXPECT_FALSE(is_removed);
  bed.ring.restart(2);
  EXPECT_TRUE(bed.world.run_until([&] { return is_removed; }, 90s));
  bed.suspend(23h);
  EXPECT_THAT(bed.status(1).metadata_damage().latest(), testing::HasSubstr("a table is missing"));
  bed.suspend(1h);
  EXPECT_EQ(bed.status(1).metadata_damage().latest(), "");
}

TEST(ReplacedDatabase, IsSetAsideOnlyIfItsOwnRingCanRefillIt) {
  Cluster bed(3);
  const TestDirectory top;
  const Served served{.ring = bed.ring.node(0)->ring_id(), .peers = {bed.at(0)}, .disks = {top.path() / "disk"}};
  NodeOptions options{.self = bed.at(2), .peers = {bed.at(0)}, .data = top.path() / "data"};
  const auto is_set_aside = [&](const std::optional<Served>& noted) {
    std::filesystem::create_directories(options.data / "records");
    std::ofstream(options.data / "records/table") << "damaged";
    const auto done = bed.world.run(
        replace_store(bed.console.runtime(), bed.console.transport(), options, noted, {Errc::corrupt, "damaged"}));
    EXPECT_NE(std::filesystem::exists(options.data / "records"), done.has_value());
    return done.has_value();
  };
  bed.ring.host(2).crash();
  bed.wait(10s);
  EXPECT_FALSE(is_set_aside(Served{.ring = kOtherRing}));
  EXPECT_FALSE(is_set_aside(Served{.ring = served.ring, .left = true}));
  EXPECT_TRUE(is_set_aside({}));
  options.self.port = 1;
  EXPECT_FALSE(is_set_aside({}));
  options.ring = kOtherRing.brief();
  EXPECT_FALSE(is_set_aside({}));
  options.ring = served.ring.brief();
  EXPECT_TRUE(is_set_aside({}));
  options.peers.clear();
  EXPECT_TRUE(is_set_aside(served));

  NodeOptions successor{.data = options.data, .new_ring = true};
  EXPECT_EQ(inherit_from_replaced_store(successor), served.disks) << "the disk is not mounted";
  EXPECT_FALSE(successor.new_ring);
  EXPECT_EQ(successor.ring, served.ring.hex());
  EXPECT_EQ(successor.peers, (std::vector{bed.at(0), bed.at(1)}));
  EXPECT_EQ(successor.further_disks, served.disks);
  bed.ring.host(1).crash();
  bed.wait(5s);
  EXPECT_FALSE(is_set_aside(served));
}

TEST(ReplacedDatabase, FindsLaterPeersAndFailedDisksInTheNote) {
  Cluster bed(1, {.arc_bits = 0, .further_disks = 2});
  const TestDirectory top;
  const IdentityNote note(top.path() / "notes", top.path());
  NoteKeeper keeper(bed.world.runtime(), *bed.ring.node(0), note);
  keeper.write();
  TaskGroup tasks(bed.world.runtime());
  tasks.spawn("keep the note", keeper.keep());
  bed.ring.add_node({0});
  bed.wait(5s);
  EXPECT_EQ(note.read().value()->served.peers, std::vector{bed.at(1)});
  bed.ring.disk(0).set_state(further_disk(1), VolumeState::unmounted);
  bed.wait(60s);
  EXPECT_EQ(note.read().value()->served.disks, std::vector{further_disk(0)});
  EXPECT_EQ(note.read().value()->served.lost_disks, std::vector{further_disk(1)});
  EXPECT_TRUE(bed.listed(0).has_failed_disk());
  tasks.stop();
  bed.world.run(tasks.join());
}

/// Returns the statuses of the first nodes of an arc without a leader. The other voters are at `lost`.
std::vector<wire::Status> survivors_of(std::uint32_t voters, std::size_t left, std::set<Endpoint>& lost) {
  const auto all = statuses(voters);
  std::vector<wire::Status> survivors(left);
  for (std::size_t i = 0; i < left; ++i) {
    *survivors[i].mutable_peer() = all[i].peer();
    survivors[i].add_arcs()->set_whole(true);
    for (const auto& voter : all) *survivors[i].mutable_arcs(0)->add_voters() = voter.peer();
  }
  for (auto i = left; i < voters; ++i) lost.insert(endpoint_of(all[i].peer()));
  return survivors;
}

TEST(RecoveryPlan, TakesTheLongestLogAndTheHighestTermOfHalfTheVoters) {
  for (const auto best : {0U, 1U}) {
    std::set<Endpoint> lost;
    auto nodes = survivors_of(4, 2, lost);
    nodes[best].mutable_arcs(0)->set_last(9);
    nodes[1 - best].mutable_arcs(0)->set_term(100'000);
    const auto recovery = plan_recovery(ArcMap(0), nodes, lost);
    ASSERT_EQ(recovery.steps.size(), 1U);
    EXPECT_EQ(recovery.steps[0].at, endpoint_of(nodes[best].peer()));
    EXPECT_GT(recovery.steps[0].order.term(), 100'000U);
    EXPECT_EQ(recovery.given_up.size(), 2U);
  }
}

TEST(RecoveryPlan, TellsNewNodesAtTheAddressesOfLostOnesFromThese) {
  std::set<Endpoint> lost;
  auto nodes = survivors_of(3, 1, lost);
  *nodes.emplace_back().mutable_peer() = to_peer(Uuid(2, 2), *lost.begin());
  nodes[1].add_arcs()->set_arc(1);
  *nodes[1].mutable_arcs(0)->mutable_leader() = nodes[1].peer();
  const auto recovery = plan_recovery(ArcMap(1), nodes, lost);
  EXPECT_EQ(recovery.undecided, 0U);
  EXPECT_EQ(recovery.steps.size(), 1U);
  EXPECT_EQ(recovery.given_up.size(), 2U);
  EXPECT_EQ(absent_nodes(nodes).size(), 2U);
}

TEST(DirectoryNote, KeepsFencesAndALeaveWhenOldNotesGiveWay) {
  const TestDirectory top;
  const IdentityNote note(top.path(), top.path());
  ASSERT_TRUE(note.fence(Uuid(1, 1)));
  for (std::size_t i = 0; i < kNotesMax; ++i) std::ofstream(top.path() / std::to_string(i)).close();
  const auto oldest = top.path() / "500";
  std::filesystem::last_write_time(oldest, std::filesystem::last_write_time(oldest) - 1h);
  ASSERT_TRUE(note.write({.ring = kRing, .left = true}));
  EXPECT_FALSE(std::filesystem::exists(oldest));
  EXPECT_TRUE(note.read().value()->served.left);
  EXPECT_EQ(note.check_not_fenced(Uuid(1, 1)).code(), Errc::not_permitted);
  EXPECT_TRUE(note.check_not_fenced(Uuid(1, 2)));
}

TEST_F(LostMajority, StaysUnavailableIfAFenceOrATakeOverIsRefused) {
  lose_two();
  for (const auto kind : {&wire::Request::has_forget_node, &wire::Request::has_take_over}) {
    refuse(kind);
    EXPECT_EQ(give_up({at(1), at(2)}), Errc::busy);
    EXPECT_FALSE(health().arcs[0].led);
  }
}

TEST(RecoveryPlan, FencesAllLostNodesOnEverySurvivorFirst) {
  Cluster bed(4, {.arc_bits = 0, .evict_after = 1h});
  for (const auto node : {bed.order[0], bed.order[1]}) bed.ring.host(node).crash();
  bed.refuse(&wire::Request::has_take_over);
  EXPECT_EQ(bed.give_up({bed.at(bed.order[0]), bed.at(bed.order[1])}), Errc::busy);
  EXPECT_EQ(bed.world.network().counters().request_kinds.at(wire::Request::kForgetNode).messages, 4U);
}

TEST(RecoveryPlan, GoesOnFromTheLearnerOfARingOfTwo) {
  Cluster bed(2, {.arc_bits = 0, .evict_after = 1h});
  bed.ring.stop_watching_arcs();
  const auto voter = bed.leader();
  bed.ring.host(1 - voter).crash();
  EXPECT_TRUE(bed.world.run(look_for_recovery(bed.client(), {bed.at(1 - voter)})).value().steps.empty());
  bed.reboot({1 - voter});
  ASSERT_EQ(bed.ring.settle(30s), "");
  const auto lost = bed.leader();
  bed.ring.host(lost).crash();
  EXPECT_EQ(bed.give_up({bed.at(lost)}), Errc::ok);
  EXPECT_EQ(bed.log_event(), Errc::ok);
}

}  // namespace
}  // namespace chordfs
