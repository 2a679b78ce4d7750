// Eviction, maintenance and leaves, as packaging/manual/operate.md promises them.
#include "daemon/node/cluster/lost_nodes.h"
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
    EXPECT_EQ(bed.status(bed.leader()).work().nodes_lost(), 0U);
    bed.world.network().heal();
  };
  const std::vector<std::tuple<std::string, bool, std::function<void()>>> rows{
      {"long silence", true, [&] { cut_off_for(13s); }},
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

TEST(Maintenance, IsNotBegunAgainByALateCopyOfAStoppingNodesRequest) {
  Cluster bed(3, {.arc_bits = 0, .configure = [](auto, NodeConfig& config) { config.maintenance_on_stop = 15min; }});
  const auto node = bed.order[2];
  auto& network = bed.world.network().options();
  network.echo_after = 20s;
  network.echo = 1;
  bed.drain(node);
  network.echo = 0;
  EXPECT_NE(bed.listed(node).maintenance_until(), 0);
  bed.ring.host(node).crash();
  bed.wait(1s);
  bed.ring.restart(node);
  bed.wait(30s);
  EXPECT_EQ(bed.listed(node).maintenance_until(), 0);
}

TEST(Leaving, TwoNodesThatAskTogetherDoNotCountOnEachOther) {
  Cluster bed(4);
  bed.world.network().options().latency = [](const SimHost&, const SimHost&) { return Duration(5ms); };
  bed.ring.disk(1).options().latency.sync = bed.ring.disk(2).options().latency.sync = 50ms;
  bed.console.transport().post(bed.at(1), {.header = leave_step(wire::LeaveRequest::BEGIN)});
  EXPECT_EQ(bed.call(2, leave_step(wire::LeaveRequest::BEGIN)).code(), Errc::not_permitted);
  EXPECT_FALSE(bed.status(2).leaving());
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

TEST(Leaving, ALateCopyOfTheRequestDoesNotUndoACancellation) {
  Cluster bed(4);
  auto begin = leave_step(wire::LeaveRequest::BEGIN);
  begin.mutable_leave()->set_epoch(bed.status(1).leave_epoch());
  ASSERT_TRUE(bed.call(1, leave_step(wire::LeaveRequest::CANCEL)));
  EXPECT_EQ(bed.call(1, begin).code(), Errc::stale);
  EXPECT_TRUE(leave_progress(bed, 1).stays());

  begin.mutable_leave()->set_epoch(bed.status(1).leave_epoch());
  EXPECT_TRUE(bed.call(1, begin));
  EXPECT_FALSE(leave_progress(bed, 1).stays());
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
  for (const char kind : {'a', 'b', 'l', 'p', 'v'}) EXPECT_TRUE(bed.records(node, kind).empty()) << kind;
}

TEST(Leaving, ADelayedHeartbeatDoesNotBringTheNodeBack) {
  Cluster bed(4);
  const auto node = bed.order[3];
  wire::Request delayed;
  *delayed.mutable_heartbeat()->mutable_self() = bed.listed(node);
  delayed.mutable_heartbeat()->set_known(bed.roster().number());
  bed.ring.leave(node, RingWorld::Force::no);
  bed.wait(30s);
  for (const bool has_new_leader : {false, true}) {
    if (has_new_leader) bed.reboot(bed.ring.serving_nodes());
    ASSERT_TRUE(bed.call(bed.leader(), delayed));
    bed.wait(2s);
    EXPECT_EQ(bed.listed(node).state(), wire::Roster::FORGOTTEN);
  }
}

TEST(Leaving, BeginsOnAFullDiskAndIsStoredLater) {
  Cluster bed(4);
  const auto node = bed.order[1];
  bed.refuse(&wire::Request::has_arc_page);
  bed.ring.disk(node).fill(Room::upkeep, 0);
  ASSERT_TRUE(bed.call(node, leave_step(wire::LeaveRequest::BEGIN)));
  bed.ring.disk(node).unfill();
  bed.wait(1s);
  bed.ring.disk(node).fail_next(DiskOperation::commit, Errc::disk_full);
  EXPECT_EQ(bed.call(node, leave_step(wire::LeaveRequest::CANCEL)).code(), Errc::disk_full);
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
                    config.arc_bits = config.positions = config.replicas = 1;
                    config.relaxed = true;
                    config.open_files_max = 77;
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
  const auto status = bed.status(2);
  EXPECT_EQ(status.open_files_max(), 77U);
  EXPECT_EQ(std::tuple(status.positions_size(), status.replicas(), status.relaxed()), std::tuple(2, 3U, false))
      << "these options count only for a new ring";
  EXPECT_EQ(bed.raft(bed.leader()).view().find(bed.raft(2).self().node)->at, bed.at(2));
}

TEST(Restart, KnowsAllNodesAndTheReplicationFactorWithoutArc0) {
  Cluster bed(5);
  bed.configure("replicas: 5");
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
    bed.reboot({1});
    EXPECT_EQ(bed.health().arcs[0].led, is_clean) << "only the process has ended";
    boot = "third";
    bed.reboot({1});
    EXPECT_FALSE(bed.health().arcs[0].led);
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
    // The others come first: a node compares itself with what they have measured and told so far.
    for (const auto time : {others, own}) {
      for (const auto one : bed.order) bed.ring.disk(one).options().latency.sync = one == node ? time : others;
      for (int i = 0; i < 40; ++i) ASSERT_EQ(bed.log_event(), Errc::ok);
    }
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
    EXPECT_EQ(bed.arcs(node).leads(0), nodes == 1);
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

TEST(FirstDisk, WhoseReadsHangWithdrawsItsNode) {
  Cluster bed(3, {.arc_bits = 0, .evict_after = 1h});
  const auto node = bed.order[2];
  auto& latency = bed.ring.disk(node).options().latency;
  const auto usual = std::exchange(latency.read, 200s);
  wire::Request status;
  status.mutable_status();
  const auto reply = bed.call(node, status);
  EXPECT_TRUE(reply && reply->header.status().disk_total() > 0) << "the status does not wait for the disk";
  bed.wait(50s);
  EXPECT_TRUE(bed.health().nodes.at(node).stalled_for);
  latency.read = usual;
  EXPECT_EQ(bed.ring.settle(600s), "");
  EXPECT_TRUE(bed.health().well());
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
    EXPECT_EQ(bed.ring.node(0)->roster().is_in_maintenance(away), lasts);
    bed.ring.host(0).set_wall_error(7 * 24h);
    bed.wait(11s);  // The clocks of the dead nodes count for so long.
  }
}

/// The test sends the heartbeats of a node that has stopped.
class Heartbeats : public testing::Test, public Cluster {
 protected:
  explicit Heartbeats(Duration evict_after = 1h) : Cluster(5, {.arc_bits = 0, .evict_after = evict_after}) {
    ring.host(node_).crash();
  }

  void send_for(Duration time, Duration period = 0s) {
    wire::Request request;
    *request.mutable_heartbeat()->mutable_self() = report_;
    request.mutable_heartbeat()->set_period(static_cast<std::uint32_t>(period / 1ms));
    for (const auto until = world.now() + time; world.now() < until; wait(1s)) {
      request.mutable_heartbeat()->set_known(roster().number());
      ASSERT_TRUE(call(leader(), request));
    }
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

TEST_F(Heartbeats, ADelayedOneOfAForgottenNodeDoesNotCancelItsAdoption) {
  wire::Request delayed;
  *delayed.mutable_heartbeat()->mutable_self() = listed(other_);
  delayed.mutable_heartbeat()->set_known(roster().number());
  ring.host(other_).crash();
  forget(other_);
  report_.set_replaces(peers[other_].node());
  send_for(8s);
  ASSERT_EQ(listed(other_).state(), wire::Roster::FORGOTTEN);
  ASSERT_TRUE(call(leader(), delayed));
  send_for(2s);
  EXPECT_EQ(listed(node_).replaces(), peers[other_].node());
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

TEST_F(Heartbeats, AClassMayHaveDataOnANodeThatHasCrashedOrWasReplaced) {
  configure("classes { name: 'default' } classes { name: 'other' replicas: 3 }");
  ASSERT_FALSE(HasFailure());
  send_for(5s);
  ASSERT_FALSE(roster().classes(1).has_data());
  wait(10s);
  EXPECT_TRUE(roster().classes(1).has_data());
  report_.mutable_peer()->set_node(Uuid(7, 7).bytes());
  send_for(5s);
  ASSERT_TRUE(listed(node_).is_replaced());
  EXPECT_TRUE(roster().classes(1).has_data());
}

class UnreachableNode : public Heartbeats {
 protected:
  UnreachableNode() : Heartbeats(20s) {}
};

TEST_F(UnreachableNode, IsEvictedInSpiteOfItsHeartbeatsUntilItAnswers) {
  send_for(15s);
  EXPECT_EQ(listed(node_).state(), wire::Roster::IN);
  send_for(45s);
  EXPECT_EQ(listed(node_).state(), wire::Roster::OUT);
  const auto evicted = roster().number();
  send_for(60s);
  EXPECT_EQ(roster().number(), evicted);
  const auto former = leader();
  ring.host(former).crash();
  wait(4s);
  ring.restart(former);
  send_for(10s);
  EXPECT_EQ(listed(node_).state(), wire::Roster::OUT) << "under a new leader";
  ring.restart(node_);
  wait(8s);
  EXPECT_EQ(listed(node_).state(), wire::Roster::IN);
}

TEST_F(Heartbeats, SmallChangesOfWeightMoveNoBlocks) {
  const auto first = report_.weight();
  for (const auto& [percent, counts] : {std::pair(98U, false), {95U, true}, {105U, true}}) {
    report_.set_weight(first / 100 * percent);
    send_for(7s);
    EXPECT_EQ(listed(node_).weight(), counts ? report_.weight() : first);
  }
}

TEST(IdleNode, FindsOutThatItsFirstDiskHasDied) {
  Cluster bed(3);
  bed.wait(60s);
  const auto node = bed.order[2];
  const auto run = bed.listed(node).run();
  bed.ring.disk(node).fail_next(DiskOperation::commit, Errc::io_error);
  bed.wait(40s);
  EXPECT_NE(bed.listed(node).run(), run);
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
  auto& arcs = bed.arcs(0);
  for (const auto& write : writes)
    for (const auto code : {Errc::ok, Errc::stale})
      EXPECT_EQ(static_cast<Errc>(bed.world.run(propose(bed.ring.host(0).runtime(), arcs, 0, write)).value().error()),
                code)
          << write.kind_case();
}

TEST_F(Heartbeats, ARepairedDiskAndACancelledLeaveArePublishedToo) {
  for (const bool is_on : {true, false}) {
    report_.set_has_failed_disk(is_on);
    report_.set_filesystem(is_on ? 7 : 8);
    report_.set_state(is_on ? wire::Roster::LEAVING : wire::Roster::IN);
    send_for(2s);
    const auto entry = listed(node_);
    EXPECT_EQ(std::tuple(entry.has_failed_disk(), entry.filesystem(), entry.state()),
              std::tuple(is_on, report_.filesystem(), report_.state()));
  }
}

TEST_F(Heartbeats, ALeavingNodeIsEvictedOnceItHasMissedThree) {
  ASSERT_EQ(maintain(*this, other_, 1h), Errc::ok);
  ring.host(other_).crash();
  report_.set_state(wire::Roster::LEAVING);
  send_for(2s, 6s);
  for (const auto state : {wire::Roster::LEAVING, wire::Roster::OUT}) {
    wait(13s);
    EXPECT_EQ(listed(node_).state(), state);
  }
}

TEST_F(Heartbeats, ANodeWhoseAddressWasTakenMayReturnElsewhere) {
  const auto own = report_;
  report_.mutable_peer()->set_node(Uuid(7, 7).bytes());
  send_for(1s);
  EXPECT_TRUE(listed(node_).is_replaced());
  report_ = own;
  report_.mutable_peer()->set_port(7);
  send_for(1s);
  EXPECT_FALSE(listed(node_).is_replaced());
}

TEST(Maintenance, OfTwoNodesEndsForOneWithItsEviction) {
  Cluster bed(5, {.arc_bits = 0, .evict_after = 20s});
  const auto first = bed.order[3], second = bed.order[4];
  auto request = with_fields("maintenance { seconds: 3600 }");
  for (const auto node : {first, second}) request.mutable_maintenance()->add_nodes(bed.peers[node].node());
  ASSERT_TRUE(bed.call(bed.leader(), request));
  bed.ring.host(first).crash();
  bed.wait(5s);
  bed.ring.host(second).crash();
  for (const auto state : {wire::Roster::IN, wire::Roster::OUT}) {
    bed.wait(14s);
    EXPECT_EQ(bed.listed(first).state(), wire::Roster::IN);
    EXPECT_EQ(bed.listed(second).state(), state);
    EXPECT_EQ(bed.listed(second).maintenance_until() != 0, state == wire::Roster::IN);
  }
}

TEST(Maintenance, KeepsAReplicaWhoseHostNoRunningNodeHasHeard) {
  Cluster bed(4,
              {.arc_bits = 0, .configure = [](auto node, NodeConfig& config) { config.host = std::to_string(node); }});
  const auto away = bed.order[1];
  ASSERT_EQ(maintain(bed, away, 1h), Errc::ok);
  bed.wait(2s);
  bed.power_off_all();
  bed.reboot({bed.order[0], bed.order[2], bed.order[3]});
  bed.wait(10s);
  EXPECT_TRUE(bed.is_voter(away));
}

TEST(Eviction, ALeaderThatReturnsCountsSilenceAnew) {
  Cluster bed(4, {.arc_bits = 0, .evict_after = 20s});
  const auto first = bed.leader(), silent = bed.order[3];
  ASSERT_EQ(maintain(bed, first, 30s), Errc::ok);
  bed.wait(28s);
  ASSERT_NE(bed.leader(), first);
  bed.ring.host(silent).crash();
  bed.wait(12s);
  ASSERT_EQ(bed.leader(), first);
  EXPECT_EQ(bed.listed(silent).state(), wire::Roster::IN);
}

TEST(Eviction, WithoutARosterANodeIsNamedUntilItOrItsAddressAnswers) {
  World world(1);
  SimDisk platter(world.runtime());
  const auto disk = platter.open(world.runtime());
  LostNodes lost(world.runtime(), *disk, {});
  const Uuid node(1, 1);
  const Endpoint at{"a", 1};
  ASSERT_TRUE(world.run(lost.forget(node)));
  lost.add(node, at, 0s);
  EXPECT_EQ(lost.list().nodes_size(), 0);
  lost.met(node, at);
  for (const auto& [who, where] : {std::pair(Uuid(2, 2), at), {node, {"b", 1}}}) {
    lost.add(node, at, 0s);
    EXPECT_EQ(lost.list().nodes_size(), 1);
    lost.met(who, where);
    EXPECT_EQ(lost.list().nodes_size(), 0);
  }
}

TEST(UsableSpace, FollowsDomainsSharedDisksTheTrashAndTheCode) {
  Cluster bed(1, {.arc_bits = 0, .evict_after = 1h});
  // Beside the leader's large disk, two nodes with these fields have 600 bytes each, and another has 900.
  const auto space_with = [&](const std::string& fields) {
    for (std::uint16_t i = 1; i <= 3; ++i) {
      wire::Request request;
      auto& beat = *request.mutable_heartbeat();
      beat = with_fields<wire::Heartbeat>(i == 3 ? "space { total: 900 free: 90 }"
                                                 : "space { total: 600 free: 60 } " + fields);
      *beat.mutable_self()->mutable_peer() = to_peer(Uuid(7, i), {"10.0.0.99", i});
      EXPECT_TRUE(bed.call(0, request));
    }
    bed.wait(1s);
    const auto reply = bed.call(0, with_fields("space {}"));
    return reply ? fmt::format("{} of {}", reply->header.ring_space().free(), reply->header.ring_space().total()) : "";
  };
  EXPECT_EQ(space_with("space { total: 0 }"), "") << "older nodes do not report it";
  EXPECT_EQ(space_with(""), "105 of 1050");
  EXPECT_EQ(space_with("self { zone: 'z' }"), "90 of 900");
  EXPECT_EQ(space_with("self { host: 'h' }"), "90 of 900");
  for (const int pool : {0, 7})
    EXPECT_EQ(space_with("self { host: 'h' } space { disks { state: 'drained' total: 600 free: 60 } "
                         "disks { state: 'active' total: 600 free: 60 pool: " +
                         std::to_string(pool) + "} }"),
              pool == 0 ? "90 of 900" : "60 of 600");
  EXPECT_EQ(space_with("space { trash_bytes: 5 }"), "115 of 1050");
  EXPECT_EQ(space_with("space { trash_bytes: 5000 }"), "1050 of 1050");
  bed.configure(fmt::format("layout: {}", Layout{2, 1}.number()));
  EXPECT_EQ(space_with(""), "210 of 2100");
}

TEST(Learner, WithoutALeaderReportsOnlyNodesThatMissItsPings) {
  Cluster bed(2);
  const auto leader = bed.order[0], learner = bed.order[1];
  bed.refuse(&wire::Request::has_arc_page);
  bed.ring.add_node({0});
  bed.wait(10s);
  ASSERT_EQ(bed.raft(learner).view().learners.size(), 2U);
  bed.ring.host(leader).power_off();
  bed.wait(30s);
  EXPECT_EQ(bed.log_lines(learner, bed.at(leader).text() + " has not answered"), 1);
  EXPECT_EQ(bed.log_lines(learner, bed.at(2).text() + " has not answered"), 0);
}

TEST(FirstDisk, ThatIsFullOnMostVotersStopsGrowthAndIsLoggedOnceEachTime) {
  Cluster bed(3, {.arc_bits = 0, .evict_after = 1h});
  const auto propose_for = [&](Room purpose) {
    return bed.world.run(bed.arcs(bed.order[0]).propose(0, "", EntryKind::nothing, {}, 1s, purpose)).code();
  };
  for (const int round : {1, 2}) {
    for (const auto node : {bed.order[1], bed.order[2]}) {
      EXPECT_EQ(propose_for(Room::growth), Errc::ok);
      bed.ring.disk(node).fill(Room::upkeep, 100'000);
      bed.wait(3s);
    }
    EXPECT_EQ(propose_for(Room::growth), Errc::disk_full);
    EXPECT_EQ(propose_for(Room::upkeep), Errc::ok);
    EXPECT_FALSE(bed.arcs(bed.order[0]).has_room(0));
    EXPECT_EQ(bed.log_lines(bed.order[0], "has a full disk"), 2 * round);
    for (const auto node : bed.order) bed.ring.disk(node).unfill();
    bed.wait(65s);
    for (const auto* words : {"node's disk is full", "node's disk has free space"})
      EXPECT_EQ(bed.log_lines(bed.order[1], words), round);
  }
}

TEST(FirstDisk, ThatFailsAWriteRestartsItsNode) {
  for (const auto operation : {DiskOperation::commit, DiskOperation::update}) {
    Cluster bed(3, {.arc_bits = 0, .evict_after = 1h});
    bed.ring.disk(bed.order[1]).fail_next(operation, Errc::io_error);
    EXPECT_EQ(bed.log_event(), Errc::ok);
    bed.wait(500ms);
    EXPECT_THAT(bed.ring.violations(), testing::ElementsAre(testing::HasSubstr("stopped by itself")));
    EXPECT_EQ(bed.ring.settle(30s), "");
  }
}

TEST(RingRecords, AnEntryThatIsTooLargeOrOfAnEarlierTermIsRefused) {
  Cluster bed(1);
  const auto propose_in = [&](std::uint64_t term, std::size_t bytes) {
    return bed.world.run(bed.arcs(0).propose(0, std::string(bytes, 'x'), EntryKind::nothing, term)).code();
  };
  EXPECT_EQ(propose_in(bed.raft(0).term(), kFrameHeaderBytesMax), Errc::too_big);
  EXPECT_EQ(propose_in(bed.raft(0).term() - 1, 0), Errc::not_owner);
  EXPECT_EQ(propose_in(bed.raft(0).term(), 0), Errc::ok);
}

}  // namespace
}  // namespace chordfs
