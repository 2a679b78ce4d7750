// Where replicas go, and how much fits (packaging/manual/deploy.md and packaging/manual/capacity.md).
#include <cmath>

#include "daemon/node/cluster/eviction.h"
#include "daemon/node/cluster/identities.h"
#include "daemon/node/placement/arc_members.h"
#include "daemon/node/planner/planner.h"
#include "tests/proto/cluster/maps.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

/// At first the nodes 0 to 2 hold every bucket.
class BlockPlan : public testing::Test {
 protected:
  BlockPlan() {
    roster_.set_replicas(3);
    table_ = first_table(0, {add().peer(), add().peer(), add().peer()});
  }
  wire::Roster::Node& add() {
    auto& added = *roster_.add_nodes();
    added.mutable_peer()->set_node(Uuid(1, static_cast<std::uint64_t>(roster_.nodes_size())).bytes());
    added.set_weight(1U << 30U);
    return added;
  }
  wire::Roster::Node& node(int number) { return *roster_.mutable_nodes(number); }
  NodeIndex index(int number) { return table_.index_of(node(number).peer().node()); }
  Buckets held_by(int number) { return table_.held_by(index(number)); }
  /// Returns true if a new epoch begins.
  bool replan() {
    const auto before = std::exchange(table_, plan(table_, roster_, 1));
    return needs_new_epoch(before, table_);
  }
  void report(int from, std::string* (wire::PlacementReport::*field)()) {
    wire::PlacementReport said;
    *said.mutable_from() = node(from).peer();
    *(said.*field)() = bitmap_of(Buckets().set(0));
    table_ = with_report(table_, said);
  }

  wire::Roster roster_;
  PlacementTable table_;
  const BucketRow& row_ = table_.rows[0];
};

TEST_F(BlockPlan, CountsAForgottenHolderAsALostReplicaUntilTheRepairIsDone) {
  add();
  node(0).set_state(wire::Roster::OUT);
  replan();
  EXPECT_TRUE(row_.is_listed(index(0)));
  EXPECT_EQ(row_.min_copies(), 2U);
  EXPECT_TRUE(awaits_settling(table_, row_));
  node(0).set_state(wire::Roster::FORGOTTEN);
  replan();
  EXPECT_EQ(index(0), PlacementTable::kNobody);
  EXPECT_EQ(row_.min_copies(), 1U);
  EXPECT_TRUE(awaits_settling(table_, row_));
  report(1, &wire::PlacementReport::mutable_settled);
  EXPECT_EQ(row_.min_copies(), 2U);
  EXPECT_EQ(table_.rows[1].min_copies(), 1U);
  roster_.set_replicas(1);
  replan();
  EXPECT_EQ(row_.min_copies(), 1U);
  roster_.set_replicas(3);
  replan();
  EXPECT_EQ(row_.min_copies(), 1U) << "blocks were acknowledged with one replica";
}

TEST_F(BlockPlan, DoesNotWaitForAnEvictedHolderWhenGoingDownToOneReplica) {
  const auto before = table_;
  roster_.set_replicas(1);
  node(2).set_state(wire::Roster::OUT);
  replan();
  EXPECT_TRUE(table_.listing(index(2)).none());
  EXPECT_TRUE(table_.listing(index(1)).all());
  table_ = before;
  node(1).set_state(wire::Roster::OUT);
  replan();
  EXPECT_TRUE((table_.listing(index(1)) & table_.listing(index(2))).all()) << "only these two may have a block";
}

TEST_F(BlockPlan, ListsANodeWithStrayBlocksUntilItReleasesThem) {
  add().set_state(wire::Roster::LEAVING);
  for (const int from : {3, 3, 0}) report(from, &wire::PlacementReport::mutable_strays);
  replan();
  report(0, &wire::PlacementReport::mutable_settled);
  report(0, &wire::PlacementReport::mutable_released);
  EXPECT_EQ(row_.formers().size(), 1U);
  EXPECT_EQ(table_.listing(index(3)), Buckets().set(0));
  report(3, &wire::PlacementReport::mutable_released);
  EXPECT_TRUE(row_.formers().empty());
}

TEST_F(BlockPlan, BeginsAnEpochForAnEvictionANewHolderOrANewCode) {
  EXPECT_FALSE(replan());
  node(0).set_state(wire::Roster::OUT);
  EXPECT_TRUE(replan());
  EXPECT_TRUE(held_by(0).all());
  EXPECT_FALSE(replan());
  add();
  EXPECT_TRUE(replan());
  roster_.set_layout(Layout{2, 1}.number());
  EXPECT_TRUE(replan());
  EXPECT_NE(row_.slots()[2], table_.rows[1].slots()[2]) << "the nodes take turns with the parity";
  const auto before = table_;
  table_.rows[0] = BucketRow(row_.holders(), row_.formers(), {}, 2, table_.rows[1].slots());
  EXPECT_TRUE(needs_new_epoch(before, table_));
}

TEST_F(BlockPlan, MovesNothingWhileAHolderHasNotReportedItsWeight) {
  node(0).set_weight(0);
  add();
  add();
  EXPECT_FALSE(replan());
  node(1).set_state(wire::Roster::OUT);
  EXPECT_TRUE(replan());
  EXPECT_TRUE(held_by(0).all());
  EXPECT_TRUE(held_by(1).none());
  EXPECT_EQ(row_.holders().size(), 3U);
}

TEST_F(BlockPlan, GivesReplicasToTheNodeThatHasTheirDisksAlsoDuringAPause) {
  for (int i = 0; i < 3; ++i) add();
  replan();
  const auto own = held_by(5);
  roster_.set_paused(true);
  add().set_replaces(node(5).peer().node());
  EXPECT_FALSE(replan()) << "the old node is not out";
  node(5).set_state(wire::Roster::OUT);
  replan();
  EXPECT_EQ(held_by(6), own);
  node(6).set_state(wire::Roster::OUT);
  replan();
  ASSERT_TRUE(held_by(6).none());
  add().set_replaces(node(6).peer().node());
  replan();
  EXPECT_GE((held_by(7) & own).count(), own.count() * 3 / 4);
}

TEST_F(BlockPlan, ForgetsSlotHintsOfAnEarlierCode) {
  add();
  add();
  roster_.set_layout(Layout{2, 2}.number());
  replan();
  node(0).set_state(wire::Roster::OUT);
  replan();
  replan();
  ASSERT_FALSE(table_.slot_hints.empty());
  roster_.set_layout(Layout{2, 1}.number());
  replan();
  EXPECT_TRUE(table_.slot_hints.empty());
}

TEST(OtherDomains, AreSoughtOnlyWhereTheNearNodesLackThem) {
  auto at = [number = 0](const char* zone, const char* host) mutable {
    Candidate one{.peer = {}, .zone = zone, .host = host};
    one.peer.set_node(std::to_string(++number));
    return one;
  };
  std::vector near{at("x", "a"), at("x", "a"), at("y", "b")};
  const auto takes = [&](const Candidate& far) { return !from_other_domains(near, {far}, 3).empty(); };
  EXPECT_TRUE(takes(at("x", "c")));
  EXPECT_FALSE(takes(at("x", "a")));
  near.push_back(at("y", "c"));
  EXPECT_FALSE(takes(at("x", "d")));
  auto far = at("z", "d");
  EXPECT_TRUE(takes(far));
  near.push_back(far);
  EXPECT_FALSE(lacks_domains(near, 3));
  near.back().leaving = true;
  EXPECT_TRUE(lacks_domains(near, 3));
  far = at("", "");
  far.is_known = false;
  EXPECT_FALSE(takes(far));
  near.insert(near.begin(), far);
  EXPECT_THAT(choose(near, 3), testing::Each(testing::Property(&wire::Peer::node, testing::Ne(far.peer.node()))));
}

TEST(OtherDomains, AFarHostGetsAReplicaAndKeepsItThroughAFailover) {
  std::optional<Cluster::Index> far;
  Cluster bed(9, {.arc_bits = 0, .evict_after = 1h, .configure = [&](auto node, NodeConfig& config) {
                    config.host = far == node ? "b" : "a";
                  }});
  far = std::ranges::max(bed.order, {}, [&](auto node) {
    std::set<Id> distances;
    for (const auto& view : bed.ring.node(node)->ring()->members()) distances.insert(view.self.id - ArcMap(0).point(0));
    return *distances.begin();
  });
  ASSERT_FALSE(bed.is_voter(*far));
  bed.reboot({*far});
  bed.wait(30s);
  ASSERT_TRUE(bed.is_voter(*far));
  const auto replica = bed.raft(*far).self();
  bed.reboot({bed.leader()});
  ASSERT_TRUE(bed.is_voter(*far));
  EXPECT_TRUE(bed.raft(*far).self() == replica);
}

TEST(Capacity, CountsEachBlockOnceDuringAConversion) {
  const Layout code{4, 2};
  auto map = map_of(".......", code);
  map.nodes[6].state = ClusterNode::State::out;
  map.nodes[6].answers = false;
  std::vector<wire::Status> nodes(6);
  for (auto& node : nodes) {
    auto& blocks = *node.mutable_blocks();
    blocks.set_bytes(50);
    blocks.add_fragments()->set_layout(code.number());
    blocks.mutable_fragments(0)->set_bytes(30);
    for (const auto bytes : {0U, 0U, 15U, 15U, 10U}) blocks.add_codable_bytes(bytes);
  }
  const auto outlook = Outlook::of(map, StoredBytes::of(map, nodes));
  EXPECT_NEAR(static_cast<double>(outlook.file_bytes), 120 + 40, 1);
  EXPECT_NEAR(static_cast<double>(outlook.stored_bytes), 140 * 1.5 + 20 * 3, 1);
  EXPECT_EQ(outlook.usable_bytes, 600U * 160 / 270);
  EXPECT_EQ(unconverted_bytes(nodes[0].blocks(), code), 10U);
  EXPECT_EQ(unconverted_bytes(nodes[0].blocks(), {2, 1}), 45U);
}

TEST(Capacity, FallsBackToReplicasWithoutTheWriteQuorumOfACode) {
  EXPECT_EQ(map_of(".....").what_fits({4, 2}, &ClusterNode::weight), 400U);
  EXPECT_EQ(map_of("....").what_fits({4, 2}, &ClusterNode::weight), 133U);
  EXPECT_TRUE(has_space_without(map_of("...."), {"0"}));
  EXPECT_FALSE(has_space_without(map_of("abbcc"), {"0"}));
}

TEST(Capacity, OfASharedFilesystemIsSplitForChecksToo) {
  const std::vector nodes(
      2, with_fields<wire::Status>(
             "host: 'h' blocks { weight: 700 disks { state: 'active' pool: 7 free: 600 block_bytes: 100 } }"));
  EXPECT_EQ(ClusterMap::of(nodes).nodes.at(1).weight, 400U);
}

TEST(Tolerances, AreThoseOfTheWeakerOfReplicasAndCode) {
  auto map = map_of("......");
  map.replicas = 5;
  const auto replicated = safety_of(map);
  EXPECT_TRUE(may_wait_for(map, {"0", "1", "2"}));
  map.layout = {2, 1};
  EXPECT_FALSE(may_wait_for(map, {"0", "1"}));
  EXPECT_THAT(given_up(replicated, safety_of(map)),
              testing::ElementsAre("the data would survive the loss of 1 node instead of 4",
                                   "service would survive the loss of 1 node instead of 2"));
  EXPECT_FALSE(exposes_data(replicated, safety_of(map)));
  EXPECT_TRUE(exposes_data({.data = {1, 1, 0}}, {.data = {1, 0, 0}}));
  EXPECT_TRUE(exposes_data({.data = {1, 0, 0}}, {}));
  EXPECT_FALSE(exposes_data({}, {}));
}

TEST(Tolerances, AFailedNodeIsEvictedAtOnceAlsoIfItWasAwayBeforeTheMaintenance) {
  auto map = map_of(".....");
  map.nodes[0].maintenance_left = 1h;
  EXPECT_THAT(nodes_to_evict(map, {{"0", 10s}, {"1", 30s}}, 60s), testing::ElementsAre("1"));
  EXPECT_THAT(nodes_to_evict(map, {{"2", 10s}, {"1", 30s}}, 60s), testing::IsEmpty());
}

TEST(NewIdentities, EvenOutTheCircleAmongMembersAndOtherNewcomers) {
  World world(1);
  Identities identities(world.runtime());
  wire::Roster roster;
  // One node stays, one is about to be replaced, and the others are out.
  for (std::uint16_t port = 1; port < 9; ++port) {
    auto& node = *roster.add_nodes();
    *node.mutable_peer() = to_peer(Uuid(1, port), {"h", port});
    if (port > 2) node.set_state(wire::Roster::OUT);
  }
  const auto first = position_id(Uuid(1, 1), 0);
  std::set<long> sixteenths;
  for (std::uint16_t port = 2; port < 5; ++port) {
    wire::IdentityRequest request;
    *request.mutable_at() = to_peer(Uuid(), {"h", port});
    Uuid chosen;
    ASSERT_TRUE(Uuid::parse(
        world.run(identities.choose(request, roster, {ArcMap(8), 1, 1})).value().header.identity().node(), chosen));
    sixteenths.insert(std::lround(static_cast<double>((position_id(chosen, 0) - first).top()) / 0x1p60));
  }
  EXPECT_THAT(sixteenths, testing::ElementsAre(4, 8, 12));
}

TEST(NewIdentities, AreAwaitedForAWhileAndThenDrawn) {
  for (const bool is_chosen : {true, false}) {
    std::string labels;
    Cluster bed(1, {.arc_bits = 4, .positions = 1, .replicas = 1, .configure = [](auto, NodeConfig& config) {
                      config.zone = "z";
                      config.host = "h";
                    }});
    bed.refuse([&](const wire::Request& request) {
      if (request.has_identity()) labels = request.identity().zone() + request.identity().host();
      return request.has_identity();
    });
    bed.ring.add_node({0});
    bed.wait(20s);
    EXPECT_FALSE(bed.ring.serving(1));
    EXPECT_EQ(labels, "zh");
    if (is_chosen) bed.refuse({});
    ASSERT_EQ(bed.ring.settle(60s), "");
    if (is_chosen) EXPECT_EQ(bed.status(1).arcs_size(), 8);
  }
}

}  // namespace
}  // namespace chordfs
