#include <gtest/gtest.h>

#include <functional>

#include "proto/tree/lifetime/sessions.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {
namespace {

/// A batch for arc 0 carries one for arc 1. Each creates a file.
struct Group {
  explicit Group(std::uint32_t level = kLevelCurrent) : world(1, level) {
    *carrier.mutable_identity() = identity(world.open_session(), 1);
    *carrier.mutable_execute() = part(0, {create(world.ino(0, 100))});
    carrier.mutable_execute()->set_group(1);
    auto& sibling = *carrier.mutable_execute()->add_siblings();
    sibling.set_seq(2);
    *sibling.mutable_part() = part(1, {create(world.ino(1, 100))});
    sibling.mutable_part()->set_group(1);
  }
  auto keys() const {
    wire::Query query;
    query.mutable_list_redo();
    return world.query(0, query).redo_keys();
  }
  Errc cut() {
    wire::Operation operation;
    operation.mutable_cut()->set_number(1);
    return error_of(world.apply(0, operation));
  }

  World world;
  wire::Operation carrier;
};

TEST(RedoRecords, RepeatTheSiblingOnceAndHoldUpSnapshotsUntilTheyAreForgotten) {
  Group group;
  auto& world = group.world;
  ASSERT_EQ(error_of(world.apply(0, group.carrier)), Errc::ok);
  ASSERT_EQ(group.keys().size(), 1);
  EXPECT_EQ(world.strange_records(), "");
  EXPECT_EQ(group.cut(), Errc::busy);

  wire::Query get, check;
  *get.mutable_get_redo() = *check.mutable_check_redo() = group.keys()[0];
  EXPECT_FALSE(world.query(1, check).is_redone());
  for (int attempt = 0; attempt < 2; ++attempt)
    EXPECT_EQ(error_of(world.apply(1, world.query(0, get).redo())), Errc::ok);
  EXPECT_TRUE(world.query(1, check).is_redone());
  EXPECT_EQ(error_of(world.get_inode(world.ino(1, 100))), Errc::ok);

  wire::Operation forget;
  *forget.mutable_forget_redo()->mutable_keys() = group.keys();
  EXPECT_EQ(error_of(world.apply(0, forget)), Errc::ok);
  EXPECT_EQ(error_of(world.apply(0, group.carrier)), Errc::ok);
  EXPECT_TRUE(group.keys().empty());
  EXPECT_EQ(group.cut(), Errc::ok);
}

TEST(RedoRecords, AreNotLeftByARefusedBatch) {
  Group group;
  *group.carrier.mutable_execute()->add_steps() = remove(kRootIno, "missing", 7);
  EXPECT_NE(error_of(group.world.apply(0, group.carrier)), Errc::ok);
  EXPECT_TRUE(group.keys().empty());
}

TEST(RedoRecords, AreNotWrittenAtAReleasedLevel) {
  Group group(feature::kBatchGroups.first_level - 1);
  EXPECT_EQ(error_of(group.world.apply(0, group.carrier)), Errc::ok);
  EXPECT_TRUE(group.keys().empty());
}

TEST(RedoRecords, AreRefusedForASiblingThatNoArcCouldAnswer) {
  const std::vector<std::function<void(wire::Sibling&)>> faults{
      [](auto& sibling) { sibling.set_seq(0); },
      [](auto& sibling) { sibling.set_seq(1 + tree::kSessionWindow); },
      [](auto& sibling) { sibling.mutable_part()->set_arc(0); },
      [](auto& sibling) { sibling.mutable_part()->set_arc(2); },
      [](auto& sibling) { sibling.mutable_part()->clear_group(); },
      [](auto& sibling) { sibling.mutable_part()->add_siblings(); }};
  for (const auto& spoil : faults) {
    Group group;
    spoil(*group.carrier.mutable_execute()->mutable_siblings(0));
    EXPECT_EQ(error_of(group.world.apply(0, group.carrier)), Errc::invalid);
    EXPECT_TRUE(group.keys().empty());
  }
}

}  // namespace
}  // namespace chordfs::tree_test
