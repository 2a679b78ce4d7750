// A link or a node is sick, and stays so.
#include "daemon/node/blocks/block_service.h"
#include "proto/base/at_once.h"
#include "proto/rpc/health/relay.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

/// The sick node is the first leader of the ring's only arc.
class SickNode : public testing::Test, protected Cluster {
 protected:
  static constexpr std::size_t kBlock = 256U << 10, kMegabit = 125'000;

  explicit SickNode(Index nodes = 3, RingWorldOptions options = {.arc_bits = 0, .zones = 3})
      : Cluster(nodes, std::move(options)) {
    user.set_timeout(60s);
    EXPECT_TRUE(world.run(user.open_session("user")));
    put(1);
  }
  void TearDown() override { EXPECT_EQ(ring.violations(), std::vector<std::string>()); }

  Duration timed(std::size_t count, const std::function<awaitable<Result<void>>(std::size_t)>& one) {
    const auto began = world.now();
    const auto done = world.run(at_once(user.runtime(), count, 8, one), 1h);
    EXPECT_TRUE(done) << done.error().text();
    return world.now() - began;
  }
  Duration put(std::size_t count) {
    return timed(
        count, [this](std::size_t) { return user.put_block(blocks.emplace_back(user.new_block(kRootIno)), contents); });
  }
  Result<Reply> put_through_leader() {
    Request request{.header = {}, .payload = contents};
    request.header.mutable_put_block()->set_block(user.new_block(kRootIno));
    request.header.mutable_put_block()->set_crc(crc32c(contents.view()));
    return world.run(user.call_arc(0, std::move(request)), 1h);
  }
  Duration read_all() {
    return timed(blocks.size(), [this](std::size_t i) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await user.get_block(blocks[i], 0, kBlock, {.length = kBlock}));
      co_return Result<void>();
    });
  }
  void use_for(Duration time) {
    for (const auto until = world.now() + time; world.now() < until; wait(500ms)) put(2);
  }
  Errc change(std::size_t padding = 0) {
    auto operation = with_fields<wire::Operation>("keys { event: 'anything' }");
    wire::Operation::GetReflection()
        ->MutableUnknownFields(&operation)
        ->AddLengthDelimited(999, std::string(padding, 'x'));
    return world.run(user.operate(0, operation)).code();
  }
  void expect_quick_replacement_of_leader_without_large_packets() {
    wait(10s);
    network.drop_large(ring.host(sick), true);
    const auto began = world.now();
    ASSERT_EQ(change(8192), Errc::ok);
    EXPECT_LT(world.now() - began, kFlushStallMax - 1s);
  }
  void limit(const SimHost& host, std::uint64_t rate) {
    network.limit_uplink(host, rate);
    network.limit_downlink(host, rate);
  }
  std::uint64_t sent_by(Index node) { return ring.host(node).traffic().bytes_sent; }
  std::vector<wire::LinkFault::Kind> faults_at(Index node) {
    std::vector<wire::LinkFault::Kind> kinds;
    const auto said = status(node);
    for (const auto& fault : said.work().link_faults()) kinds.push_back(fault.kind());
    return kinds;
  }
  void expect_no_alarm() {
    for (const auto node : order) {
      EXPECT_TRUE(faults_at(node).empty());
      const auto work = status(node).work();
      EXPECT_FALSE(work.has_slowness()) << work.slowness().ShortDebugString();
    }
  }

  SimNetwork& network = world.network();
  RingClient& user = client();
  const Index sick = order[0];
  const Bytes contents = Bytes::take(std::string(kBlock, 'x'));
  std::vector<std::string> blocks;
};

TEST_F(SickNode, AClientReachesItsLeaderThroughWhicheverNodeIsLeft) {
  network.cut_both(console, ring.host(sick));
  ASSERT_EQ(change(), Errc::ok);
  const auto relay = user.health().relay_for(at(sick));
  ASSERT_TRUE(relay);
  ring.host(relay == at(order[1]) ? order[1] : order[2]).power_off();
  EXPECT_EQ(change(), Errc::ok);
  EXPECT_EQ(leader(), sick);
  network.heal();
  wait(5s);
  EXPECT_FALSE(user.health().relay_for(at(sick)));
}

TEST_F(SickNode, ACommandListsANodeThatItReachesOnlyThroughARelay) {
  for (const auto node : order) {
    network.cut_both(console, ring.host(node));
    EXPECT_EQ(world.run(client().walk(false)).value().size(), 3U) << node;
    network.heal();
  }
}

TEST_F(SickNode, ALostRequestToAHolderDoesNotWaitForItsTimeoutWhilePingsAreAnswered) {
  network.cut_both(console, ring.host(sick));
  world.after(100ms, [this] { network.heal(); });
  Request request;
  request.header.mutable_put_block()->set_direct(true);
  const auto began = world.now();
  EXPECT_EQ(world.run(user.call(at(sick), request, 5s)).code(), Errc::timed_out);
  EXPECT_LT(world.now() - began, 2500ms);
}

TEST_F(SickNode, ALinkThatIsCutInOneDirectionCostsNoReplica) {
  for (const auto& [from, to] : {std::pair(sick, order[1]), std::pair(order[1], sick)}) {
    network.cut(ring.host(from), ring.host(to));
    use_for(12s);
    ASSERT_EQ(change(), Errc::ok);
    wait(1s);
    EXPECT_EQ(raft(order[1]).commit(), raft(sick).commit());
    EXPECT_TRUE(world.run(look_at_health(user))->well());
    EXPECT_EQ(faults_at(sick), std::vector{wire::LinkFault::BROKEN});
    network.heal();
    wait(5s);
    expect_no_alarm();
  }
}

TEST_F(SickNode, ARelayThatHoldsABlockReceivesItOnce) {
  network.cut_both(ring.host(sick), ring.host(order[1]));
  use_for(12s);
  const auto sent = [&] {
    const auto& counters = network.counters();
    const auto link_tests =
        counters.request_kinds[wire::Request::kPing].bytes + counters.reply_kinds[wire::Request::kPing].bytes;
    return sent_by(sick) + sent_by(order[1]) + sent_by(order[2]) - link_tests;
  };
  const auto before = sent();
  put(30);
  wait(1s);
  EXPECT_EQ((sent() - before) / kBlock, 2U * 30);
  EXPECT_TRUE(health().well());
}

TEST_F(SickNode, AHolderWithAFullUplinkSendsMostBlocksOnce) {
  user.health().set_own_zone("zone1");
  for (const auto* host : ring.members()) network.limit_uplink(*host, kMegabit);
  put(8);
  const auto before = sent_by(1);
  put(24);
  EXPECT_LT((sent_by(1) - before) / kBlock, 24U * 3 / 2);
}

TEST_F(SickNode, AChainDoesNotWaitForASourceWhoseDiskHangs) {
  user.health().set_own_zone("zone1");
  for (const Index hung : {0U, 2U}) {
    for (const auto* host : ring.members()) network.limit_uplink(*host, kMegabit);
    put(8);
    for (const auto* host : ring.members()) network.limit_uplink(*host, 0);
    const auto usual = std::exchange(ring.disk(hung).options().latency.put_file, 20s);
    EXPECT_LT(put(8), 3s);
    ring.disk(hung).options().latency.put_file = usual;
    wait(60s);
  }
}

TEST_F(SickNode, ANodeThatShedsStatusRequestsIsAskedAgain) {
  int shed = 0;
  network.options().serves_refused = true;
  network.options().latency = [&](const SimHost& from, const SimHost&) { return &from == &console ? 1100ms : 0ms; };
  network.options().refuse = [&](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.has_status() && ++shed < 8) return Error{Errc::busy, "too many status requests"};
    return {};
  };
  EXPECT_EQ(world.run(user.walk_with_placement()).value_or(std::vector<wire::Status>()).size(), 3U);
  shed = -1000;
  EXPECT_THAT(world.run(user.walk_with_placement()).error().context, testing::HasSubstr("too busy to report"));
  network.options().refuse = nullptr;
  network.options().latency = nullptr;
}

TEST_F(SickNode, ARelayLendsNoRightsAndReachesOnlyNodes) {
  const auto relayed = [&](const Endpoint& to, const wire::Request& request) {
    return wrap_for_relay(to, {request, {}}, 1s).header;
  };
  const auto ping = with_fields("ping {}");
  const Sender reader{.role = Role::ro};
  EXPECT_TRUE(call(order[1], relayed(at(sick), ping), reader)->header.is_relayed());
  EXPECT_EQ(call(order[1], relayed(at(sick), with_fields("leave {}")), reader).code(), Errc::not_permitted);
  EXPECT_EQ(call(order[1], relayed(console.endpoint(), ping), reader).code(), Errc::not_found);
  EXPECT_EQ(call(order[1], relayed(at(sick), relayed(at(order[2]), ping)), reader).code(), Errc::bad_message);
  auto passed_on = relayed(at(sick), with_fields("leave {}"));
  set_origin(*passed_on.mutable_relay(), reader);
  EXPECT_EQ(call(sick, passed_on).code(), Errc::not_permitted);
  set_origin(*passed_on.mutable_relay(), {.role = Role::node});
  EXPECT_EQ(call(sick, passed_on, {.role = Role::admin}).code(), Errc::not_permitted);
}

TEST_F(SickNode, ALeaderWithoutLargePacketsLosesItsArcUntilTheyPass) {
  network.drop_large(ring.host(sick), true);
  ASSERT_EQ(change(8192), Errc::ok);
  use_for(15s);
  EXPECT_NE(leader(), sick);
  EXPECT_LT(put(16), 300ms);
  EXPECT_EQ(faults_at(leader()), std::vector{wire::LinkFault::DROPS_LARGE});
  network.drop_large(ring.host(sick), false);
  EXPECT_EQ(ring.settle(60s), "");
  EXPECT_TRUE(world.run_until([&] { return ring.leader_of(0) == &ring.host(sick); }, 5s));
}

TEST_F(SickNode, ALeaderWithoutLargePacketsIsReplacedBeforeARecallGivesUp) {
  expect_quick_replacement_of_leader_without_large_packets();
}

class SickNodeWithoutRoster : public SickNode {
 protected:
  SickNodeWithoutRoster() : SickNode(3, {.arc_bits = 0, .level = 6}) {}
};

TEST_F(SickNodeWithoutRoster, ALeaderWithoutLargePacketsIsReplacedBeforeARecallGivesUp) {
  expect_quick_replacement_of_leader_without_large_packets();
}

TEST_F(SickNode, ALeaderWithASlowLinkIsSparedUntilItIsWell) {
  limit(ring.host(sick), 10 * kMegabit);
  use_for(10s);
  EXPECT_NE(leader(), sick);
  EXPECT_GT(status(sick).work().slowness().link_bytes_per_second(), 0U);
  EXPECT_LT(put(100), 1s);
  EXPECT_LT(read_all(), 1s);
  limit(ring.host(sick), 0);
  wait(30s);
  EXPECT_EQ(ring.settle(60s), "");
  EXPECT_EQ(leader(), sick);
  expect_no_alarm();
}

TEST_F(SickNode, PutsLeaveASlowHolderBeforeItKnowsOfItsFault) {
  put(30);
  network.limit_downlink(ring.host(sick), kMegabit);
  EXPECT_LT(put(40), 1s) << "the slow link needs 2 s for one block";
}

TEST_F(SickNode, AStreamIsSpreadEvenlyOverItsHolders) {
  int puts = 0;
  network.options().refuse = [&](const SimHost& from, const Request& request) {
    if (&from == &ring.host(sick) && request.header.has_put_block()) ++puts;
    return Result<void>();
  };
  for (int round = 0; round < 5; ++round) {
    put(6);
    wait(100ms);
    EXPECT_EQ(std::exchange(puts, 0), 4) << "it passes two blocks on to two holders";
  }
  network.options().refuse = nullptr;
}

TEST_F(SickNode, ALeaderWithASlowDiskHandsOverUnlessAllDisksAreSlow) {
  const auto set_sync = [&](Index node, Duration time) {
    auto& latency = ring.disk(node).options().latency;
    latency.put_file = 2 * (latency.sync = time);
  };
  for (const auto node : order) set_sync(node, node == sick ? 200ms : 100ms);
  ASSERT_EQ(change(), Errc::ok);
  use_for(20s);
  expect_no_alarm();
  for (const auto node : {order[1], order[2]}) set_sync(node, 1ms);
  ASSERT_EQ(change(), Errc::ok);
  use_for(5s);
  EXPECT_NE(leader(), sick);
  EXPECT_THAT(health().partial_failures,
              testing::ElementsAre(testing::Field(&PartialFailure::kind, PartialFailure::Kind::slow_disk)));
  set_sync(sick, 1ms);
  use_for(40s);
  EXPECT_EQ(leader(), sick);
}

TEST_F(SickNode, LeasesAreStillRenewedWithANodeWithoutLargePackets) {
  network.drop_large(ring.host(sick), true);
  use_for(15s);
  ASSERT_TRUE(user.health().drops_large(at(sick)));
  EXPECT_TRUE(world.run(user.call(at(sick), {.header = with_fields("renew_leases { session: 1 }")}, 1s)));
  EXPECT_FALSE(world.run(user.call(at(sick), {.header = with_fields("arc_view {}")}, 1s)));
}

TEST_F(SickNode, TheRingsUpkeepBacksOffWhileLinksAreFull) {
  const auto asked = [&] { return network.counters().request_kinds[wire::Request::kNeighbours].messages; };
  for (const auto* host : ring.members()) limit(*host, kMegabit);
  const auto before = asked();
  const auto took = put(48);
  const auto while_full = asked() - before;
  wait(took);
  EXPECT_LT(3 * while_full, asked() - before - while_full);
}

TEST_F(SickNode, SpeedTestsAreRareWhileAllLinksAreThin) {
  const auto tested = [&] { return network.counters().request_kinds[wire::Request::kPing].bytes; };
  for (const auto* host : ring.members()) limit(*host, 20 * kMegabit);
  use_for(30s);
  const auto before = tested();
  use_for(2min);
  EXPECT_LT(tested() - before, 4U << 20);
}

TEST_F(SickNode, LinksThatAllTurnThinAtOnceRaiseNoAlarm) {
  for (auto after = 0ms; after < 2s; after += 250ms) {
    use_for(70s + after);
    for (const auto* host : ring.members()) limit(*host, 10 * kMegabit);
    for (int i = 0; i < 10; ++i) {
      use_for(1s);
      expect_no_alarm();
    }
    for (const auto* host : ring.members()) limit(*host, 0);
  }
}

TEST_F(SickNode, AStarvedLeaderHandsOverUnlessAllAreStarved) {
  const auto starve = [&](const std::vector<SimHost*>& hosts) {
    for (int turn = 0; turn < 100; ++turn) {
      std::ranges::for_each(hosts, &SimHost::pause);
      wait(95ms);
      std::ranges::for_each(hosts, &SimHost::resume);
      wait(5ms);
    }
  };
  starve(ring.members());
  expect_no_alarm();
  starve({&ring.host(sick)});
  EXPECT_GT(status(sick).work().slowness().lag_microseconds(), 0U);
  EXPECT_NE(leader(), sick);
}

TEST_F(SickNode, WaitsForACpuDoNotCountAsSlowSyncs) {
  auto& follower = ring.host(order[2]);
  // It runs for less time than one sync takes.
  for (int turn = 0; turn < 300; ++turn) {
    follower.pause();
    ASSERT_EQ(change(), Errc::ok);
    wait(60ms);
    follower.resume();
    wait(500us);
  }
  EXPECT_EQ(log_lines(leader(), "has a slow disk"), 0);
}

TEST_F(SickNode, WaitsForACpuDoNotHideASlowDisk) {
  // A simulated sync takes from half of this on.
  ring.disk(sick).options().latency.sync = 300ms;
  ASSERT_EQ(change(), Errc::ok);
  use_for(10s);
  for (int turn = 0; turn < 200; ++turn) {
    ring.host(sick).pause();
    wait(200ms);
    ring.host(sick).resume();
    wait(5ms);
  }
  EXPECT_GE(status(sick).blocks().disks(0).recent_sync_microseconds(), 150'000U);
}

TEST_F(SickNode, ReadsLeaveASlowHolderAtOnceAndReturnToIt) {
  put(120);
  read_all();
  const auto gets = [&] { return network.counters().request_kinds[wire::Request::kGetBlock].messages; };
  const auto before = gets();
  network.options().latency = [&](const SimHost& from, const SimHost& to) {
    return &from == &ring.host(sick) && &to == &console ? 250ms : 0ms;
  };
  EXPECT_LT(read_all(), 250ms);
  EXPECT_LT(gets() - before, blocks.size() + 16);
  network.options().latency = nullptr;
  wait(10s);
  const auto sent = sent_by(sick);
  read_all();
  EXPECT_GT(sent_by(sick) - sent, 15 * kBlock);
}

TEST_F(SickNode, ReadsStayInTheClientsZone) {
  user.health().set_own_zone("zone1");
  put(30);
  const auto sent = sent_by(1);
  read_all();
  EXPECT_GE(sent_by(1) - sent, blocks.size() * kBlock);
}

TEST_F(SickNode, FullLinksCarryEachBlockOnceAndRaiseNoAlarm) {
  constexpr std::size_t kCount = 48;
  for (const auto& hosts : {std::vector{&console}, ring.members()}) {
    for (const auto* host : hosts) limit(*host, kMegabit);
    const auto puts = [&] {
      auto& kinds = network.counters().request_kinds;
      return (kinds[wire::Request::kPutBlock].bytes + kinds[wire::Request::kRelay].bytes) / kBlock;
    };
    const auto before = puts();
    EXPECT_LT(put(kCount), 1250ms * kCount * kBlock / kMegabit);
    wait(30s);
    EXPECT_EQ(puts() - before, 3 * kCount);
    for (const auto* host : hosts) EXPECT_LT(network.bytes_passed(*host), kCount * kBlock / 10 * 11);
    expect_no_alarm();
    for (const auto* host : hosts) limit(*host, 0);
  }
}

TEST_F(SickNode, ASurveyFetchesNoBlockThatIsStillOnItsWay) {
  for (const auto* host : ring.members()) limit(*host, kMegabit);
  const auto survey = with_fields<wire::PlacementNews>("compare: 0");
  const auto service = [&](Index node) { return const_cast<BlockService*>(ring.node(node)->block_service()); };
  timed(32, [&](std::size_t) {
    for (const auto node : order) service(node)->receive(survey);
    return user.put_block(user.new_block(kRootIno), contents);
  });
  wait(30s);
  for (const auto node : order) EXPECT_EQ(status(node).blocks().bytes_fetched(), 0U);
}

TEST_F(SickNode, NoBlockIsSentToANodeThatWouldRefuseItAsAFollower) {
  put(1);
  // The leader times out, so the client asks the other nodes first.
  network.cut(console, ring.host(sick));
  world.after(1100ms, [this] { network.heal(); });
  std::size_t sent = 0;
  network.options().refuse = [&](const SimHost& from, const Request& request) {
    if (&from == &console && request.header.has_put_block()) ++sent;
    return Result<void>();
  };
  network.options().relays = false;
  EXPECT_TRUE(put_through_leader());
  EXPECT_EQ(sent, 1U);
  network.options() = {};
}

TEST_F(SickNode, NoBlockIsSentToAFormerLeader) {
  EXPECT_EQ(change(), Errc::ok);
  network.cut(console, ring.host(sick));
  const_cast<Arcs*>(ring.node(sick)->arcs())->set_slow(true);
  for (int i = 0; i < 200 && ring.node(sick)->arcs()->leads(0); ++i) wait(10ms);
  ASSERT_FALSE(ring.node(sick)->arcs()->leads(0));
  network.heal();
  network.limit_uplink(console, kBlock / 10);
  const auto began = world.now();
  EXPECT_TRUE(put_through_leader());
  EXPECT_LT(world.now() - began, 15s);
}

TEST_F(SickNode, TheTimeOfASlowUploadDoesNotCountAsAnOutage) {
  network.limit_uplink(console, kBlock / 70);
  world.after(55s, [this] {
    for (const auto* host : ring.members()) network.cut(console, *host);
  });
  world.after(90s, [this] { network.heal(); });
  const auto stored = put_through_leader();
  EXPECT_TRUE(stored) << stored.error().text();
}

TEST_F(SickNode, AnOutageEndsBeforeTheUploadThatHasWaitedForIt) {
  // The session's renewals would end the outage too.
  world.run(user.close_session());
  network.limit_uplink(console, kBlock / 30);
  for (const auto* host : ring.members()) network.cut(console, *host);
  bool had_outage = false, has_outage = true;
  world.after(20s, [&] {
    had_outage = user.has_outage();
    network.heal();
  });
  world.after(30s, [&] { has_outage = user.has_outage(); });
  EXPECT_TRUE(put_through_leader());
  EXPECT_TRUE(had_outage);
  EXPECT_FALSE(has_outage);
}

TEST_F(SickNode, ALargeRequestCrossesAThinLinkOnce) {
  limit(console, kMegabit / 4);
  EXPECT_EQ(change(400'000), Errc::ok);
  EXPECT_LT(network.bytes_passed(console), 440'000U);
}

TEST_F(SickNode, ANodeThatIsCutOffSendsTheReaderOfABlockThatItLacksToTheLeader) {
  for (const auto other : {order[1], order[2]}) network.cut_both(ring.host(sick), ring.host(other));
  wait(10s);
  Request request;
  request.header.mutable_get_block()->set_block(user.new_block(kRootIno));
  request.header.mutable_get_block()->set_length(1);
  EXPECT_EQ(answered(world.run(user.call(at(sick), request, 10s))).code(), Errc::not_owner);
}

TEST(CutOffNode, DoesNotHoldUpAReadInARingWithoutPlacementTables) {
  // There a read goes to the leader that the client remembers.
  Cluster bed(3, {.arc_bits = 0, .level = 6, .evict_after = 10min});
  auto& reader = bed.client();
  ASSERT_TRUE(bed.world.run(reader.level_of(0)));
  for (const auto other : {bed.order[1], bed.order[2]})
    bed.world.network().cut_both(bed.ring.host(bed.order[0]), bed.ring.host(other));
  bed.wait(5s);

  RingClient writer(bed.console.runtime(), bed.console.transport(), {bed.at(bed.order[1])});
  EXPECT_TRUE(bed.world.run(writer.connect()));
  EXPECT_TRUE(bed.world.run(writer.open_session("writer")));
  const auto block = writer.new_block(kRootIno);
  EXPECT_TRUE(bed.world.run(writer.put_block(block, Bytes::copy("contents"))));
  bed.world.run(writer.stop());
  EXPECT_EQ(bed.world.run(reader.get_block(block, 0, 8)).code(), Errc::ok);
}

class SickNodeOfFour : public SickNode {
 protected:
  SickNodeOfFour() : SickNode(4) {}
};

TEST_F(SickNodeOfFour, ANodeWithoutLargePacketsIsReplacedLikeADeadOne) {
  network.drop_large(ring.host(sick), true);
  use_for(90s);
  EXPECT_EQ(listed(sick).state(), wire::Roster::OUT);
  EXPECT_FALSE(is_voter(sick));
}

TEST_F(SickNodeOfFour, ANodeThatOnlyCallsOutLosesItsArcs) {
  ring.host(sick).transport().serve(nullptr);
  use_for(90s);
  EXPECT_FALSE(is_voter(sick));
}

}  // namespace
}  // namespace chordfs
