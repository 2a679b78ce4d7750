// What `chordfs status`, the metrics and the status page make of the nodes' reports (packaging/manual/monitor.md).
#include <boost/json.hpp>

#include "daemon/web/metrics.h"
#include "daemon/web/quota_list.h"
#include "proto/wire/posix/amount.h"
#include "tests/daemon/web/statuses.h"
#include "tests/proto/cluster/maps.h"
#include "tests/sim/cluster/cluster.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

using Status = wire::Status;

/// Returns the JSON of `chordfs status`, the ring's metrics, and those of the last node.
std::string all_reports(const std::vector<Status>& nodes) {
  const auto health = health_of(Uuid(1, 2), ArcMap(0), nodes);
  return boost::json::serialize(to_json(health, Filling())) + metrics_of(health) +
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
  }
}

TEST(Reports, CountAHolderOnlyIfItHasAllItsBlocks) {
  PlacementTable table;
  for (const auto& status : statuses(4)) table.nodes.add(status.peer());
  table.rows.fill(BucketRow(std::vector<NodeIndex>{0, 1, 2}, std::vector<NodeIndex>{3}, {}, 2));
  const auto id = [&](std::size_t node) { return table.nodes[node].peer().node(); };
  const auto bucket = bitmap_of(Buckets().set(7));
  const wire::BlockStatus::Arc complete;
  const auto health_with = [&](const wire::BlockStatus::Arc& first) {
    return BlockHealth(table, {{id(0), &first}, {id(1), &complete}, {id(2), &complete}, {id(3), &complete}});
  };
  std::vector<wire::BlockStatus::Arc> surveys(4);
  surveys[1].set_lacking(bucket);
  surveys[2].set_epoch(table.epoch + 1);
  surveys[3].add_owed()->set_node(id(1));
  surveys[3].mutable_owed(0)->set_buckets(bucket);
  for (std::size_t i = 0; i < surveys.size(); ++i) {
    SCOPED_TRACE(i);
    const auto health = health_with(surveys[i]);
    EXPECT_EQ(health.has_all(3), i == 0);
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
    *quota.mutable_limit() = wire::amount_of(0, limit);
    make(near, quota.dir(), "file");
    ASSERT_EQ(sync(near), Errc::ok);
    run(near, [&](FileSystem& files) { return files.set_limit(quota); });
  }
  wait(15s);
  QuotaList list(files_of(near).client());
  const auto page = ring.world().run(list.get());
  ring.world().run(list.stop());
  EXPECT_EQ(page.at("count").to_number<int>(), 21);
  ASSERT_EQ(page.at("fullest").as_array().size(), 20U);
  EXPECT_TRUE(page.at("fullest").at(0).at("path") == "/11");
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
