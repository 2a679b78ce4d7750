// The planner spreads an arc's buckets by weight, keeps the limits (P6), comes to rest (P7), and moves little.
#include "daemon/node/planner/planner.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <numeric>
#include <set>

#include "proto/state/defects.h"
#include "tools/sim/world/rng.h"

namespace chordfs {
namespace {

class Planning {
 public:
  explicit Planning(ArcNumber arcs) : arcs_(arcs) { roster.set_replicas(3); }

  wire::Roster::Node& add(std::uint64_t weight, std::string host = {}, std::string zone = {}) {
    auto& node = *roster.add_nodes();
    const auto high = rng.next();
    node.mutable_peer()->set_node(Uuid(high, rng.next()).bytes());
    node.set_weight(weight << 30U);
    node.set_host(std::move(host));
    node.set_zone(std::move(zone));
    return node;
  }

  /// Plans every arc, lets former holders report that they are empty, and returns how many slots have moved.
  std::size_t replan(bool releases = true) {
    roster.set_number(roster.number() + 1);
    for (auto arc = static_cast<ArcNumber>(tables.size()); arc < arcs_; ++arc)
      tables.push_back(first_table(arc, {roster.nodes(0).peer()}));
    std::size_t moved = 0;
    for (auto& table : tables) {
      const auto before = std::exchange(table, plan(table, roster, arcs_));
      for (Bucket bucket = 0; bucket < kBuckets; ++bucket) {
        auto& row = table.rows.at(bucket);
        for (const auto node : before.rows.at(bucket).holders())
          moved += row.is_holder(table.index_of(before.nodes[node].peer().node())) ? 0 : 1;
        if (releases) row = BucketRow(row.holders(), {}, {}, write_quorum(row.holders().size()), row.slots());
      }
    }
    return moved;
  }

  std::map<std::string, double> slots() const {
    std::map<std::string, double> counts;
    for (const auto& table : tables)
      for (const auto& row : table.rows)
        for (const auto node : row.holders()) ++counts[table.nodes[node].peer().node()];
    return counts;
  }

  /// Returns by what factor the fullest node exceeds the best that any placement could do.
  double imbalance() const {
    const double buckets = arcs_ * kBuckets;
    double fullest = 0, low = 0;
    auto counts = slots();
    for (const auto& node : roster.nodes())
      fullest = std::max(fullest, counts[node.peer().node()] / static_cast<double>(node.weight()));
    auto high = fullest;
    for (int step = 0; step < 50; ++step) {
      const auto fill = std::midpoint(low, high);
      double taken = 0;
      for (const auto& node : roster.nodes()) taken += std::min(buckets, fill * static_cast<double>(node.weight()));
      (taken >= 3 * buckets ? high : low) = fill;
    }
    return fullest / high;
  }

  /// Returns the most replicas of one bucket that share a label.
  std::size_t most_alike(const std::string& (wire::Roster::Node::*label)() const) const {
    std::size_t most = 0;
    for (const auto& table : tables) {
      for (const auto& row : table.rows) {
        std::map<std::string, std::size_t> counts;
        for (const auto node : row.holders())
          most = std::max(most, ++counts[(find_in_roster(roster, table.nodes[node].peer().node())->*label)()]);
      }
    }
    return most;
  }

  Rng rng{1};
  wire::Roster roster;
  std::vector<PlacementTable> tables;

 private:
  ArcNumber arcs_;
};

TEST(Planner, AnIneligibleNodeKeepsItsSlotsOnlyIfNoOtherCanTakeThem) {
  Planning ring(2);
  for (int node = 0; node < 4; ++node) ring.add(1'000);
  ring.replan();
  const auto disqualify = [&](int node) {
    ring.roster.mutable_nodes(node)->set_weight(0);
    ring.roster.mutable_nodes(node)->set_is_ineligible(true);
    ring.replan();
    return ring.slots()[ring.roster.nodes(node).peer().node()];
  };
  EXPECT_EQ(disqualify(0), 0);
  EXPECT_EQ(disqualify(1), 2 * kBuckets);
}

/// Returns the identity of the holder of every fragment slot.
std::vector<std::string> fragment_holders(const Planning& ring) {
  std::vector<std::string> holders;
  for (const auto& table : ring.tables)
    for (const auto& row : table.rows)
      for (const auto node : row.slots()) holders.push_back(table.nodes[node].peer().node());
  return holders;
}

Planning coded_ring(int nodes, int hosts) {
  Planning ring(4);
  for (int node = 0; node < nodes; ++node) ring.add(1'000, std::to_string(node % hosts));
  ring.roster.set_layout(Layout{4, 2}.number());
  ring.replan();
  return ring;
}

TEST(PlannerOfCodes, SpreadsFragmentsEvenlyOverHosts) {
  const auto ring = coded_ring(12, 3);
  const auto holders = fragment_holders(ring);
  for (const auto& node : ring.roster.nodes()) EXPECT_EQ(std::ranges::count(holders, node.peer().node()), 512);
  for (std::size_t first = 0; first < holders.size(); first += 6) {
    std::map<std::string, int> on_host;
    for (const auto& node : std::span(holders).subspan(first, 6))
      ASSERT_LE(++on_host[find_in_roster(ring.roster, node)->host()], 2);
  }
}

TEST(PlannerOfCodes, AJoinMovesOnlyTheNewNodesFragments) {
  auto ring = coded_ring(7, 7);
  const auto before = fragment_holders(ring);
  const auto added = ring.add(1'000).peer().node();
  ring.replan();
  const auto after = fragment_holders(ring);
  EXPECT_EQ(std::ranges::count(after, added), 768);
  for (std::size_t i = 0; i < after.size(); ++i) ASSERT_TRUE(after[i] == before[i] || after[i] == added);
  ring.replan();
  EXPECT_TRUE(fragment_holders(ring) == after);
}

TEST(PlannerOfCodes, ANodeThatReturnsGetsItsOwnSlotsBack) {
  auto ring = coded_ring(8, 8);
  const auto before = fragment_holders(ring);
  ring.roster.mutable_nodes(3)->set_state(wire::Roster::OUT);
  ring.replan();
  EXPECT_EQ(std::ranges::count(fragment_holders(ring), ring.roster.nodes(3).peer().node()), 0);
  for (auto& table : ring.tables) {
    table.version = table.epoch = 1;
    table = PlacementTable::parse(table.to_wire()).value();
  }
  ring.roster.mutable_nodes(3)->set_state(wire::Roster::IN);
  ring.replan();
  EXPECT_TRUE(fragment_holders(ring) == before);
}

TEST(PlannerOfCodes, ANodeWithAdoptedDisksGetsTheSlotsOfTheLostOne) {
  auto ring = coded_ring(8, 8);
  auto expected = fragment_holders(ring);
  const auto lost = ring.roster.nodes(3).peer().node();
  ring.roster.mutable_nodes(3)->set_state(wire::Roster::OUT);
  auto& heir = ring.add(1'000, "3");
  heir.set_replaces(lost);
  std::ranges::replace(expected, lost, heir.peer().node());
  ring.replan();
  EXPECT_EQ(fragment_holders(ring), expected);
}

TEST(PlannerOfCodes, WaitsForEnoughNodes) {
  auto ring = coded_ring(5, 5);
  EXPECT_EQ(ring.tables[0].layout, Layout());
  ring.add(1'000);
  ring.replan();
  auto expected = fragment_holders(ring);
  ring.roster.mutable_nodes(0)->set_state(wire::Roster::FORGOTTEN);
  ring.replan();
  EXPECT_TRUE(!expected.empty() && fragment_holders(ring) == expected);
  std::ranges::replace(expected, ring.roster.nodes(0).peer().node(), ring.add(1'000).peer().node());
  ring.replan();
  EXPECT_TRUE(fragment_holders(ring) == expected);
}

class PlannerOfRings : public testing::TestWithParam<int> {};

TEST_P(PlannerOfRings, FillsNodesEvenlyAndMovesLittle) {
  Planning ring(256);
  for (int node = 0; node < GetParam(); ++node) ring.add(8'000 + ring.rng.below(72'000));
  ring.replan();
  EXPECT_LE(ring.imbalance(), 1.02);
  EXPECT_EQ(ring.replan(), 0U);

  const auto added = ring.add(40'000).peer().node();
  const auto by_join = static_cast<double>(ring.replan()) / ring.slots()[added];
  EXPECT_LE(ring.imbalance(), 1.02);
  EXPECT_LE(by_join, 1.15);

  const auto held = ring.slots()[ring.roster.nodes(1).peer().node()];
  ring.roster.mutable_nodes(1)->set_state(wire::Roster::LEAVING);
  const auto by_leave = static_cast<double>(ring.replan()) / held;
  ring.roster.mutable_nodes()->DeleteSubrange(1, 1);
  EXPECT_LE(ring.imbalance(), 1.02);
  EXPECT_LE(by_leave, 1.15);
  fmt::print("{} nodes: fullest {:.4f}, join {:.3f}, leave {:.3f}\n", GetParam(), ring.imbalance(), by_join, by_leave);
}
INSTANTIATE_TEST_SUITE_P(Sizes, PlannerOfRings, testing::Values(3, 4, 6, 10, 30, 300));

TEST(Planner, SpreadsReplicasOverZonesAndThenHosts) {
  Planning ring(4);
  for (const auto* host : {"a", "a", "a", "a"}) ring.add(100, host, "x");
  ring.replan();
  EXPECT_EQ(ring.most_alike(&wire::Roster::Node::host), 3U);
  ring.add(1, "b", "x");
  ring.replan();
  EXPECT_EQ(ring.most_alike(&wire::Roster::Node::host), 2U);
  ring.add(1, "c", "y");
  ring.roster.set_paused(true);
  ring.replan();
  EXPECT_EQ(ring.most_alike(&wire::Roster::Node::host), 1U) << "a pause does not hold up what safety needs";
  EXPECT_EQ(ring.most_alike(&wire::Roster::Node::zone), 2U);
  ring.add(1, "d", "z");
  ring.replan();
  EXPECT_EQ(ring.most_alike(&wire::Roster::Node::zone), 1U);
  EXPECT_EQ(ring.replan(), 0U);
}

TEST(Planner, APauseStopsMovesButNotRepairs) {
  Planning ring(4);
  for (int node = 0; node < 4; ++node) ring.add(10);
  ring.replan();
  ring.roster.set_paused(true);
  ring.add(10);
  EXPECT_EQ(ring.replan(), 0U);
  const auto held = ring.slots()[ring.roster.nodes(0).peer().node()];
  ring.roster.mutable_nodes(0)->set_state(wire::Roster::OUT);
  EXPECT_EQ(ring.replan(), held);
}

TEST(Planner, SilenceNeverMakesABucketSmaller) {
  Planning ring(1);
  for (int node = 0; node < 3; ++node) ring.add(10);
  ring.replan();
  ring.roster.mutable_nodes(2)->set_state(wire::Roster::OUT);
  EXPECT_EQ(ring.replan(), 0U);
  EXPECT_EQ(ring.tables[0].rows[0].holders().size(), 3U);
}

TEST(Planner, ANodeThatReturnsGetsItsOwnBucketsBack) {
  Planning ring(1);
  for (int node = 0; node < 6; ++node) ring.add(10);
  ring.replan();
  auto& table = ring.tables[0];
  const auto away = ring.roster.nodes(3).peer().node();
  const auto own = table.held_by(table.index_of(away));
  ring.roster.mutable_nodes(3)->set_state(wire::Roster::OUT);
  ring.replan(false);
  wire::PlacementReport report;
  *report.mutable_from() = ring.roster.nodes(0).peer();
  report.set_settled(bitmap_of(~Buckets()));
  table = with_report(table, report);
  EXPECT_TRUE(table.listing(table.index_of(away)).none());
  ring.roster.mutable_nodes(3)->set_state(wire::Roster::IN);
  ring.replan();
  EXPECT_GE((own & table.held_by(table.index_of(away))).count(), own.count() * 9 / 10);
}

/// The node may have been a holder again since it was empty, and have the only replica of a block.
bool takes_late_release() {
  Planning ring(1);
  for (int node = 0; node < 4; ++node) ring.add(10);
  ring.replan(false);
  auto table = ring.tables[0];
  table.epoch = table.version = 7;
  wire::PlacementReport report;
  *report.mutable_from() = ring.roster.nodes(0).peer();
  report.set_released(bitmap_of(~Buckets()));
  report.set_epoch(7);
  EXPECT_NE(with_report(table, report).rows, table.rows);
  report.set_epoch(5);
  return with_report(table, report).rows != table.rows;
}

TEST(Planner, IgnoresAReportOfAnEarlierEpoch) {
  EXPECT_FALSE(takes_late_release());
  plant(Defect::late_release_accepted);
  EXPECT_TRUE(takes_late_release());
  plant(Defect::none);
}

TEST(PlacementTable, SurvivesTheWireAndRefusesWhatIsMalformed) {
  Planning ring(1);
  for (int node = 0; node < 5; ++node) ring.add(10);
  ring.replan(false);
  auto table = ring.tables[0];
  table.epoch = table.version = 1;
  auto sent = table.to_wire();
  EXPECT_EQ(PlacementTable::parse(sent)->rows, table.rows);
  sent.mutable_rows()->at(4) = 5;
  EXPECT_EQ(PlacementTable::parse(sent).code(), Errc::bad_message);
  sent = table.to_wire();
  sent.mutable_rows()->pop_back();
  EXPECT_EQ(PlacementTable::parse(sent).code(), Errc::bad_message);
}

}  // namespace
}  // namespace chordfs
