// Eviction, maintenance and leaves, as packaging/manual/operate.md promises them.
#include "daemon/node/shared/propose.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

Errc maintain(Cluster& bed, Cluster::Index node, Duration time, std::uint64_t roster = 0) {
  wire::Request request;
  request.mutable_maintenance()->add_nodes(bed.peers[node].node());
  request.mutable_maintenance()->set_seconds(static_cast<std::uint32_t>(time / 1s));
  request.mutable_maintenance()->set_roster(roster);
  return bed.call(bed.leader(), request).code();
}

wire::Request leave_step(wire::LeaveRequest::Step step) {
  wire::Request request;
  request.mutable_leave()->set_step(step);
  return request;
}

wire::LeaveProgress leave_progress(Cluster& bed, Cluster::Index node) {
  return bed.call(node, leave_step(wire::LeaveRequest::LOOK)).value().header.leave();
}

TEST(Eviction, ALostNodeIsNamedUntilItReturnsOrIsForgotten) {
  for (const auto level : {6U, kLevelCurrent}) {
    SCOPED_TRACE(level);
    Cluster bed(4, {.arc_bits = 0, .level = level, .evict_after = 20s});
    const auto node = bed.order[1];
    const std::vector others{bed.order[0], bed.order[2], bed.order[3]};
    bed.ring.host(node).crash();
    bed.wait(15s);
    EXPECT_TRUE(bed.is_voter(node));
    if (level != 6) EXPECT_EQ(bed.listed(node).state(), wire::Roster::IN);
    EXPECT_EQ(bed.status(bed.order[0]).work().nodes_lost(), 1U);
    EXPECT_FALSE(bed.health().well());
    bed.wait(15s);
    EXPECT_FALSE(bed.is_voter(node));
    bed.reboot(others);
    const auto health = bed.health();
    EXPECT_TRUE(health.well());
    ASSERT_EQ(health.lost.size(), 1U);
    EXPECT_EQ(health.lost[0].at, bed.at(node));
    EXPECT_GE(health.lost[0].silent_for, 37s);

    bed.reboot({node});
    ASSERT_EQ(bed.ring.settle(60s), "");
    for (const auto other : others) EXPECT_EQ(bed.status(other).lost_size(), 0);
    bed.ring.host(node).crash();
    bed.wait(30s);
    ASSERT_EQ(bed.health().lost.size(), 1U);
    bed.forget(node);
    bed.wait(1s);
    bed.reboot(others);
    EXPECT_TRUE(bed.health().lost.empty());
  }
}

TEST(Eviction, AReplacedDiskIsNotWaitedFor) {
  Cluster bed(3, {.arc_bits = 0, .evict_after = 1h});
  const auto node = bed.order[1];
  bed.ring.host(node).power_off();
  bed.ring.wipe(node, bed.order[0]);
  bed.wait(30s);
  EXPECT_FALSE(bed.is_voter(node));
  EXPECT_TRUE(bed.listed(node).is_replaced());
  const auto health = bed.health();
  EXPECT_TRUE(health.well());
  EXPECT_TRUE(health.lost.empty());
}

TEST(Eviction, ASuspendedLeaderBlamesNoOtherNode) {
  Cluster bed(4, {.arc_bits = 0, .evict_after = 60s});
  const auto before = bed.roster().number();
  bed.suspend(10min);
  bed.wait(10s);
  EXPECT_EQ(bed.roster().number(), before);
}

TEST(Maintenance, EndsWhenTheNodeIsBackOrItsTimeIsOver) {
  Cluster bed(4);
  const auto node = bed.order[1];
  const auto cut_off_for = [&](Duration time) {
    bed.isolate(node);
    bed.wait(time);
    EXPECT_TRUE(bed.is_voter(node));
    bed.world.network().heal();
  };
  const std::vector<std::tuple<std::string, bool, std::function<void()>>> rows{
      {"long silence", true, [&] { cut_off_for(12s); }},
      {"short silence", false, [&] { cut_off_for(4s); }},
      {"restart", true, [&] { bed.reboot({node}); }},
      {"restart of the leader", false, [&] { bed.reboot({bed.leader()}); }},
      {"time", true, [&] { bed.wait(40s); }}};
  for (const auto& [name, ends, event] : rows) {
    SCOPED_TRACE(name);
    ASSERT_EQ(maintain(bed, node, 40s), Errc::ok);
    bed.wait(2s);
    event();
    bed.wait(8s);
    EXPECT_EQ(bed.listed(node).maintenance_until() == 0, ends);
  }
}

TEST(Maintenance, IsRefusedAfterAnOutdatedCheckAndForAnEvictedNode) {
  Cluster bed(4);
  const auto checked = bed.roster().number();
  EXPECT_EQ(maintain(bed, bed.order[1], 1h, checked), Errc::ok);
  EXPECT_EQ(maintain(bed, bed.order[2], 1h, checked), Errc::stale);
  bed.ring.host(bed.order[3]).crash();
  bed.wait(10s);
  EXPECT_EQ(maintain(bed, bed.order[3], 1h), Errc::not_found);
  EXPECT_EQ(maintain(bed, bed.order[3], 0s), Errc::ok);
}

TEST(Maintenance, ASecondFailureHasItsMetadataRebuiltAtOnce) {
  Cluster bed(5, {.arc_bits = 0, .evict_after = 1h});
  const auto away = bed.order[4], failed = bed.order[1];
  ASSERT_EQ(maintain(bed, away, 1h), Errc::ok);
  for (const auto node : {away, failed}) bed.ring.host(node).crash();
  bed.wait(30s);
  EXPECT_EQ(bed.listed(away).state(), wire::Roster::IN);
  EXPECT_EQ(bed.listed(failed).state(), wire::Roster::OUT);
  EXPECT_FALSE(bed.is_voter(failed));
}

TEST(Maintenance, ACleanStopHandsLeadershipOverOnceTheRingIsUpgraded) {
  for (const auto level : {7U, 8U}) {
    Cluster bed(3, {.arc_bits = 0, .level = level, .configure = [](auto, NodeConfig& config) {
                      config.maintenance_on_stop = 15min;
                    }});
    const auto node = bed.leader();
    bed.drain(node);
    EXPECT_EQ(bed.ring.node(node)->arcs()->leads(0), level == 7);
    bed.wait(2s);
    EXPECT_FALSE(bed.world.run_until([&] { return bed.ring.node(node)->arcs()->leads(0) != (level == 7); }, 10s));
  }
}

TEST(Leaving, TwoNodesThatAskTogetherDoNotCountOnEachOther) {
  Cluster bed(4);
  bed.world.network().options().latency = [](const SimHost&, const SimHost&) { return Duration(5ms); };
  bed.ring.disk(1).options().latency.sync = bed.ring.disk(2).options().latency.sync = 50ms;
  bed.console.transport().post(bed.at(1), {.header = leave_step(wire::LeaveRequest::BEGIN)});
  EXPECT_EQ(bed.call(2, leave_step(wire::LeaveRequest::BEGIN)).code(), Errc::not_permitted);
}

TEST(Leaving, ACancellationOvertakesTheCheck) {
  for (const bool cancels : {false, true}) {
    Cluster bed(4);
    bed.world.network().options().latency = [](const SimHost&, const SimHost&) { return Duration(20ms); };
    bed.console.transport().post(bed.at(1), {.header = leave_step(wire::LeaveRequest::BEGIN)});
    bed.wait(5ms);
    if (cancels) ASSERT_TRUE(bed.call(1, leave_step(wire::LeaveRequest::CANCEL)));
    bed.wait(1s);
    EXPECT_EQ(leave_progress(bed, 1).stays(), cancels);
  }
}

TEST(Leaving, ANodeThatHasLeftCannotStayAndIsNotLost) {
  Cluster bed(4);
  const auto node = bed.leader();
  bed.ring.leave(node, RingWorld::Force::no);
  for (int i = 0; i < 100 && !leave_progress(bed, node).done(); ++i) bed.wait(500ms);
  EXPECT_EQ(bed.call(node, leave_step(wire::LeaveRequest::CANCEL)).code(), Errc::invalid);
  bed.wait(15s);
  const auto health = bed.health();
  EXPECT_TRUE(health.well());
  EXPECT_EQ(health.map.nodes.size(), 3U);
  const auto directory = bed.world.run(read_belongs(*bed.ring.disk(node).open(bed.world.runtime()))).value();
  EXPECT_TRUE(directory.node.empty());
  EXPECT_FALSE(directory.ring);
}

TEST(Leaving, BeginsOnAFullDiskAndIsStoredLater) {
  Cluster bed(4);
  const auto node = bed.order[1];
  bed.refuse(&wire::Request::has_arc_page);
  bed.ring.disk(node).fill(Room::upkeep, 0);
  ASSERT_TRUE(bed.call(node, leave_step(wire::LeaveRequest::BEGIN)));
  bed.ring.disk(node).unfill();
  bed.wait(1s);
  bed.reboot({node});
  EXPECT_FALSE(leave_progress(bed, node).stays());
}

TEST(Restart, PublishesTheNewAddressLabelsAndCapacity) {
  bool is_changed = false;
  Cluster bed(3, {.arc_bits = 0, .configure = [&](auto, NodeConfig& config) {
                    if (!is_changed) return;
                    config.zone = "rack 4";
                    config.host = "server 7";
                    config.capacity = 1U << 30U;
                  }});
  is_changed = true;
  bed.ring.host(2).crash();
  bed.ring.move(2);
  bed.reboot({2});
  bed.wait(10s);
  const auto entry = bed.listed(2);
  EXPECT_EQ(endpoint_of(entry.peer()), bed.at(2));
  EXPECT_EQ(entry.zone(), "rack 4");
  EXPECT_EQ(entry.host(), "server 7");
  EXPECT_EQ(entry.weight(), 1U << 30U);
}

TEST(Restart, KnowsAllNodesAndTheReplicationFactorWithoutArc0) {
  Cluster bed(5);
  ASSERT_TRUE(bed.world.run(change_settings(bed.client(), [](wire::RingSettings& settings) {
    settings.set_replicas(5);
    return Result<void>();
  })));
  bed.wait(20s);
  EXPECT_EQ(bed.health().can_lose(), 2);
  std::ranges::for_each(bed.ring.members(), &SimHost::crash);
  bed.reboot({bed.order[4]});
  const auto status = bed.status(bed.order[4]);
  EXPECT_EQ(status.replicas(), 5U);
  EXPECT_EQ(status.roster().nodes_size(), 5);
}

TEST(Restart, OfARelaxedRingAfterACleanStopNeedsOnlyAMajority) {
  for (const bool is_clean : {false, true}) {
    std::string boot = "first";
    Cluster bed(3,
                {.arc_bits = 0, .relaxed = true, .configure = [&](auto, NodeConfig& config) { config.boot = boot; }});
    bed.ring.host(2).crash();
    bed.wait(3s);
    if (is_clean) bed.world.run(bed.ring.host(1).stop());
    boot = "second";
    bed.reboot({1});
    EXPECT_EQ(bed.health().arcs[0].led, is_clean);
  }
}

TEST(UsableSpace, LeavesOutASilentNodeBeforeItsEviction) {
  Cluster bed(4, {.arc_bits = 0, .evict_after = 1h});
  wire::Request request;
  request.mutable_space();
  const auto total = [&] {
    return static_cast<double>(bed.call(bed.leader(), request).value().header.ring_space().total());
  };
  const auto before = total();
  bed.ring.host(bed.order[3]).crash();
  bed.wait(10s);
  EXPECT_NEAR(total() / before, 0.75, 0.01);
}

TEST(FirstDisk, CostsLeadershipOnlyWhileItIsSlowAndTenTimesSlowerThanTheOthers) {
  for (const auto& [own, others, leads] : {std::tuple(300ms, 1ms, false), {50ms, 1ms, true}, {200ms, 60ms, true}}) {
    SCOPED_TRACE(own.count());
    Cluster bed(3);
    const auto node = bed.leader();
    for (const auto one : bed.order) bed.ring.disk(one).options().latency.sync = one == node ? own : others;
    wire::Operation operation;
    operation.mutable_keys()->set_event("anything");
    for (int i = 0; i < 40; ++i) ASSERT_TRUE(bed.world.run(bed.client().operate(0, operation)));
    bed.wait(5s);
    EXPECT_EQ(bed.leader() == node, leads);
    bed.ring.disk(node).options().latency.sync = 1ms;
    bed.wait(20s);
    EXPECT_EQ(bed.leader(), node);
  }
}

TEST(FirstDisk, ThatHangsWithdrawsItsNodeUnlessThatIsTheOnlyVoter) {
  for (const auto nodes : {1U, 3U}) {
    Cluster bed(nodes, {.arc_bits = 0, .evict_after = 1h});
    const auto node = bed.leader();
    wire::Request write, ping;
    write.mutable_operation()->mutable_operation()->mutable_keys()->set_event("anything");
    ping.mutable_ping();
    bed.ring.disk(node).options().latency.sync = 60s;
    bed.console.transport().post(bed.at(node), {.header = write});
    bed.wait(8s);
    EXPECT_TRUE(bed.call(node, ping));
    bed.wait(4s);
    EXPECT_EQ(bed.call(node, ping).has_value(), nodes == 1);
    if (nodes == 1) continue;
    EXPECT_EQ(bed.call(node, write).code(), Errc::not_owner);
    const auto health = bed.health();
    EXPECT_TRUE(health.nodes.at(node).stalled_for);
    EXPECT_EQ(health.count(ArcHealth::Copies::majority), 1U);
    bed.ring.disk(node).options().latency.sync = 1ms;
    EXPECT_EQ(bed.ring.settle(300s), "");
    EXPECT_TRUE(bed.health().well());
  }
}

TEST(Maintenance, LastsAtMostSevenDaysAndExpiresWithoutArc0) {
  Cluster bed(3);
  EXPECT_EQ(maintain(bed, 1, 7 * 24h + 1s), Errc::invalid);
  ASSERT_EQ(maintain(bed, 1, 7 * 24h), Errc::ok);
  bed.wait(3s);
  for (const auto node : {1U, 2U}) bed.ring.host(node).crash();
  Uuid away;
  ASSERT_TRUE(Uuid::parse(bed.peers[1].node(), away));
  for (const bool lasts : {true, false}) {
    EXPECT_EQ(bed.ring.node(0)->block_service()->roster().is_in_maintenance(away), lasts);
    bed.ring.host(0).set_wall_error(7 * 24h);
  }
}

/// The test sends the heartbeats of a node that has stopped.
class Heartbeats : public testing::Test, public Cluster {
 protected:
  Heartbeats() : Cluster(5, {.arc_bits = 0, .evict_after = 1h}) { ring.host(node_).crash(); }

  void send_for(Duration time) {
    wire::Request request;
    *request.mutable_heartbeat()->mutable_self() = report_;
    for (const auto until = world.now() + time; world.now() < until; wait(1s)) ASSERT_TRUE(call(leader(), request));
  }

  const Index node_ = order[4], other_ = order[3];
  wire::Roster::Node report_ = listed(node_);
};

TEST_F(Heartbeats, AnAdoptedNodeIsNotWaitedForUnlessItWasHeardAfterwards) {
  report_.set_replaces(peers[other_].node());
  for (const auto state : {wire::Roster::OUT, wire::Roster::IN}) {
    ring.host(other_).crash();
    send_for(15s);
    EXPECT_EQ(listed(other_).state(), state);
    ring.restart(other_);
    send_for(8s);
    EXPECT_EQ(listed(other_).state(), wire::Roster::IN);
    EXPECT_EQ(listed(other_).heard(), 0);
    EXPECT_EQ(listed(node_).replaces(), "");
  }
}

TEST_F(Heartbeats, AFencedNodeStaysOutAndListedWhileAForgottenOneMayReturn) {
  for (const bool fence : {false, true}) {
    forget(node_, fence);
    wait(8s);
    ASSERT_EQ(listed(node_).state(), wire::Roster::FORGOTTEN);
    const auto before = roster().number();
    send_for(3s);
    EXPECT_EQ(listed(node_).state(), fence ? wire::Roster::FORGOTTEN : wire::Roster::IN);
    EXPECT_EQ(roster().number() == before, fence);
  }
  ring.host(other_).crash();
  forget(other_);
  wait(5s);
  for (const auto& [days, nodes] : {std::pair(6, 5), {8, 4}}) {
    for (auto* host : ring.members()) host->set_wall_error(days * 24h);
    wait(2s);
    EXPECT_EQ(roster().nodes_size(), nodes);
  }
}

TEST_F(Heartbeats, SmallChangesOfWeightMoveNoBlocks) {
  const auto first = report_.weight();
  for (const auto& [percent, counts] : {std::pair(98U, false), {95U, true}, {105U, true}}) {
    report_.set_weight(first / 100 * percent);
    send_for(7s);
    EXPECT_EQ(listed(node_).weight(), counts ? report_.weight() : first);
  }
}

TEST(RingRecords, AnOutdatedWriterChangesNothing) {
  Cluster bed(1);
  std::vector<wire::Operation> writes(3);
  auto& table = *writes[0].mutable_put_placement();
  *table.mutable_placement() = bed.ring.table(0)->to_wire();
  table.set_replaces(table.placement().version());
  table.mutable_placement()->set_version(table.replaces() + 1);
  auto& roster = *writes[1].mutable_put_roster();
  *roster.mutable_roster() = bed.roster();
  roster.set_replaces(roster.roster().number());
  roster.mutable_roster()->set_number(roster.replaces() + 1);
  *writes[2].mutable_put_settings()->mutable_settings() = bed.world.run(read_settings(bed.client())).value();
  auto& arcs = *const_cast<Arcs*>(bed.ring.node(0)->arcs());
  for (const auto& write : writes)
    for (const auto code : {Errc::ok, Errc::stale})
      EXPECT_EQ(static_cast<Errc>(bed.world.run(propose(bed.ring.host(0).runtime(), arcs, 0, write)).value().error()),
                code)
          << write.kind_case();
}

}  // namespace
}  // namespace chordfs
