// Contents of small files, in a record of their own.
#include <gtest/gtest.h>

#include "proto/tree/records/keys.h"
#include "proto/tree/records/state.h"
#include "tests/proto/tree/world.h"

namespace chordfs::tree_test {

class SmallContents : public ::testing::Test {
 protected:
  void SetUp() override { run({create(10), insert(kRootIno, "f", 10), write_piece(10, 0, text)}); }
  void run(StepList steps) {
    EXPECT_EQ(world.refused(std::move(steps)), Errc::ok);
    EXPECT_EQ(world.broken() + world.strange_records(), "");
  }
  void upgrade() {
    wire::Operation operation;
    operation.mutable_raise_level()->set_level(kLevelCurrent);
    ASSERT_EQ(error_of(world.apply(0, operation)), Errc::ok);
  }
  void put_apart() {
    upgrade();
    run({write_piece(10, 0, text)});
    ASSERT_TRUE(apart());
  }
  bool apart() const { return world.records(0).get(tree::contents_key(10)).has_value(); }
  std::string contents() const { return world.get_inode(10, true).inode().inline_data(); }

  const std::string text = std::string(kInlineBytesMax, 'x');
  World world{0, kLevelFirst};
};

TEST_F(SmallContents, StayInTheInodeUntilTheyAreWrittenAtTheNewLevel) {
  EXPECT_FALSE(apart());
  upgrade();
  run({moved(10)});
  EXPECT_EQ(contents(), text);
  run({write_piece(10, 0, "y")});
  EXPECT_TRUE(apart());
  EXPECT_LT(world.records(0).get(tree::inode_key(10))->size(), tree::kContentsInRecordMax);
  EXPECT_EQ(contents(), "y" + text.substr(1));
  EXPECT_EQ(world.read_map(10).inode().inline_data(), contents());
}

TEST_F(SmallContents, OutlastChangesOfNamesAndAttributes) {
  put_apart();
  run({link(10), insert(kRootIno, "g", 10)});
  run({moved(10), chmod(10, 0600), set_xattr(10, "user.a", "b")});
  EXPECT_EQ(contents(), text);
}

TEST_F(SmallContents, GoBackIntoTheInodeWhenFewAreLeft) {
  put_apart();
  run({moved(10), resize(10, tree::kContentsInRecordMax)});
  EXPECT_FALSE(apart());
  EXPECT_EQ(contents(), text.substr(0, tree::kContentsInRecordMax));
}

TEST_F(SmallContents, BecomeAnExtentWhenTheFileGrows) {
  put_apart();
  run({write_extents(10, {loose(10'000, "more")})});
  EXPECT_FALSE(apart());
  EXPECT_EQ(world.read_map(10).extents(0).data(), text);
}

TEST_F(SmallContents, GoWithTheInode) {
  put_apart();
  run({remove(kRootIno, "f", 10), unlink(10)});
  EXPECT_EQ(contents(), text);
  EXPECT_EQ(error_of(world.purge(10)), Errc::ok);
  EXPECT_FALSE(apart());
}

}  // namespace chordfs::tree_test
