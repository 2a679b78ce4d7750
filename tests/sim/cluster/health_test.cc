// What `chordfs status`, the metrics and the status page make of the nodes' reports (packaging/manual/monitor.md).
#include <boost/json.hpp>

#include "daemon/web/metrics.h"
#include "daemon/web/quota_list.h"
#include "daemon/web/ring_json.h"
#include "proto/overview/nodes.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/amount.h"
#include "tests/daemon/web/statuses.h"
#include "tests/proto/cluster/maps.h"
#include "tests/sim/cluster/cluster.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

using Status = wire::Status;

/// Returns the JSON of the status page and of `chordfs ring`, the ring's metrics, and those of the last node.
std::string all_reports(const std::vector<Status>& nodes) {
  const auto health = health_of(Uuid(1, 2), ArcMap(0), nodes);
  return boost::json::serialize(ring_json({nodes, health}, Filling())) +
         boost::json::serialize(to_json(view_of({nodes, health}, ArcMap(0)))) + metrics_of(health) +
         metrics_of(nodes.back(), Uuid(1, 2), ArcMap(0), 0);
}

void expect_reports(const std::vector<Status>& nodes, const std::vector<std::string>& phrases) {
  const auto text = all_reports(nodes);
  for (const auto& phrase : phrases) EXPECT_TRUE(text.contains(phrase)) << phrase;
}

TEST(Reports, ShowEachFindingOfOneNode) {
  struct Row {
    void (*change)(Status&);
    bool is_healthy;
    std::vector<std::string> phrases;
  };
  const std::vector<Row> rows{
      {[](Status& s) { s.mutable_metadata_damage()->set_store(true); },
       false,
       {R"("metadata_damaged":true)", "metadata_damaged 1\n"}},
      {[](Status& s) { s.mutable_metadata_damage()->set_replicas(1); }, false, {"metadata_damaged 1\n"}},
      {[](Status& s) { s.mutable_metadata_damage()->set_latest("x"); }, true, {"damage_recent 1\n"}},
      {[](Status& s) { s.mutable_blocks()->add_disks()->set_failure("EIO"); },
       false,
       {"has failed: see", R"(disk_failed{path=""} 1)"}},
      {[](Status& s) { s.mutable_blocks()->add_disks()->set_damaged(2); }, true, {"2 block files are marked"}},
      {[](Status& s) { s.mutable_blocks()->set_lost(2); },
       false,
       {"2 blocks have no", "blocks_lost 2\n", R"(can_lose{of="nodes"} 0)", R"(survives{of="nodes"} 0)",
        R"("can_lose":false)", R"("data_survives":false)"}},
      {[](Status& s) { s.set_verified_lost_blocks(2); }, false, {"2 blocks have no", "disk adopt"}},
      {[](Status& s) { s.set_needs_verify(true); }, true, {"run chordfs verify", "disk adopt"}},
      {[](Status& s) { s.mutable_work()->mutable_slowness()->set_lag_microseconds(70'000); },
       true,
       {"waits 70 ms for a CPU: check", R"("kind":"slow_node")", R"(partial_failure{kind="slow_node",endpoint=")"}},
      {[](Status& s) { s.set_disk_free(0); }, true, {"1 node is full"}},
      {[](Status& s) { s.set_rolled_back(true); }, true, {R"("rolled_back":true)"}},
      {[](Status& s) { s.set_stalled_milliseconds(10'000); }, false, {R"("disk_hangs":true)", R"({state="down"} 1)"}},
      {[](Status& s) { s.set_schedule_overdue_seconds(180); }, true, {"overdue by 3 min", "overdue_seconds 180\n"}},
      {[](Status& s) { s.mutable_mirror_lag()->set_seconds(7); }, true, {"1 min behind", "lag_seconds 7\n"}},
      {[](Status& s) { s.mutable_mirror_lag()->set_late_seconds(7); },
       true,
       {R"("mirror_late":true)", "mirror_late_seconds 7\n"}},
      {[](Status& s) { s.mutable_mirror_lag()->set_hold_late_seconds(7); },
       true,
       {R"("mirror_late":true)", "pin space", "hold_late_seconds 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_stalled("no space"); }, true, {"cannot copy blocks: no space"}},
      {[](Status& s) { s.mutable_blocks()->set_paused(true); }, true, {R"("rebalance_paused":true)"}},
      {[](Status& s) { s.mutable_blocks()->set_layout(Layout{4, 2}.number()); }, true, {"needs 6 nodes, and 3"}},
      {[](Status& s) { s.set_replicas(1); }, true, {R"("replicas":1)", R"("arcs_surplus":1)"}},
      {[](Status& s) { s.mutable_arcs(0)->set_lacks_blocks(true); }, false, {"lacking_blocks 1\n", "lose no node"}},
      {[](Status& s) { s.mutable_arcs(0)->set_leaderless(0); }, true, {"arcs_leaderless 1\n"}},
      {[](Status& s) { s.mutable_metadata_damage()->set_found(7); }, true, {"damage_total 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_missing(7); }, true, {"blocks_missing 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_arcs_lacking(7); }, true, {"lacking_blocks 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_arcs_degraded(7); }, true, {"coded_arcs_degraded 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_arcs_at_risk(7); }, true, {"coded_arcs_at_risk 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_repair_bytes(7); }, true, {"repair_bytes 7\n", "missing_bytes 7\n"}},
      {[](Status& s) { s.mutable_blocks()->set_move_bytes(7); }, true, {"rebalance_bytes 7\n", R"("bytes_left":7)"}},
      {[](Status& s) { s.mutable_work()->set_nodes_lost(7); }, true, {"nodes_lost 7\n"}},
      {[](Status& s) { s.mutable_work()->add_mounts()->set_losses(7); }, true, {R"(losses_total{mount=""} 7)"}}};
  auto calm = statuses(3);
  calm.back().set_settings(1);
  calm.back().set_zone("a");
  const auto before = all_reports(calm);
  for (const auto& [change, is_healthy, phrases] : rows) {
    SCOPED_TRACE(phrases.front());
    for (const auto& phrase : phrases) EXPECT_FALSE(before.contains(phrase)) << phrase;
    auto nodes = calm;
    change(nodes.back());
    expect_reports(nodes, phrases);
    expect_reports(nodes, {is_healthy ? "ring_healthy 1\n" : "ring_healthy 0\n"});
  }
}

TEST(Reports, SayWhichFailuresTheRingSurvives) {
  expect_reports(statuses(1), {"ring_arcs_at_risk 0\n", "single_copy 0\n"});
  expect_reports(statuses(3, 1), {"ring_arcs_at_risk 0\n"});
  expect_reports(statuses(3, 2), {"ring_arcs_at_risk 1\n", "single_copy 1\n", R"({copies="no_majority"} 1)"});
  const std::vector<std::tuple<std::string, std::string, Tolerance, Tolerance>> rows{
      {"abc", "xyz", {2, 1, 1}, {1, 1, 1}},
      {"abc", "xxz", {2, 1, 1}, {1, 1, 0}},
      {"abc", "xxx", {2, 1, 0}, {1, 1, 0}},
      {"aac", "", {2, 1, 1}, {1, 0, 0}},
      {"aaa", "", {2, 0, 0}, {1, 0, 0}}};
  for (const auto& [hosts, zones, data, service] : rows) {
    SCOPED_TRACE(hosts + zones);
    auto nodes = statuses(3);
    for (std::size_t i = 0; i < hosts.size(); ++i) nodes[i].set_host(hosts.substr(i, 1));
    for (std::size_t i = 0; i < zones.size(); ++i) nodes[i].set_zone(zones.substr(i, 1));
    for (const auto& [name, lost] : {std::pair("data_survives", data), {"can_lose", service}})
      for (const auto& [of, count] : {std::pair("nodes", lost.nodes), {"hosts", lost.hosts}, {"zones", lost.zones}})
        expect_reports(nodes, {fmt::format(R"({}{{of="{}"}} {})", name, of, count)});
    EXPECT_EQ(all_reports(nodes).contains("lose any one zone"), service.zones == 1);
    EXPECT_EQ(all_reports(nodes).contains("losing host a"), hosts == "aac");
    EXPECT_EQ(all_reports(nodes).contains("all nodes are on one machine"), hosts == "aaa");
  }
}

TEST(Reports, CountAHolderOnlyIfItHasAllItsBlocks) {
  PlacementTable table;
  for (const auto& status : statuses(4)) table.nodes.add(status.peer());
  table.rows.fill(BucketRow(std::vector<NodeIndex>{0, 1, 2}, std::vector<NodeIndex>{3}, {}, 2));
  const auto id = [&](std::size_t node) { return table.nodes[node].peer().node(); };
  const auto bucket = bitmap_of(Buckets().set(7));
  const wire::BlockStatus::Survey complete;
  const auto health_with = [&](const wire::BlockStatus::Survey& first) {
    return BlockHealth(table, {{id(0), &first}, {id(1), &complete}, {id(2), &complete}, {id(3), &complete}});
  };
  std::vector<wire::BlockStatus::Survey> surveys(4);
  surveys[1].set_lacking(bucket);
  surveys[2].set_epoch(table.epoch + 1);
  surveys[3].add_owed()->set_node(id(1));
  surveys[3].mutable_owed(0)->set_buckets(bucket);
  for (std::size_t i = 0; i < surveys.size(); ++i) {
    SCOPED_TRACE(i);
    const auto health = health_with(surveys[i]);
    EXPECT_EQ(health.has_all(3), i == 0);
    EXPECT_FALSE(health.has_all(5));
    EXPECT_FALSE(health.needs({hex(id(3))}));
    EXPECT_EQ(health.tolerance_without({}), i == 0 ? 1 : 0);
    EXPECT_EQ(health.margin_without({}), i == 0 ? 2 : 1);
    EXPECT_EQ(health.needs({hex(id(2))}), i != 0);
  }
  surveys[0].set_moving(bucket);
  EXPECT_EQ(health_with(surveys[0]).tolerance_without({hex(id(3))}), 0) << "it is still being filled from there";
  EXPECT_EQ(health_with(complete).tolerance_without({hex(id(3))}), 1);

  auto arc = health_of(Uuid(1, 2), ArcMap(0), statuses(3)).arcs[0];
  arc.blocks = std::make_shared<BlockHealth>(health_with(surveys[1]));
  EXPECT_EQ(std::tuple(arc.copies(3), arc.tolerance(), arc.margin_without({})),
            std::tuple(ArcHealth::Copies::majority, 0, 1));
  arc.blocks = std::make_shared<BlockHealth>(BlockHealth(table, {}));
  EXPECT_EQ(arc.copies(3), ArcHealth::Copies::no_majority);
}

TEST(Reports, TheSlowestNodeDecidesTheTimeLeft) {
  auto nodes = statuses(2);
  auto &slow = *nodes[0].mutable_blocks(), &fast = *nodes[1].mutable_blocks();
  slow.set_repair_bytes(100);
  slow.set_move_bytes(100);
  fast.set_repair_bytes(100);
  fast.set_bytes_per_second(100);
  EXPECT_FALSE(transfers_of(nodes).time_left);
  slow.set_bytes_per_second(10);
  EXPECT_EQ(transfers_of(nodes).time_left, 20s);
  slow.set_paused(true);
  EXPECT_EQ(transfers_of(nodes).time_left, 10s);
}

TEST(Reports, ShowEachFigureOfANodeAndItsSumOverTheRing) {
  const std::vector<std::pair<std::string, std::vector<std::string>>> rows{
      {"snapshots: 7",
       {"chordfs_snapshots 7\n", "disk_size_bytes 1000\n", R"("usable":{"bytes_total":1000,"bytes_free":600})",
        R"("store_bytes":102,"free_bytes":600,"disk_bytes":1000)",
        R"("store_bytes":102,"free_bytes":600,"full":false)"}},
      {"disk_free: 0 zone: 'z' host: 'h'", {R"("full":true,"zone":"z","host":"h")"}},
      {"schedule_overdue_seconds: 7 mirror_lag { seconds: 8 late_seconds: 1 }",
       {R"(overdue_seconds":7,"mirror_lag_seconds":8)", "a mirror is late"}},
      {"work { log_entries: 2 block_bytes_read: 3 block_bytes_written: 4 elections: 5 sessions: 6 leases: 7 }",
       {"entries_total 2\n", "block_read_bytes_total 3\n", "block_written_bytes_total 4\n", "won_total 5\n",
        "sessions 6\n", "leases 7\n"}},
      {"work { mounts { bytes_read: 2 bytes_written: 3 blocks_cached: 4 blocks_fetched: 5 calls { count: 6 } } }",
       {R"(written_bytes_total{mount=""} 3)", R"(hits_total{mount=""} 4)", R"(fetches_total{mount=""} 5)",
        R"(count{mount="",call=""} 6)", R"("bytes_read":2,"bytes_written":3,"blocks_cached":4,"blocks_fetched":5)"}},
      {"work { history { number: 9 calls: 2 microseconds: 1000000 bytes_read: 3 bytes_written: 4 } history {} }",
       {R"("minute":9,"calls":6,"seconds":3E0,"bytes_read":9,"bytes_written":12)"}},
      {"blocks { blocks: 2 bytes: 3 weight: 4 bytes_fetched: 5 decodings: 6 arcs_moving: 7 }",
       {"chordfs_blocks 2\n", "weight_bytes 4\n", "fetched_bytes_total 5\n", "decodings_total 6\n",
        R"("arcs_moving":7,"blocks":2)", R"("weight":4,"block_bytes":3)"}},
      {"blocks { repair_bytes: 2 move_bytes: 3 convert_bytes: 5 bytes_per_second: 2 lost: 1 }",
       {R"("bytes_left":30,"bytes_per_second":6E0,"seconds_left":5E0)", R"("repair_bytes":6,"rebalance_bytes":9)",
        R"("convert_bytes":15)", R"("lost_blocks":3)"}},
      {"blocks { disks { total: 2 free: 3 blocks: 4 block_bytes: 5 damaged: 6 quarantined_blocks: 7 quarantined_bytes: "
       "8 read_only: true } }",
       {R"(free_bytes{path=""} 3)", R"(block_bytes{path=""} 5)", R"(quarantined_bytes{path=""} 8)", "18 block files",
        R"(failed{path=""} 0)", R"("total_bytes":2,"free_bytes":3,"blocks":4,"block_bytes":5,"damaged_blocks":6)",
        R"("quarantined_blocks":7,"quarantined_bytes":8,"read_only":true)"}},
      {"blocks { disks {} disks { failure: 'EROFS' read_only: true } }", {R"(failed{path=""} 1)", "ring_healthy 0\n"}},
      {fmt::format("blocks {{ layout: {0} fragments {{ layout: {0} bytes: 2 }} fragments {{ layout: {1} bytes: 3 }} }}",
                   Layout{2, 1}.number(), Layout{4, 2}.number()),
       {R"({coding="2+1"} 1)", "fragment_bytes 5\n", "unconverted_bytes 3\n", R"("unconverted_bytes":9)",
        R"("coding":"2+1","data_survives":2)", "loss of 2 nodes; files stay available through the loss of 1,"}}};
  for (const auto& [fields, phrases] : rows) {
    auto nodes = statuses(3);
    for (auto& node : nodes) node = with_fields(fields, node);
    expect_reports(nodes, phrases);
  }
}

TEST(Reports, FollowTheNewestRosterAboutANodeWithoutReplicas) {
  const std::vector<std::pair<std::string, std::vector<std::string>>> rows{
      {"state: IN", {"ring_healthy 0\n", R"({state="down"} 1)", R"("state":"down","zone")"}},
      {"state: LEAVING", {"ring_healthy 0\n", R"("leaving":true)"}},
      {"maintenance_until: 9000000000", {"ring_healthy 0\n", "in_maintenance 1\n", R"("maintenance_left":4E0)"}},
      {"state: OUT since: 2000000000 zone: 'z'",
       {"ring_healthy 1\n", R"({state="lost"} 1)", R"("state":"lost","zone":"z")", R"("silent_for":3E0)"}},
      {"state: OUT is_replaced: true", {R"("lost":[])", R"("down":[])"}},
      {"state: OUT peer { host: '127.0.0.1' port: 6000 }", {R"("lost":[])", R"("down":[])"}},
      {"state: FORGOTTEN is_reported: true fenced: true", {R"("fenced":true)"}}};
  for (const auto& [fields, phrases] : rows) {
    auto nodes = statuses(3);
    nodes[1] =
        with_fields("clock: 5000000000 roster { number: 2 nodes { peer { node: 'absent' } " + fields + "} }", nodes[1]);
    expect_reports(nodes, phrases);
  }
}

TEST(Reports, CountNoLearnerAsAVoterAndBothSetsOfAJointView) {
  using Copies = ArcHealth::Copies;
  const auto arc_with = [](const std::vector<std::string>& members) {
    auto nodes = statuses(4);
    auto member = nodes[0].mutable_arcs(0)->mutable_members()->begin();
    for (const auto& fields : members) {
      ++member;
      *member = with_fields(fields, *member);
    }
    return health_of(Uuid(1, 2), ArcMap(0), nodes).arcs[0];
  };
  EXPECT_EQ(arc_with({"learner: true", "complete: false"}).copies(3), Copies::majority);
  EXPECT_EQ(arc_with({"learner: true complete: false"}).copies(3), Copies::all);
  EXPECT_EQ(arc_with({"learner: true", "live: false", "live: false"}).copies(3), Copies::no_majority);
  EXPECT_EQ(arc_with({"incoming: true", "outgoing: true live: false"}).tolerance(), 0);
  for (const auto& [fields, elects] : {std::pair("state: 'voter'", true),
                                       {"state: 'learner'", false},
                                       {"state: 'voter' voters: [{}, {}, {}, {}, {}]", false}}) {
    auto nodes = statuses(3, 1);
    for (auto& node : nodes) *node.mutable_arcs(0) = with_fields<Status::Arc>(fields);
    EXPECT_EQ(health_of(Uuid(1, 2), ArcMap(0), nodes).arcs[0].choosing, elects) << fields;
  }
}

TEST(Reports, AllowForAnAnswerFromBeforeAPromotion) {
  for (const unsigned leaderless : {100U, 5000U}) {
    auto nodes = statuses(3);
    for (auto& node : nodes) *node.mutable_arcs(0) = with_fields<Status::Arc>("state: 'learner'");
    auto& row = *nodes[0].mutable_arcs(0);
    row.set_state("voter");
    row.set_leaderless(leaderless);
    for (const auto& node : nodes) *row.add_voters() = node.peer();
    EXPECT_EQ(health_of(Uuid(1, 2), ArcMap(0), nodes).arcs[0].choosing, leaderless == 100);
  }
}

TEST(Reports, ANewNodeIsNotSilentFromBeforeItWasMet) {
  Messenger messenger({}, {});
  for (const auto at : {70s, 80s}) messenger.met(Uuid(1, 1), {"new", 1}, Time() + at);
  EXPECT_EQ(messenger.silent_since(Uuid(1, 1), Time() + 1s), Time() + 70s);
}

TEST(Reports, AdviseRecoverAfterAMinuteAlsoIfNoReplicaIsLeft) {
  for (const int seconds : {59, 60}) {
    const auto node = with_fields<Status>(fmt::format("suspected: '10.0.0.9:6000' suspected_for: {}000", seconds));
    EXPECT_EQ(all_reports({node}).contains("run chordfs recover"), seconds == 60);
  }
}

/// The nodes 0 to 2 have the metadata and the replicas, and 3 to 5 the fragments under 2+1.
class CodedReports : public testing::Test {
 protected:
  CodedReports() {
    nodes_[0].mutable_arcs(0)->mutable_members()->DeleteSubrange(3, 4);
    for (auto& node : nodes_) {
      node.mutable_arcs()->DeleteSubrange(1, 6);
      node = with_fields("replicas: 3 blocks { roster: 1 surveys { epoch: 1 } }", node);
      node.mutable_blocks()->set_layout(table_.layout.number());
      table_.nodes.add(node.peer());
    }
    set_formers({});
  }
  void set_formers(const std::vector<NodeIndex>& formers) {
    table_.rows.fill(BucketRow(std::vector<NodeIndex>{0, 1, 2}, formers, {}, 2, std::vector<NodeIndex>{3, 4, 5}));
  }
  wire::BlockStatus::Survey& survey(std::size_t node) { return *nodes_[node].mutable_blocks()->mutable_surveys(0); }
  Health health() const {
    auto nodes = nodes_;
    *nodes[0].mutable_blocks()->add_tables() = table_.to_wire();
    return health_of(Uuid(1, 2), ArcMap(0), nodes);
  }
  int margin() const { return health().arcs[0].margin_without({}); }
  bool needs(std::size_t node) const { return health().arcs[0].blocks->needs({hex(nodes_[node].peer().node())}); }

  std::vector<Status> nodes_ = statuses(7);
  PlacementTable table_{.version = 1, .epoch = 1, .roster = 1, .layout = {2, 1}};
  const std::string bucket_ = bitmap_of(Buckets().set(255));
};

TEST_F(CodedReports, AMissingFragmentUsesUpTheParity) {
  for (const bool is_whole : {true, false}) {
    EXPECT_EQ(health().well(), is_whole);
    EXPECT_EQ(health().can_lose(), is_whole ? 1 : 0);
    EXPECT_EQ(health().arcs_at_risk(), is_whole ? 0U : 1U);
    EXPECT_NE(needs(4), is_whole);
    EXPECT_FALSE(needs(3));
    survey(3).set_lacking(bucket_);
  }
  for (const auto answering : {2U, 1U}) {
    nodes_.resize(answering);
    EXPECT_EQ(health().arcs[0].blocks->is_unreachable(), answering == 1);
  }
}

TEST_F(CodedReports, OneOfTwoHoldersIsNoQuorumWhileTheArcHasThreeVoters) {
  table_.layout = {};
  table_.rows.fill(BucketRow(std::vector<NodeIndex>{0, 1}, {}, {}, 1));
  EXPECT_EQ(health().can_lose(), 0);
  EXPECT_TRUE(needs(1));
}

TEST_F(CodedReports, FragmentsOfAnEarlierCodeCountWithTheirOwnMargin) {
  survey(3).add_margins("");
  survey(3).add_margins(bucket_);
  EXPECT_EQ(margin(), 1);
  survey(1).set_epoch(0);
  EXPECT_EQ(margin(), 0) << "the survey has counted on that node";
  survey(3).add_silent(nodes_[1].peer().node());
  EXPECT_EQ(margin(), 1);
  survey(3).set_margins(0, bucket_);
  EXPECT_EQ(margin(), 0);
}

TEST_F(CodedReports, AConversionEndsOnlyWithAllTablesBlocksAndNodes) {
  EXPECT_TRUE(health().is_converted());
  const auto converted = nodes_;
  for (const auto* fields :
       {"blocks { codable_bytes: [0, 0, 1] }", "settings: 1 blocks { layout: 0 }", "stalled_milliseconds: 1"}) {
    nodes_[6] = with_fields(fields, converted[6]);
    EXPECT_FALSE(health().is_converted()) << fields;
  }
}

TEST_F(CodedReports, RebalancingLastsUntilTheTableIsCurrentAndHasNoFormerHolder) {
  for (const auto roster : {0U, 2U, 1U}) {
    nodes_[3].mutable_blocks()->set_roster(roster);
    EXPECT_EQ(health().with_surplus(), roster == 1 ? 0U : 1U);
  }
  set_formers({6});
  EXPECT_EQ(health().with_surplus(), 1U);
  EXPECT_TRUE(health().well());
  survey(6).set_lacking(bucket_);
  EXPECT_FALSE(health().well());
}

TEST_F(CodedReports, AReplacedNodeIsNamedWhileItsBlocksAreAwaited) {
  auto& listed = *nodes_[0].mutable_roster()->add_nodes() =
      with_fields<wire::Roster::Node>("state: OUT is_replaced: true");
  *listed.mutable_peer() = nodes_[6].peer();
  table_.nodes.put(6, listed.peer(), wire::Roster::OUT);
  nodes_.pop_back();
  EXPECT_TRUE(health().lost.empty());
  set_formers({6});
  for (const bool is_replaced : {true, false}) {
    listed.set_is_replaced(is_replaced);
    ASSERT_EQ(health().lost.size(), 1U);
    EXPECT_TRUE(health().lost[0].is_awaited);
    EXPECT_EQ(view_of({nodes_, health()}, ArcMap(0)).down.size(), 1U);
  }
}

TEST(NodeStatus, HasTheFindingsOfTheRingOnEveryNode) {
  Cluster bed(4);
  auto schedule = with_fields<wire::Schedule>("every_seconds: 3600 keep: 2");
  schedule.set_dir(kRootIno);
  ASSERT_TRUE(bed.world.run(set_schedule(bed.client(), schedule)));
  bed.wait(5s);
  bed.configure("lost_blocks: 7 mirrors { dir: 99 state: SECONDARY added: 1 } holds { owner: 1 late_at: 1 }");
  bed.wait(5s);
  for (std::size_t i = 0; i < RecentTimes::kCount; ++i) ASSERT_EQ(bed.log_event(), Errc::ok);
  const auto work = bed.status(bed.leader()).work();
  EXPECT_GT(work.elections(), 0U);
  EXPECT_GT(work.log_entries(), 0U);
  EXPECT_GT(work.recent_sync_microseconds(), 0U);
  EXPECT_GT(work.requests_size(), 0);
  EXPECT_EQ(bed.status(bed.order[3]).schedule_overdue_seconds(), 0U);
  for (const auto node : bed.ring.holders(0)) bed.ring.host(node).crash();
  bed.ring.host(bed.order[3]).pause();
  bed.wait(2h);
  bed.ring.host(bed.order[3]).resume();
  const auto status = bed.status(bed.order[3]);
  EXPECT_GT(status.settings(), 0U);
  EXPECT_EQ(status.verified_lost_blocks(), 7U);
  EXPECT_EQ(status.snapshots(), 1U);
  EXPECT_GE(status.schedule_overdue_seconds(), 3600U);
  EXPECT_GT(status.mirror_lag().late_seconds(), 0U);
  EXPECT_GT(status.mirror_lag().hold_late_seconds(), 0U);
}

TEST(NodeStatus, HasEachArcOnceOverSeveralPages) {
  Cluster bed(1, {.arc_bits = 2});
  const LeastSizes sizes{"kArcsPerStatusMax"};
  EXPECT_EQ(bed.call(0, with_fields("status { from_arc: 0 }")).value().header.status().next_arc(), 1U);
  const auto look = bed.world.run(look_at_ring(bed.client())).value();
  EXPECT_EQ(look.statuses.at(0).arcs_size(), 4);
  EXPECT_EQ(look.statuses.at(0).blocks().tables_size(), 4);
  EXPECT_TRUE(look.health.well());
}

TEST(Capacity, IsLackingOnlyWhileWhatIsMissingMayReturn) {
  const auto lacks = [](const ClusterNode& node) { return ClusterMap{.nodes = {node}}.lacks_capacity(); };
  EXPECT_FALSE(lacks({}));
  EXPECT_TRUE(lacks({.has_failed_disk = true}));
  EXPECT_TRUE(lacks({.state = ClusterNode::State::out}));
  EXPECT_FALSE(lacks({.state = ClusterNode::State::out, .is_fenced = true}));
  EXPECT_FALSE(lacks({.state = ClusterNode::State::out, .is_replaced = true}));
}

TEST(Capacity, ChecksCountTheBlocksOfASilentNodeButNotTheNode) {
  auto map = map_of("....");
  map.nodes[3].answers = false;
  auto nodes = statuses(3);
  for (auto& node : nodes) node.mutable_blocks()->set_bytes(90);
  const auto stored = StoredBytes::of(map, nodes);
  EXPECT_EQ(Outlook::of(map, stored).nodes, 3U);
  EXPECT_TRUE(Outlook::of(map, stored).has_enough_space());
  map.nodes[0].state = ClusterNode::State::leaving;
  EXPECT_FALSE(Outlook::of(map, stored).has_enough_space());
}

class StatusPage : public BedTest {};

TEST_F(StatusPage, ListsTheTwentyFullestQuotas) {
  configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
  wait(15s);
  for (std::uint64_t limit = 31; limit > 10; --limit) {
    wire::SetQuota quota;
    quota.set_dir(make(near, kRootIno, std::to_string(limit), kNewDirectory));
    *quota.mutable_limit() = wire::amount_of(limit == 31 ? 10 : 0, limit);
    const auto ino = make(near, quota.dir(), "file");
    if (limit == 31) run(near, [&](FileSystem& files) { return rewrite(files, ino, "12345"); });
    ASSERT_EQ(sync(near), Errc::ok);
    run(near, [&](FileSystem& files) { return files.set_limit(quota); });
  }
  wait(15s);
  QuotaList list(files_of(near).client());
  const auto page = ring.world().run(list.get());
  ring.world().run(list.stop());
  EXPECT_EQ(page.at("count").to_number<int>(), 21);
  ASSERT_EQ(page.at("fullest").as_array().size(), 20U);
  EXPECT_THAT(
      boost::json::serialize(page.at("fullest")),
      testing::StartsWith(R"([{"path":"/31","bytes":5,"bytes_max":10,"files":1,"files_max":31},{"path":"/11")"));
}

TEST_F(StatusPage, FollowsTheQuotasAndKeepsThemDuringAnOutage) {
  QuotaList list(files_of(near).client());
  const auto count = [&] { return ring.world().run(list.get()).at("count").to_number<int>(); };
  EXPECT_EQ(count(), 0);
  configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
  wait(15s);
  wire::SetQuota quota;
  quota.set_dir(dir);
  *quota.mutable_limit() = wire::amount_of(0, 10);
  run(near, [&](FileSystem& files) { return files.set_limit(quota); });
  EXPECT_EQ(count(), 0);
  wait(30s);
  EXPECT_EQ(count(), 1);
  std::ranges::for_each(ring.members(), &SimHost::power_off);
  for (int i = 0; i < 2; ++i) {
    wait(100s);
    EXPECT_LT(time_of([&] { EXPECT_EQ(count(), 1); }), 1s);
  }
  ring.world().run(list.stop());
}

}  // namespace
}  // namespace chordfs
