#include "proto/tree/lifetime/trash.h"

#include <map>

#include "proto/wire/block_id.h"
#include "tests/proto/tree/named_world.h"

namespace chordfs::tree_test {

class TrashRecords : public NamedWorld {
 protected:
  std::vector<wire::Removal> removals() const {
    wire::Query query;
    query.mutable_list_removals()->set_dir(kRootIno);
    const auto answer = world_.query(0, query);
    return {answer.removals().begin(), answer.removals().end()};
  }
  void purge(std::uint64_t ino, std::int64_t keep_after) {
    wire::Operation operation;
    operation.mutable_purge()->add_inos(ino);
    operation.mutable_purge()->set_keep_after(keep_after);
    EXPECT_EQ(error_of(world_.apply(world_.arc_of(ino), operation)), Errc::ok);
  }
  void expire(std::int64_t before, ClassNumber list = kDefaultClass) {
    wire::Operation operation;
    operation.mutable_expire()->set_storage_class(list);
    operation.mutable_expire()->set_before(before);
    for (std::uint32_t arc = 0; arc < world_.arc_count(); ++arc) world_.apply(arc, operation);
  }
  bool exists(std::uint64_t ino) const { return error_of(world_.get_inode(ino)) == Errc::ok; }
};

TEST_F(TrashRecords, ARemovedFileComesBackWithItsContents) {
  const auto file = make(1, kRootIno, "f");
  grow(file, 0, 1);
  remove_name(kRootIno, "f");
  purge(file, 0);
  ASSERT_EQ(removals().size(), 1U);
  EXPECT_EQ(removals()[0].ino(), file);
  EXPECT_EQ(removals()[0].uid(), 7U);
  EXPECT_EQ(usage(1).trash().bytes(), kMegabyte);
  EXPECT_EQ(usage(1).bytes(), 0U) << "the trash counts as free";
  EXPECT_EQ(error_of(world_.execute(1, {link(file)})), Errc::not_found) << "ln does not revive";

  add_link(file, kRootIno, "f", true);
  EXPECT_EQ(usage(1).trash().inodes(), 0U);
  expire(world_.now + 1000);
  EXPECT_EQ(world_.read_map(file).extents_size(), 1);
  EXPECT_EQ(sum(kRootIno), std::pair(kMegabyte, std::uint64_t{1}));
}

TEST_F(TrashRecords, TheOldestExpireFirstAndLeaveNothing) {
  const auto early = make(0, kRootIno, "early"), late = make(2, kRootIno, "late");
  remove_name(kRootIno, "early");
  const auto between = world_.now + 5;
  remove_name(kRootIno, "late");
  for (const auto ino : {early, late}) purge(ino, 0);
  expire(between);
  EXPECT_FALSE(exists(early));
  EXPECT_TRUE(exists(late));
  EXPECT_EQ(removals().size(), 1U);
  expire(world_.now + 1000);
  EXPECT_FALSE(exists(late));
  EXPECT_TRUE(removals().empty());
  for (std::uint32_t arc = 0; arc < world_.arc_count(); ++arc) EXPECT_FALSE(usage(arc).trash().has_oldest());
}

TEST_F(TrashRecords, AFileCountsAndGivesWayInEachClassThatHasItsBlocks) {
  constexpr ClassNumber kOwn = 3;
  using Lists = std::map<ClassNumber, std::uint64_t>;
  const auto lists = [this] {
    Lists megabytes;
    const auto answer = usage(1);
    for (const auto& part : answer.trash().classes()) megabytes[part.storage_class()] = part.bytes() / kMegabyte;
    return megabytes;
  };
  for (const ClassNumber purged : {0U, 1U, 2U}) {
    const auto name = std::to_string(purged);
    const auto file = make(1, kRootIno, name);
    std::uint64_t number = 0;
    for (const auto& [index, storage_class] : {std::pair(0U, 0U), {1, 1}, {2, 1}, {3, 1}, {3, 2}}) {
      auto step = write_extents(file, {extent(index * kMegabyte, kMegabyte, ++number)});
      auto& block = *step.mutable_commit()->mutable_extents(0)->mutable_block();
      block = block_id(file, session_of_block(block), number, storage_class);
      ASSERT_EQ(error_of(world_.execute(1, {step})), Errc::ok);
    }
    wire::Step step;
    step.mutable_set_class()->set_ino(file);
    step.mutable_set_class()->set_storage_class(kOwn);
    ASSERT_EQ(error_of(world_.execute(1, {step})), Errc::ok);
    remove_name(kRootIno, name);
    purge(file, 0);
    expire(world_.now + 1000, kOwn);
    EXPECT_EQ(lists(), (Lists{{0, 1}, {1, 2}, {2, 1}}));
    EXPECT_EQ(usage(1).trash().inodes(), 1U);
    expire(world_.now + 1000, purged);
    EXPECT_FALSE(exists(file));
    EXPECT_EQ(lists(), Lists());
  }
}

TEST_F(TrashRecords, WhatIsTooOldIsPurgedAtOnce) {
  const auto file = make(0, kRootIno, "f");
  remove_name(kRootIno, "f");
  purge(file, world_.now + 1000);
  EXPECT_FALSE(exists(file));
}

TEST_F(TrashRecords, OfOneNameTheLastFewAreKept) {
  std::vector<std::uint64_t> files;
  for (int round = 0; round <= tree::kRemovalsOfNameMax; ++round) {
    files.push_back(make(0, kRootIno, "journal"));
    remove_name(kRootIno, "journal");
    purge(files.back(), 0);
  }
  ASSERT_EQ(std::ssize(removals()), tree::kRemovalsOfNameMax);
  EXPECT_EQ(removals()[0].ino(), files[1]);
  purge(files[0], 0);
  EXPECT_FALSE(exists(files[0]));
}

TEST_F(TrashRecords, APreparedRestoreKeepsItsInode) {
  for (const std::string threat : {"purge", "expiry", "later removals"}) {
    const auto file = make(0, kRootIno, threat);
    remove_name(kRootIno, threat);
    if (threat != "purge") purge(file, 0);
    auto revival = link(file);
    *revival.mutable_link()->mutable_place() = place_of(kRootIno, threat + " back");
    revival.mutable_link()->set_revives(true);
    const auto id = world_.number(1);
    ASSERT_EQ(error_of(world_.prepare(0, id, {revival, insert(kRootIno, threat + " back", file)})), Errc::ok);
    if (threat == "purge") purge(file, world_.now + 1000);
    if (threat == "expiry") expire(world_.now + 1000);
    for (int i = 0; i < 4 && threat == "later removals"; ++i) {
      make(0, kRootIno, threat);
      remove_name(kRootIno, threat);
    }
    world_.finish(0, id, true);
    EXPECT_EQ(world_.attr(file).nlink(), 1U) << threat;
  }
}

TEST_F(TrashRecords, TwoRemovalsOfANameAtOneTimeBothExpire) {
  for (int i = 0; i < 2; ++i) {
    world_.now = 1000;
    make(0, kRootIno, "f");
    remove_name(kRootIno, "f");
  }
  ASSERT_EQ(removals().size(), 2U);
  expire(2000);
  EXPECT_TRUE(removals().empty());
}

TEST_F(TrashRecords, ARemovalNotesTheMtimeThatItsDirectoryHad) {
  make(1, kRootIno, "f");
  const auto before = world_.attr(kRootIno).mtime();
  remove_name(kRootIno, "f");
  ASSERT_NE(world_.attr(kRootIno).mtime(), before);
  EXPECT_EQ(removals().at(0).dir_mtime(), before);
}

TEST_F(TrashRecords, EachDirectoryWithRemovalsIsListedOnce) {
  std::vector<std::uint64_t> dirs;
  for (const auto* dir : {"a", "b", "c"}) {
    dirs.push_back(make(0, kRootIno, dir, wire::FILE_DIRECTORY));
    for (const auto* name : {"f", "g"}) {
      make(0, dirs.back(), name);
      remove_name(dirs.back(), name);
    }
  }
  const auto page = tree::list_trash_directories(world_.records(0), dirs[0]);
  EXPECT_TRUE(std::ranges::equal(page.directories(), std::vector{dirs[1], dirs[2]}));
  EXPECT_TRUE(page.end());
}

// Members of the released version apply the same entries, and know none of the new fields.
TEST(FirstLevel, KeepsNoBooksAndRefusesTheNewOperations) {
  World plain(0, kLevelFirst), named(0, kLevelFirst);
  auto made = create(10), entry_goes = remove(kRootIno, "f", 10), inode_goes = unlink(10);
  plain.execute({made, insert(kRootIno, "f", 10)});
  plain.execute({entry_goes, inode_goes});
  *made.mutable_create()->mutable_place() = *inode_goes.mutable_unlink()->mutable_place() = place_of(kRootIno, "f");
  entry_goes.mutable_remove()->mutable_kept();
  inode_goes.mutable_unlink()->set_kept(true);
  named.execute({made, insert(kRootIno, "f", 10)});
  named.execute({entry_goes, inode_goes});
  wire::Operation cut;
  cut.mutable_cut()->set_number(1);
  EXPECT_EQ(error_of(named.apply(0, cut)), Errc::bad_message);
  const auto all = [](const World& world) {
    std::vector<std::pair<std::string, std::string>> records;
    world.records(0).scan("", "\xff", [&](std::string_view key, std::string_view value) {
      records.emplace_back(key, value);
      return true;
    });
    return records;
  };
  EXPECT_EQ(all(named), all(plain));
}

}  // namespace chordfs::tree_test
