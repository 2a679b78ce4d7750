#include "fuse/fs/cache/owned.h"

#include <gtest/gtest.h>

#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/entries/plan.h"
#include "tests/local_client.h"
#include "tools/sim/world/world.h"

namespace chordfs::fs {
namespace {

constexpr ArcNumber kArc = 1;
constexpr std::size_t kBytesMax = 20'000;

class OwnedTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world.run(client.open_session("test")));
    auto inode = new_inode(wire::FILE_DIRECTORY);
    top = inode.attr().ino();
    inode.mutable_attr()->set_writer(client.last_session());
    owned.adopt(std::move(inode), 1);
  }
  wire::Inode new_inode(wire::FileType type) {
    wire::Inode inode;
    auto& attr = *inode.mutable_attr();
    attr.set_ino(client.new_ino(kArc));
    attr.set_type(type);
    attr.set_mode(0755);
    attr.set_nlink(type == wire::FILE_DIRECTORY ? 2 : 1);
    attr.set_version(1);
    return inode;
  }
  /// Returns the new inode's number, or 0 if this is for the arc.
  Ino make(Ino dir, std::string name, wire::FileType type, std::string contents = {}) {
    auto inode = new_inode(type);
    if (type == wire::FILE_DIRECTORY) inode.mutable_attr()->set_parent(dir);
    if (!contents.empty()) {
      auto& xattr = *inode.add_xattrs();
      xattr.set_name("user.contents");
      xattr.set_value(std::move(contents));
    }
    const auto ino = inode.attr().ino();
    auto transaction = plan_make(partitions, {dir, std::move(name)}, std::move(inode), false);
    const auto answer = owned.take(transaction);
    return answer && answer->error() == 0 ? ino : 0;
  }

  /// Of a file in a directory that had names in it.
  wire::Attr adopt_filled(Ino dir, const std::vector<std::string>& names) {
    auto inode = new_inode(wire::FILE_DIRECTORY);
    inode.mutable_attr()->set_ino(dir);
    inode.mutable_attr()->set_writer(client.last_session());
    std::vector<wire::DirEntry> entries;
    wire::Attr first;
    for (const auto& name : names) {
      const auto file = new_inode(wire::FILE_REGULAR).attr();
      if (entries.empty()) first = file;
      auto& entry = entries.emplace_back();
      entry.set_name(name);
      entry.set_ino(file.ino());
      entry.set_type(file.type());
    }
    owned.adopt(std::move(inode), entries, 1);
    first.set_writer(client.last_session());
    first.set_written_as(1);
    return first;
  }
  std::optional<wire::Answer> unlink(Ino dir, const std::string& name, Ino ino) {
    auto plan = plan_unlink(partitions, {dir, name}, {ino, wire::FILE_REGULAR}, wire::UnlinkInode::ANY);
    last = *std::move(plan);
    return owned.take(last);
  }

  World world{1};
  LocalRing ring;
  LocalClient client{world.runtime(), ring};
  Partitions partitions{client};
  Owned owned{client, kBytesMax, [](Ino) { return false; }};
  Ino top = 0;
  wire::Transaction last;  ///< As the arc is told of it.
};

TEST_F(OwnedTest, WhatIsMadeInADirectoryIsOwnedToo) {
  const auto dir = make(top, "dir", wire::FILE_DIRECTORY);
  ASSERT_NE(dir, 0);
  EXPECT_TRUE(owned.owns(dir));
  const auto file = make(dir, "file", wire::FILE_REGULAR);
  EXPECT_TRUE(owned.knows(file));
  EXPECT_FALSE(owned.owns(file));
  EXPECT_EQ(make(dir, "file", wire::FILE_REGULAR), 0) << "the name is taken";
  EXPECT_EQ(make(client.new_ino(kArc), "file", wire::FILE_REGULAR), 0) << "another directory";
}

TEST_F(OwnedTest, WithoutMemoryTheDirectoryIsGivenUpThatWasFilledLongestAgo) {
  const auto first = make(top, "first", wire::FILE_DIRECTORY);
  const auto second = make(top, "second", wire::FILE_DIRECTORY);
  const auto empty = make(top, "empty", wire::FILE_DIRECTORY);
  EXPECT_FALSE(owned.superfluous());
  for (int i = 0; i < 4; ++i) make(first, std::to_string(i), wire::FILE_REGULAR, std::string(4000, 'x'));
  for (int i = 0; i < 4; ++i) make(second, std::to_string(i), wire::FILE_REGULAR, std::string(4000, 'x'));
  ASSERT_TRUE(owned.superfluous());
  EXPECT_EQ(*owned.superfluous(), top);
  owned.give_up(top, false);
  ASSERT_EQ(*owned.superfluous(), first);
  const auto given_up = owned.give_up(first, false);
  EXPECT_EQ(given_up.inodes.size(), 5) << "and its files";
  EXPECT_FALSE(owned.superfluous());
  EXPECT_TRUE(owned.owns(second));
  EXPECT_TRUE(owned.owns(empty)) << "to give it up would make no room";
}

TEST_F(OwnedTest, OfWhatWasThereBeforeOnlyNamesChangeHereAndOnlyOfWhatIsReserved) {
  const auto dir = client.new_ino(kArc);
  const auto file = adopt_filled(dir, {"file", "other"});
  EXPECT_FALSE(unlink(dir, "file", file.ino())) << "somebody else may have it open, and see its number of names";
  EXPECT_EQ(owned.to_reserve(dir, "file", 1), std::vector<Ino>{file.ino()});
  owned.reserved(dir, file);
  EXPECT_TRUE(owned.to_reserve(dir, "file", 1).empty());

  wire::SetAttr set;
  set.set_ino(file.ino());
  wire::Transaction transaction;
  transaction.add_parts()->set_arc(kArc);
  *transaction.mutable_parts(0)->add_steps()->mutable_set_attr() = set;
  EXPECT_FALSE(owned.take(transaction)) << "not all of the file is here";
  EXPECT_EQ(owned.concerned(transaction), std::vector<Ino>{file.ino()}) << "the directory stays this mount's own";

  const auto answer = unlink(dir, "file", file.ino());
  ASSERT_TRUE(answer && answer->error() == 0);
  EXPECT_EQ(last.parts(0).owned_size(), 2) << "the arc does it only if both still are this mount's";
  EXPECT_FALSE(owned.is_reserved(file.ino()));
}

TEST_F(OwnedTest, AReservedFileIsGivenUpWithItsDirectoryOrAlone) {
  const auto dir = client.new_ino(kArc);
  const auto file = adopt_filled(dir, {"file"});
  owned.reserved(dir, file);
  EXPECT_EQ(owned.give_up(file.ino(), true).steps.at(kArc).size(), 1);
  EXPECT_TRUE(owned.owns(dir));
  owned.reserved(dir, file);
  const auto given_up = owned.give_up(dir, true);
  EXPECT_EQ(given_up.inodes, std::vector<Ino>{dir}) << "what is known of the file is leased";
  EXPECT_EQ(given_up.steps.at(kArc).size(), 2);
}

TEST_F(OwnedTest, ANewNameInADirectoryThatOthersKnowIsCertainBeforeAProgramHearsOfIt) {
  const auto dir = client.new_ino(kArc);
  adopt_filled(dir, {"file"});
  const auto make_lock = [&](Ino where) {
    auto inode = new_inode(wire::FILE_REGULAR);
    return plan_make(partitions, {where, "lock"}, std::move(inode), false);
  };
  EXPECT_TRUE(owned.is_certain(make_lock(dir)));
  EXPECT_FALSE(owned.is_certain(make_lock(top)));
}

}  // namespace
}  // namespace chordfs::fs
