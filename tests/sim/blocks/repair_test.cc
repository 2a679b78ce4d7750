// What the manual promises of repair, rebalancing, conversion and adoption in a ring.
#include "daemon/node/cluster/store_watch.h"
#include "proto/overview/health.h"
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"

namespace chordfs {
namespace {

RingWorldOptions with_further_disk() {
  auto options = BlockBed::defaults();
  options.further_disks = 1;
  return options;
}

TEST(Repair, WaitsForAFailedDiskUnlessItIsForgottenOrABlockIsAtRisk) {
  enum Event { timeout, forget, second_failure };
  for (const auto event : {timeout, forget, second_failure}) {
    SCOPED_TRACE(event);
    BlockBed bed({}, with_further_disk());
    bed.ring.disk(0).options().capacity_bytes /= 100;
    bed.wait(10s);
    bed.write_file();
    const auto weight = [&] {
      return find_in_roster(bed.ring.node(1)->roster().known(), bed.ring.node(0)->self().node())->weight();
    };
    const auto before = weight();
    bed.ring.disk(0).set_state(further_disk(0), VolumeState::unmounted);
    if (event == forget) bed.reboot(0);
    bed.wait(event == timeout ? 55s : 15s);
    EXPECT_EQ(bed.status(0).missing(), 1U);
    EXPECT_EQ(bed.status(0).repair_bytes(), BlockBed::kLength);
    EXPECT_TRUE(bed.status(0).stalled().contains("failed disk"));
    EXPECT_GT(weight(), before / 2);
    if (event == forget) EXPECT_EQ(bed.disk_command(0, wire::DiskRequest::FORGET, further_disk(0)), Errc::ok);
    if (event == second_failure) bed.ring.host(2).crash();
    bed.wait(20s);
    EXPECT_EQ(bed.status(0).blocks(), 1U);
    EXPECT_EQ(weight() < before / 2, event != second_failure);
  }
}

TEST(Repair, LeavesFivePercentToWritersWhileADiskIsMissingAndHalfOfThatForALastReplica) {
  struct Row {
    unsigned spare_percent;
    bool lacks_disk, is_last, is_repaired;
  };
  for (const auto& row : std::vector<Row>{{2, false, false, true},
                                          {6, true, false, true},
                                          {4, true, false, false},
                                          {3, true, true, true},
                                          {2, true, true, false}}) {
    SCOPED_TRACE(testing::Message() << row.spare_percent << row.lacks_disk << row.is_last);
    auto options = with_further_disk();
    options.configure = [&](std::size_t node, NodeConfig& config) {
      if (node == 0) config.capacity = kBlockBytesMax * 100 / (100 - row.spare_percent);
    };
    BlockBed bed({}, options);
    if (row.lacks_disk) bed.ring.disk(1).set_state(further_disk(0), VolumeState::unmounted);
    bed.wait(10s);
    ASSERT_EQ(bed.upload(), Errc::ok);
    if (row.is_last) bed.ring.host(2).crash();
    bed.damage(0);
    EXPECT_EQ(bed.get_from(0), Errc::ok);
    bed.wait(10s);
    EXPECT_EQ(bed.status(0).missing() == 0, row.is_repaired);
  }
}

TEST(Repair, ALeaveMayUseTheSpaceThatIsLeftToWriters) {
  auto options = with_further_disk();
  options.configure = [](std::size_t node, NodeConfig& config) {
    if (node == 3) config.capacity = kBlockBytesMax;
  };
  BlockBed bed({}, options);
  bed.ring.disk(1).set_state(further_disk(0), VolumeState::unmounted);
  bed.add_node();
  bed.write_file();
  ASSERT_TRUE(bed.ring.node(3)->roster().lacks_capacity());
  bed.ring.leave(2);
  bed.wait(20s);
  EXPECT_TRUE(bed.ring.gone(2));
}

TEST(Repair, ALeaveWaitsForAFailedDiskWithOnlyReplicasUnlessItIsForced) {
  for (const auto force : {RingWorld::Force::no, RingWorld::Force::yes}) {
    auto options = with_further_disk();
    options.replicas = 1;
    BlockBed bed({}, options);
    for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).options().capacity_bytes /= 100;
    bed.wait(10s);
    bed.write(bed.far, std::string(bed.contents.bytes.view()));
    ASSERT_EQ(bed.sync(bed.far), Errc::ok);
    RingWorld::Index holder = 0;
    while (stored_blocks(bed.ring.disk(holder)).empty()) ++holder;
    bed.block = stored_blocks(bed.ring.disk(holder)).front().id;
    bed.ring.disk(holder).set_state(further_disk(0), VolumeState::unmounted);
    bed.wait(10s);
    bed.ring.leave(holder, force);
    bed.wait(60s);
    ASSERT_EQ(bed.ring.gone(holder), force == RingWorld::Force::yes);
    if (force == RingWorld::Force::yes) continue;
    EXPECT_THAT(bed.service(holder).leave_obstacle(), testing::HasSubstr(further_disk(0)));
    bed.ring.disk(holder).set_state(further_disk(0), VolumeState::mounted);
    bed.wait(60s);
    EXPECT_TRUE(bed.ring.gone(holder));
    EXPECT_EQ(bed.get_from((holder + 1) % 3), Errc::ok);
  }
}

TEST(Repair, ALeaveKeepsAReplicaThatNoNodeCanTakeUnlessItIsForced) {
  for (const bool is_forgotten : {false, true}) {
    SCOPED_TRACE(is_forgotten);
    auto options = BlockBed::defaults();
    options.evict_after = 5s;
    BlockBed bed({}, options);
    bed.write_file();
    bed.set_paused(true);
    bed.add_node();
    const auto newcomer = bed.ring.node(3)->self().node();
    bed.ring.disk(3).options().latency.put_file = 60s;
    bed.ring.leave(2, RingWorld::Force::no);
    bed.wait(1s);
    bed.ring.host(3).power_off();
    bed.wait(is_forgotten ? 1s : 30s);
    wire::Request forget;
    forget.mutable_forget_node()->set_node(newcomer);
    for (RingWorld::Index node = 0; node < 3 && is_forgotten; ++node) EXPECT_TRUE(bed.ask(node, forget));
    bed.wait(30s);
    ASSERT_EQ(bed.shards(), "rrr");
    EXPECT_THAT(bed.service(2).leave_obstacle(), testing::HasSubstr("too few nodes remain"));
    wire::Request request;
    request.mutable_leave()->set_step(wire::LeaveRequest::BEGIN);
    request.mutable_leave()->set_force(true);
    ASSERT_TRUE(bed.ask(2, request));
    bed.wait(10s);
    EXPECT_EQ(bed.shards(), "rr");
  }
}

TEST(Repair, ComesBeforeTheReleaseOfAllOtherReplicas) {
  for (RingWorld::Index rotten = 0; rotten < 3; ++rotten) {
    SCOPED_TRACE(rotten);
    BlockBed bed;
    bed.write_file();
    bed.damage(rotten);
    bed.ring.expect_replicas(1);
    bed.configure([](wire::RingSettings& settings) { settings.set_replicas(1); });
    bed.wait(60s);
    EXPECT_EQ(bed.shards(), "r");
    EXPECT_EQ(bed.get_from(0), Errc::ok);
  }
}

TEST(Repair, OneReplicaWaitsUntilASilentHolderIsBackOrOut) {
  for (const bool returns : {false, true}) {
    SCOPED_TRACE(returns);
    BlockBed bed;
    bed.write_file();
    const auto silent = (bed.ring.index_of(*bed.ring.leader_of(0)) + 1) % 3;
    const auto health = [&] {
      return Bed::call(bed.near, [](FileSystem& files) { return look_at_health(ring_client_of(files)); }).value();
    };
    bed.ring.host(silent).crash();
    bed.ring.expect_replicas(1);
    bed.configure([](wire::RingSettings& settings) { settings.set_replicas(1); });
    bed.wait(20s);
    EXPECT_EQ(health().count(ArcHealth::Copies::no_majority), 0U);
    if (returns) bed.reboot(silent);
    bed.wait(80s);
    EXPECT_EQ(health().count(ArcHealth::Copies::all), 1U);
    EXPECT_FALSE(health().arcs.at(0).is_moving());
    EXPECT_EQ(bed.ring.table(0)->row_of(bed.block).listed().size(), 1U);
    EXPECT_EQ(bed.read(bed.near), bed.contents.bytes.view());
  }
}

TEST(Repair, OneBlockThatFailsHoldsUpNoOther) {
  BlockBed bed;
  bed.ring.host(2).crash();
  for (int i = 0; i < 40; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
  const auto first = stored_blocks(bed.ring.disk(0)).at(0).id;
  const Refusal refusal(bed, [&](const auto& request) { return request.get_block().block() == first; });
  bed.reboot(2);
  bed.wait(10s);
  EXPECT_EQ(bed.status(2).blocks(), 39U);
}

TEST(Repair, APauseOutlastsARestartAndStopsOnlyConversionsAndMoves) {
  BlockBed bed;
  bed.write_file();
  bed.set_paused(true);
  bed.set_layout(BlockBed::kCode);
  const auto added = bed.ring.add_node({0});
  bed.wait(10s);
  bed.reboot_all();
  bed.damage(0);
  EXPECT_EQ(bed.get_from(0), Errc::ok);
  bed.wait(5s);
  EXPECT_EQ(bed.shards(), "rrr");
  EXPECT_EQ(bed.status(added).blocks(), 0U);
  bed.ring.leave(1);
  bed.wait(20s);
  EXPECT_TRUE(bed.ring.gone(1));
  EXPECT_EQ(bed.status(added).bytes(), BlockBed::kLength);
  bed.set_paused(false);
  EXPECT_EQ(bed.shards(), "fff");
}

TEST(Repair, AConversionObeysTheRateAfterARestartAndAPauseInItsMiddle) {
  BlockBed bed;
  for (int i = 0; i < 40; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
  bed.configure([](wire::RingSettings& settings) { settings.set_repair_rate(BlockBed::kLength); });
  bed.wait(5s);
  bed.reboot_all();
  bed.set_layout(BlockBed::kCode);
  EXPECT_GT(bed.status(0).bytes_per_second(), 0U);
  bed.set_paused(true);
  bed.wait(60s);
  EXPECT_TRUE(bed.shards().contains("fr"));
  EXPECT_GT(bed.status(0).convert_bytes(), 0U);
  bed.configure([](wire::RingSettings& settings) { settings.set_repair_rate(0); });
  bed.set_paused(false);
  EXPECT_EQ(bed.shards(), std::string(120, 'f'));
}

TEST(Repair, AFullRingIsConvertedToACodeButNotBack) {
  BlockBed bed;
  bed.write_file();
  bed.ring.disk(1).fill(Room::copies, 10U << 20);
  bed.set_layout(BlockBed::kCode);
  EXPECT_EQ(bed.shards(), "fff");
  bed.set_layout({});
  bed.wait(15s);
  EXPECT_TRUE(bed.shards().starts_with("fff"));
  const auto reasons = bed.status(0).stalled() + bed.status(1).stalled() + bed.status(2).stalled();
  EXPECT_TRUE(reasons.contains(bed.ring.host(1).endpoint().text())) << reasons;
  bed.ring.disk(1).unfill();
  bed.wait(15s);
  EXPECT_EQ(bed.shards(), "rrr");
}

TEST(Repair, ANodeDoesNotLeaveWithTheRemainsOfALostBlockOfAFile) {
  for (const bool has_remains : {true, false}) {
    BlockBed bed;
    bed.write_file();
    for (const auto node : bed.ring.serving_nodes()) bed.damage(node);
    if (!has_remains) ASSERT_TRUE(bed.ring.disk(1).flip_file(BlockName{0, bed.block}.file(), 0));
    EXPECT_EQ(bed.get_from(0), Errc::corrupt);
    bed.ring.add_node({0});
    bed.wait(10s);
    bed.ring.leave(1);
    bed.wait(30s);
    EXPECT_EQ(bed.ring.gone(1), !has_remains);
    bed.write(bed.far, "restored");
    EXPECT_TRUE(bed.ring.world().run_until([&] { return bed.ring.gone(1); }, 120s));
  }
}

TEST(Repair, OutlastsLostComparisonsAndReads) {
  const std::vector<std::pair<Refusal::Choice, Errc>> rows{
      {&wire::Request::has_buckets, Errc::stale},
      {&wire::Request::has_buckets, Errc::io_error},
      {[](const auto& request) { return request.buckets().list(); }, Errc::io_error},
      {[](const auto& request) { return request.get_block().priority() != 0; }, Errc::io_error}};
  BlockBed bed;
  bed.write_file();
  for (int row = 0; const auto& [choice, code] : rows) {
    SCOPED_TRACE(row++);
    {
      const Refusal refusal(bed, choice, code);
      bed.damage(0);
      EXPECT_EQ(bed.get_from(0), Errc::ok);
      bed.wait(5s);
      EXPECT_EQ(bed.shards(), "rr");
    }
    bed.wait(10s);
    ASSERT_EQ(bed.shards(), "rrr");
  }
}

TEST(Repair, ALeaveOutlastsLostReportsAndTables) {
  for (const auto& choice : std::vector<Refusal::Choice>{&wire::Request::has_placement_report, [](const auto& request) {
                                                           return request.query().query().has_get_placement();
                                                         }}) {
    BlockBed bed;
    bed.write_file();
    const auto leaver = bed.ring.holders(0).back();
    {
      const Refusal refusal(bed, choice);
      bed.ring.leave(leaver);
      bed.wait(20s);
      ASSERT_FALSE(bed.ring.gone(leaver));
    }
    EXPECT_TRUE(bed.ring.world().run_until([&] { return bed.ring.gone(leaver); }, 30s));
  }
}

TEST(Repair, AStartFindsAShardThatIsGoneWithoutATrace) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    ASSERT_TRUE(bed.ring.world().run(bed.store(0).erase(0, {bed.block})));
    bed.reboot(0);
    bed.wait(10s);
    EXPECT_EQ(bed.shards().size(), 3U);
  }
}

TEST(Repair, EachKindOfTransferHasItsPriorityAndCountsItsBytes) {
  enum Cause { join, leave, damage, last_replica };
  for (const auto& [cause, priority] : std::map<Cause, Priority>{{join, Priority::move},
                                                                 {leave, Priority::repair},
                                                                 {damage, Priority::repair},
                                                                 {last_replica, Priority::urgent}}) {
    SCOPED_TRACE(cause);
    BlockBed bed;
    for (int i = 0; i < 4; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
    const bool moves = cause == join || cause == leave;
    const BlockBed::Index node = moves ? 3 : 0;
    std::set<Priority> seen;
    wire::BlockStatus waiting;
    {
      const Refusal refusal(bed, [&](const auto& request) {
        if (request.has_get_block()) seen.insert(priority_from_number(request.get_block().priority()));
        return request.has_get_block();
      });
      if (cause == leave) bed.set_paused(true);
      if (moves) bed.add_node();
      if (cause == leave) bed.ring.leave(2);
      if (cause == last_replica) bed.ring.host(2).crash();
      if (!moves) bed.damage(0);
      bed.ring.world().run(bed.store(0).check(BlockName::parse(bed.ring.disk(0).files().at(0).name).value()));
      bed.wait(10s);
      waiting = bed.status(node);
    }
    EXPECT_EQ(seen, std::set{priority});
    EXPECT_EQ(waiting.paused(), cause == leave);
    EXPECT_EQ(waiting.move_bytes() > 0, moves);
    EXPECT_EQ(buckets_in(waiting.surveys(0).moving()).any(), moves);
    EXPECT_NE(waiting.stalled(), "");
    bed.wait(10s);
    EXPECT_EQ(bed.status(node).bytes_fetched(), waiting.move_bytes() + waiting.repair_bytes());
  }
}

TEST(Repair, ADamagedNodeIsNotSpareWhileABlockOrALogEntryRestsOnIt) {
  enum Burden { nothing, block, entry };
  for (const auto need : {nothing, block, entry}) {
    SCOPED_TRACE(need);
    BlockBed bed(BlockBed::kCode);
    bed.write_file();
    const auto nodes = bed.ring.holders(0);
    auto& other = bed.ring.disk(nodes[1]);
    if (need == block) {
      other.fill(Room::copies, 0);
      bed.damage(nodes[1]);
      bed.ring.world().run(bed.store(nodes[1]).check(stored_blocks(other).at(0)));
    }
    bed.wait(15s);
    if (need == entry) other.options().latency.sync = 6s;
    bed.set(bed.near, {.mode = 0600});
    ASSERT_EQ(Bed::sync(bed.near), Errc::ok);
    other.options().latency = {};
    const auto syncs = other.syncs();
    bed.ring.host(nodes[2]).crash();
    const auto spare = Bed::call(bed.near, [](FileSystem& files) { return await_spare(ring_client_of(files)); });
    EXPECT_EQ(spare.code(), need == block ? Errc::unavailable : Errc::ok);
    if (need == entry) EXPECT_GT(other.syncs(), syncs);
  }
}

TEST(Repair, ARingIsNearlyFullOnlyWhileNoDiskIsMissing) {
  BlockBed bed({}, with_further_disk());
  bed.write_file();
  for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).fill(Room::blocks, 0);
  for (const auto state : {VolumeState::unmounted, VolumeState::mounted}) {
    bed.ring.disk(1).set_state(further_disk(0), state);
    bed.wait(20s);
    EXPECT_EQ(bed.service(0).is_ring_nearly_full(kDefaultClass), state == VolumeState::mounted);
  }
}

TEST(DiskRequests, ReachTheDisksOfARunningNode) {
  auto options = BlockBed::defaults();
  options.disk.capacity_bytes = 64U << 20;
  BlockBed bed({}, options);
  for (int i = 0; i < 60; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
  bed.set_paused(true);
  bed.ring.disk(0).attach("/new", options.disk.capacity_bytes);
  ASSERT_EQ(bed.disk_command(0, wire::DiskRequest::ADD, "/new"), Errc::ok);
  bed.wait(5s);
  EXPECT_EQ(bed.status(0).disks(1).blocks(), 0U);
  bed.set_paused(false);
  EXPECT_GT(bed.status(0).disks(1).blocks(), 0U);

  bed.ring.disk(0).set_state("/new", VolumeState::read_only);
  // The node begins to empty the disk as soon as a write has failed.
  int uploads = 0;
  for (; uploads < 20 && !bed.status(0).disks(1).read_only(); ++uploads) ASSERT_EQ(bed.upload(), Errc::ok);
  ASSERT_TRUE(bed.status(0).disks(1).read_only());
  ASSERT_GT(bed.status(0).disks(1).blocks(), 0U);
  for (const bool force : {false, true})
    EXPECT_EQ(bed.disk_command(0, wire::DiskRequest::FORGET, "/new", force), force ? Errc::ok : Errc::not_permitted);
  for (; uploads < 20; ++uploads) ASSERT_EQ(bed.upload(), Errc::ok);
  bed.wait(10s);
  EXPECT_EQ(bed.status(0).disks(0).blocks(), 80U);
}

TEST(DiskRequests, NeedAnUpgradedRing) {
  BlockBed bed({}, {.arc_bits = 0, .level = kLevelFirst});
  bed.ring.disk(0).attach("/new", 1U << 30);
  EXPECT_EQ(bed.disk_command(0, wire::DiskRequest::ADD, "/new"), Errc::not_supported);
  bed.ring.upgrade();
  ASSERT_TRUE(bed.ring.world().run_until([&] { return bed.ring.upgraded(); }, 60s));
  EXPECT_EQ(bed.disk_command(0, wire::DiskRequest::ADD, "/new"), Errc::ok);
}

/// Mounts a disk that another node has used.
void attach_used_disk(BlockBed& bed, BlockBed::Index node, const std::string& path, const std::string& identity,
                      const Uuid& ring) {
  bed.ring.disk(node).attach(path, 1U << 30);
  const auto volume = bed.store(node).records().extra_volume(path);
  EXPECT_TRUE(bed.ring.world().run(volume->open(marker_of(identity))));
  if (!ring.empty()) EXPECT_TRUE(bed.ring.world().run(volume->set_owner(DiskOwner{ring, Uuid(2, 2)}.text())));
}

TEST(Adoption, IsRefusedForADiskOfAnotherRingOrOfARunningNode) {
  BlockBed bed({}, with_further_disk());
  const auto adopt = [&](const std::string& path, bool force) {
    return bed.disk_command(0, wire::DiskRequest::ADOPT, path, force);
  };
  bed.ring.disk(0).attach("/empty", 1U << 30);
  attach_used_disk(bed, 0, "/foreign", Uuid(3, 1).bytes(), Uuid(1, 1));
  attach_used_disk(bed, 0, "/old", Uuid(3, 2).bytes(), {});
  attach_used_disk(bed, 0, "/used", bed.status(1).disks(1).identity(), bed.ring.node(0)->ring_id());
  for (const bool force : {false, true}) {
    for (const auto* path : {"/empty", "/foreign", "/used"}) EXPECT_EQ(adopt(path, force), Errc::not_permitted) << path;
    EXPECT_EQ(adopt("/old", force), force ? Errc::ok : Errc::not_permitted);
  }
  bed.ring.disk(1).set_state(further_disk(0), VolumeState::read_only);
  for (int i = 0; i < 20; ++i) ASSERT_EQ(bed.upload(), Errc::ok);
  ASSERT_TRUE(bed.status(1).disks(1).read_only());
  EXPECT_EQ(adopt("/used", false), Errc::not_permitted);
  bed.ring.disk(1).set_state(further_disk(0), VolumeState::unmounted);
  bed.wait(5s);
  EXPECT_EQ(adopt("/used", false), Errc::ok);
}

void adopt_slow_disk(BlockBed& bed) {
  auto& latency = bed.ring.disk(0).options().latency;
  latency.list_files = 19s;
  attach_used_disk(bed, 0, "/slow", Uuid(3, 1).bytes(), bed.ring.node(0)->ring_id());
  latency = {};
  ASSERT_EQ(bed.disk_command(0, wire::DiskRequest::ADOPT, "/slow"), Errc::ok);
}

TEST(Adoption, ARepairWaitsForTheIndexOfTheDisk) {
  BlockBed bed;
  bed.write_file();
  adopt_slow_disk(bed);
  bed.damage(0);
  EXPECT_EQ(bed.get_from(0), Errc::ok);
  bed.wait(5s);
  EXPECT_TRUE(bed.status(0).stalled().contains("adopted disk"));
  bed.wait(35s);
  EXPECT_EQ(bed.shards(), "rrr");
}

TEST(Adoption, NoShardIsReleasedUntilTheDiskIsChecked) {
  BlockBed bed;
  bed.write_file();
  adopt_slow_disk(bed);
  bed.set_layout(BlockBed::kCode);
  ASSERT_NE(bed.status(0).disks(1).adoption(), wire::DiskRecord::DONE);
  EXPECT_EQ(bed.shards(), "fffrrr");
  bed.wait(30s);
  EXPECT_EQ(bed.shards(), "fff");
}

TEST(Adoption, ANewNodeAdoptsItsConfiguredDisksAndFetchesNothing) {
  BlockBed bed({}, with_further_disk());
  bed.ring.disk(2).options().capacity_bytes /= 100;
  bed.wait(5s);
  bed.write_file();
  const auto lost = bed.ring.node(2)->self().node();
  bed.ring.host(2).crash();
  bed.wait(1s);
  bed.ring.wipe(2, 0, RingWorld::Disks::first);
  bed.wait(30s);
  ASSERT_TRUE(bed.ring.serving(2));
  EXPECT_EQ(bed.status(2).blocks(), 1U);
  EXPECT_EQ(bed.status(2).bytes_fetched(), 0U);
  const auto& roster = bed.ring.node(0)->roster().known();
  EXPECT_EQ(find_in_roster(roster, bed.ring.node(2)->self().node())->replaces(), lost);
}

}  // namespace
}  // namespace chordfs
