// "Damaged metadata" and "Never restore a data directory" in packaging/manual/recover.md.
#include "daemon/arc/keys.h"
#include "proto/tree/records/keys.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

using Rot = RingWorld::Rot;

struct RottingRing : Cluster {
  explicit RottingRing(Index nodes, RingWorldOptions options = {.arc_bits = 0, .evict_after = 1h})
      : Cluster(nodes, std::move(options)) {
    ring.stop_watching_arcs();
    EXPECT_EQ(log_event(), Errc::ok);
    wait(1s);
  }
  void rot(Index node, Rot kind, const std::string& key = tree::key_event_key(1)) {
    ring.rot(node, keys::record(0, key), kind);
  }
  void compare() {
    EXPECT_TRUE(call(leader(), with_fields("arc_hash { compare: true }")));
    wait(3s);
  }
  wire::MetadataDamage damage(Index node) { return status(node).metadata_damage(); }
  Errc cross_check(Index node, const std::string& fields = "") {
    wire::ReplicaRead read;
    read.set_to(peers[node].node());
    auto request = with_fields("query { query { get_roster {} } }");
    *request.mutable_query()->mutable_replica() = with_fields(fields, read);
    return call(node, request).code();
  }
};

TEST(DailyComparison, ReachesEveryArcInEachPeriodAlthoughNodesRestart) {
  EXPECT_EQ(NodeConfig().compare_every, 24h);
  RottingRing bed(3, {.arc_bits = 2, .evict_after = 1h, .compare_every = 40s});
  for (const auto node : bed.order)
    bed.ring.rot(node, keys::record(static_cast<ArcNumber>(node + 1), ""), Rot::extra_record);
  // Each run has three turns, so a round that began anew would never reach the last arc.
  for (int run = 0; run < 2; ++run) {
    bed.reboot(bed.order);
    bed.wait(25s);
  }
  for (const auto node : bed.order) EXPECT_FALSE(bed.ring.disk(node).has_rot()) << node;
}

TEST(DailyComparison, RefillsAFollowerOrALearnerEachTimeThatAChecksumFails) {
  for (const auto nodes : {2U, 3U}) {
    RottingRing bed(nodes);
    const auto node = (bed.leader() + 1) % nodes;
    for (const auto times : {1U, 2U}) {
      bed.rot(node, Rot::flipped_bit);
      bed.compare();
      EXPECT_FALSE(bed.ring.disk(node).has_rot());
      EXPECT_EQ(bed.damage(node).found(), times);
      EXPECT_TRUE(bed.health().well());
    }
  }
}

TEST(DailyComparison, TwoOfFiveOutvoteNobodyAndAreBothRefilledLater) {
  RottingRing bed(5, {.arc_bits = 0, .replicas = 5, .evict_after = 1h});
  for (const auto i : {1U, 2U}) bed.rot(bed.order[i], Rot::extra_record);
  for (const auto i : {3U, 4U}) bed.ring.host(bed.order[i]).crash();
  bed.compare();
  EXPECT_THAT(bed.damage(bed.order[0]).latest(), testing::HasSubstr("no majority"));
  bed.reboot({bed.order[3], bed.order[4]});
  bed.compare();
  for (const auto node : bed.order) EXPECT_FALSE(bed.ring.disk(node).has_rot());
}

TEST(DailyComparison, RunsEarlyWheneverACrossCheckIsContradicted) {
  RottingRing bed(3);
  for (const auto node : {bed.order[1], bed.order[2]}) {
    bed.rot(node, Rot::extra_record);
    bed.arcs(bed.leader()).report_divergence(0);
    bed.wait(61s);
    EXPECT_FALSE(bed.ring.disk(node).has_rot());
  }
}

TEST(DamagedReplica, ThatWasOutvotedCountsForNothingUntilItIsRefilled) {
  RottingRing bed(3);
  const auto node = bed.order[1];
  EXPECT_EQ(bed.cross_check(node), Errc::ok);
  for (const auto* fields : {"to: 'another'", "term: 999", "index: 999"})
    EXPECT_EQ(bed.cross_check(node, fields), Errc::busy);
  bed.refuse(&wire::Request::has_arc_page);
  bed.rot(node, Rot::extra_record);
  bed.compare();
  EXPECT_NE(bed.cross_check(node), Errc::ok);
  EXPECT_EQ(bed.world.run(bed.arcs(node).page({})).code(), Errc::not_owner);
  EXPECT_EQ(bed.health().can_lose(), 0);
  bed.suspend(25h);
  EXPECT_EQ(bed.damage(node).replicas(), 1U);
  EXPECT_NE(bed.damage(node).latest(), "");
  for (const auto other : {bed.order[0], bed.order[2]}) bed.ring.host(other).crash();
  bed.wait(3s);
  EXPECT_FALSE(bed.status(node).arcs(0).whole()) << "recover must prefer any other replica";
}

TEST(DamagedReplica, EndsNoScanSilently) {
  for (const auto kind : {Rot::flipped_bit, Rot::damaged_table}) {
    RottingRing bed(1);
    bed.rot(0, kind);
    EXPECT_EQ(bed.call(0, with_fields("query { query { list_key_events {} } }")).code(), Errc::corrupt);
    EXPECT_EQ(bed.log_event(), Errc::ok);
    EXPECT_FALSE(bed.status(0).arcs(0).members(0).complete());
  }
}

TEST(DamagedReplica, ThatCannotApplyAnEntryFailsItsArcAloneAlsoAfterARestart) {
  RottingRing bed(1, {.arc_bits = 1});
  bed.rot(0, Rot::flipped_bit, tree::key_event_counter_key());
  EXPECT_EQ(bed.log_event(), Errc::corrupt);
  for (const bool restarts : {false, true}) {
    if (restarts) bed.reboot({0});
    EXPECT_EQ(bed.call(0, with_fields("query { query { arc_usage {} } }")).code(), Errc::corrupt);
    EXPECT_TRUE(bed.world.run(bed.arcs(0).propose(1, "", EntryKind::nothing)));
    EXPECT_TRUE(bed.call(0, with_fields("status { blocks: true }")));
  }
}

TEST(DamagedDatabase, IsNeverTakenForOneThatLacksTheRecord) {
  RottingRing bed(1);
  ASSERT_TRUE(bed.call(0, with_fields("forget_node { node: '0123456789abcdef' fence: true }")));
  const auto last = bed.raft(0).log().last();
  bed.power_off_all();
  auto& platter = bed.ring.disk(0);
  const auto put_back = platter.save_first();
  const auto start = [&] {
    bed.restart_console();
    const auto disk = platter.open(bed.console.runtime());
    Node node(bed.console.runtime(), bed.console.transport(), *disk, {.self = bed.console.endpoint()});
    const auto code = bed.world.run(node.start()).code();
    bed.world.run(node.stop());
    return code;
  };
  for (const auto& key : {keys::replica(0), keys::hard_state(0), keys::log_base(0), keys::log(0, last),
                          keys::node("identity"), keys::node("ring"), keys::node("lost")}) {
    ASSERT_TRUE(platter.flip_record(key));
    EXPECT_EQ(start(), Errc::corrupt) << hex(key);
    put_back();
  }
  for (const auto& key : {keys::log_base(0), keys::log(0, 3), keys::log(0, last)}) {
    Batch loss;
    loss.erase(key);
    platter.set_records(loss);
    EXPECT_EQ(start(), Errc::corrupt) << hex(key);
    put_back();
  }
  EXPECT_EQ(start(), Errc::ok);
}

TEST(DamagedDatabase, IsAssumedAfterTwoLeadersInOneTerm) {
  RottingRing bed(3);
  const auto node = bed.order[1];
  auto request = with_fields("raft { to: 'a former node' messages { kind: APPEND } }");
  *request.mutable_raft()->mutable_from() = bed.peers[bed.order[2]];
  auto& message = *request.mutable_raft()->mutable_messages(0);
  message.set_term(bed.raft(node).term());
  message.set_to_term(bed.raft(node).self().generation.term);
  message.set_to_index(bed.raft(node).self().generation.index);
  for (const bool is_for_it : {false, true}) {
    ASSERT_TRUE(bed.call(node, request));
    EXPECT_EQ(bed.world.run_until([&] { return !bed.ring.violations().empty(); }, 10s), is_for_it);
    request.mutable_raft()->set_to(bed.peers[node].node());
  }
  EXPECT_THAT(bed.ring.violations(), testing::ElementsAre(testing::HasSubstr("both lead")));
}

TEST(RestoredDirectory, IsNamedForADay) {
  RottingRing bed(3);
  const auto node = bed.order[1];
  const auto put_back = bed.ring.disk(node).save_first();
  ASSERT_EQ(bed.log_event(), Errc::ok);
  bed.wait(1s);
  bed.ring.host(node).power_off();
  put_back();
  bed.reboot({node});
  EXPECT_TRUE(bed.health().well());
  bed.suspend(23h);
  EXPECT_TRUE(bed.status(node).rolled_back());
  bed.suspend(1h);
  EXPECT_FALSE(bed.status(node).rolled_back());
}

}  // namespace
}  // namespace chordfs
