// The definitions of storage classes, and the class in a block's identifier.
#include "proto/wire/storage_class.h"

#include <gtest/gtest.h>

#include "proto/wire/block_id.h"

namespace chordfs {
namespace {

TEST(BlockId, TheClassChangesNeitherSessionNorNumber) {
  for (const ClassNumber number : {0U, 1U, kClassesMax - 1}) {
    const auto id = block_id(7, ~std::uint64_t{0}, kBlockNumberMax, number);
    EXPECT_EQ(class_of_block(id), number);
    EXPECT_EQ(session_of_block(id), ~std::uint64_t{0});
    EXPECT_EQ(number_in_block(id), kBlockNumberMax);
  }
}

TEST(TableId, TheDefaultClassKeepsTheNumbersOfEarlierVersions) {
  EXPECT_EQ(TableId(65'535).number(), 65'535U);
  EXPECT_EQ(TableId::from_number(0x2'0007), TableId(7, 2));
  EXPECT_FALSE(TableId::from_number(0x10'0000).is_among(256));
}

TEST(StorageClasses, AgeingFollowsTheChainAndHasNoCycle) {
  StorageClasses classes;
  extend_classes(classes, 4);
  for (const int number : {1, 2}) {
    classes[number].set_then(number + 1);
    classes[number].set_after_seconds(100ULL * number);
  }
  EXPECT_TRUE(check_classes(classes));
  EXPECT_EQ(aged_class(classes, 1, 99), 1U);
  EXPECT_EQ(aged_class(classes, 1, 100), 2U);
  EXPECT_EQ(aged_class(classes, 1, 200), 3U);
  EXPECT_FALSE(ages_into(classes, 2, 1));
  classes[3].set_then(1);
  classes[3].set_after_seconds(1);
  EXPECT_EQ(check_classes(classes).code(), Errc::invalid);
}

TEST(StorageClasses, ThoseThatARecoveryHasLostReturnUnderFreeNames) {
  StorageClasses settings, roster;
  extend_classes(settings, 2);
  extend_classes(roster, 3);
  settings[1].set_name("fast");
  roster[2].set_name("fast");
  roster[2].set_tag("ssd");
  append_missing(settings, roster);
  EXPECT_TRUE(check_classes(settings));
  EXPECT_EQ(class_name(settings, 2), "fast_");
  EXPECT_EQ(class_tag(settings, 2), "ssd");
}

TEST(StorageClasses, OnlyANodeThatHasReportedItsTagsIsIneligible) {
  wire::Roster roster;
  extend_classes(*roster.mutable_classes(), 2);
  roster.mutable_classes(1)->set_tag("ssd");
  for (const auto* tag : {"ssd", "hdd"}) {
    auto& space = *roster.add_nodes()->add_tags();
    space.set_tag(tag);
    space.set_weight(5);
  }
  roster.add_nodes();
  const auto seen = roster_for(roster, 1);
  EXPECT_EQ(seen.nodes(0).weight(), 5U);
  EXPECT_EQ(seen.nodes(1).weight(), 0U);
  EXPECT_TRUE(seen.nodes(1).is_ineligible());
  EXPECT_FALSE(seen.nodes(2).is_ineligible());
}

}  // namespace
}  // namespace chordfs
