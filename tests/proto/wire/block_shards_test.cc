#include "proto/wire/block_shards.h"

#include <gtest/gtest.h>

namespace chordfs {
namespace {

/// Each pair has a node and a slot of the code 2+2.
BlockShards coded_on(std::initializer_list<std::pair<NodeIndex, std::uint8_t>> places) {
  BlockShards block;
  for (const auto& [node, slot] : places)
    block.shards.push_back({.node = node, .shard = {{2, 2}, slot}, .length = 49'152});
  return block;
}

TEST(BlockShards, TheMarginCountsNeitherASlotNorANodeTwice) {
  EXPECT_EQ(coded_on({{0, 0}, {1, 1}, {2, 2}, {3, 3}}).margin(), 2);
  EXPECT_EQ(coded_on({{0, 0}, {1, 1}, {2, 2}, {3, 2}}).margin(), 1);
  EXPECT_EQ(coded_on({{0, 0}, {1, 1}, {2, 2}, {2, 3}}).margin(), 1);
  EXPECT_EQ(coded_on({{0, 0}, {0, 1}, {1, 0}, {2, 2}, {3, 3}}).margin(), 2);
  EXPECT_EQ(coded_on({{0, 0}, {0, 1}}).margin(), 0);
  EXPECT_EQ(coded_on({{0, 0}, {1, 0}}).margin(), -1);
}

TEST(BlockShards, FragmentsOfDifferentCodesDoNotAddUp) {
  auto block = coded_on({{0, 0}});
  block.shards.push_back({.node = 1, .shard = {{2, 1}, 1}, .length = 49'152});
  EXPECT_EQ(block.margin(), -1);
}

TEST(BlockShards, PaddingMakesNoBlockLongEnoughForACode) {
  const PlacementTable table{.layout = {3, 1}};
  auto block = coded_on({{0, 0}, {1, 1}});
  EXPECT_EQ(block.wanted_layout(table), Layout());
  block.shards.push_back({.node = 2, .length = 98'304});
  EXPECT_EQ(block.wanted_layout(table), table.layout);
  block.shards.pop_back();
  block.shards.push_back({.node = 3, .shard = {table.layout}, .length = 32'768});
  EXPECT_EQ(block.wanted_layout(table), table.layout);
}

}  // namespace
}  // namespace chordfs
