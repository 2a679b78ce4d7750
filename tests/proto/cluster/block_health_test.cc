// What `chordfs status` concludes from the surveys of six nodes under 4+2.
#include "proto/overview/block_health.h"

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <string>

#include "daemon/node/planner/planner.h"

namespace chordfs {
namespace {

class BlockHealthTest : public testing::Test {
 protected:
  BlockHealthTest() {
    wire::Roster roster;
    roster.set_number(1);
    roster.set_replicas(3);
    roster.set_layout(Layout{4, 2}.number());
    for (std::uint64_t i = 1; i <= surveys.size(); ++i) {
      auto& node = *roster.add_nodes();
      node.mutable_peer()->set_node(Uuid(i, i).bytes());
      node.set_weight(1U << 30U);
    }
    table = plan(first_table(0, {roster.nodes(0).peer()}), roster, 1);
    for (auto& survey : surveys) survey.set_epoch(table.epoch);
  }

  BlockHealth health() const {
    std::map<std::string, const wire::BlockStatus::Survey*> said;
    for (std::size_t i = 0; i < surveys.size(); ++i) said[table.nodes[i].peer().node()] = &surveys.at(i);
    return {table, said};
  }

  PlacementTable table;
  std::array<wire::BlockStatus::Survey, 6> surveys;
};

TEST_F(BlockHealthTest, ANodeThatReachesFewOthersCostsOneFragment) {
  EXPECT_EQ(health().margin_without({}), 2);
  auto& cut_off = surveys[0];
  cut_off.set_lacking(bitmap_of(~Buckets()));
  cut_off.add_margins(bitmap_of(~Buckets()));
  for (std::size_t i = 1; i < 5; ++i) cut_off.add_silent(table.nodes[i].peer().node());
  EXPECT_EQ(health().margin_without({}), 1);
}

TEST(BlockHealthOfAClass, CountsOnlyHoldersThatTakeNewBlocks) {
  const auto tolerance = [](TableId id, std::uint64_t holders, bool has_ineligible, std::uint64_t sole_voter = 0) {
    std::vector<wire::Peer> peers(holders);
    for (std::uint64_t i = 0; i < holders; ++i) peers[i].set_node(Uuid(i + 1, 1).bytes());
    auto table = first_table(id, peers);
    table.nodes.put(0, peers[0], wire::Roster::IN, has_ineligible);
    wire::BlockStatus::Survey survey;
    survey.set_epoch(table.epoch);
    std::map<std::string, const wire::BlockStatus::Survey*> said;
    for (const auto& peer : peers) said[peer.node()] = &survey;
    return BlockHealth(table, said, sole_voter == 0 ? "" : Uuid(sole_voter, 1).hex()).tolerance_without({});
  };
  EXPECT_EQ(tolerance({0, 1}, 3, false), 1);
  EXPECT_EQ(tolerance({0, 1}, 3, true), 0);
  EXPECT_EQ(tolerance({0, 1}, 2, false), 0);
  EXPECT_EQ(tolerance(0, 2, false, 1), 1);
  EXPECT_EQ(tolerance(0, 2, false, 3), 0) << "the only voter is no holder";
  EXPECT_EQ(tolerance(0, 2, false), 0) << "with several voters a put needs both holders";
}

TEST(BlockHealthOfAClass, ASingleReplicaIsUnreachableWhileItsNewHolderIsEmpty) {
  wire::Roster roster;
  roster.set_number(1);
  roster.set_replicas(1);
  for (std::uint64_t i = 1; i <= 2; ++i) {
    auto& node = *roster.add_nodes();
    node.mutable_peer()->set_node(Uuid(i, i).bytes());
    node.set_weight(1U << 30U);
  }
  roster.mutable_nodes(0)->set_state(wire::Roster::OUT);
  const auto table = plan(first_table(0, {roster.nodes(0).peer()}), roster, 1);
  wire::BlockStatus::Survey empty;
  empty.set_epoch(table.epoch);
  empty.set_lacking(bitmap_of(~Buckets()));
  std::map<std::string, const wire::BlockStatus::Survey*> said{{roster.nodes(1).peer().node(), &empty}};
  EXPECT_TRUE(BlockHealth(table, said).is_unreachable());
  said[roster.nodes(0).peer().node()] = nullptr;
  EXPECT_FALSE(BlockHealth(table, said).is_unreachable());
}

TEST_F(BlockHealthTest, AnArcWithALostBlockIsNotWhole) {
  EXPECT_TRUE(health().has_all(3));
  surveys[2].set_has_lost_blocks(true);
  EXPECT_FALSE(health().has_all(3));
}

}  // namespace
}  // namespace chordfs
