#include "fuse/fs/cache/delegated_records.h"

#include <gtest/gtest.h>

#include "fuse/fs/cache/partitions.h"
#include "fuse/fs/core/transactions.h"
#include "fuse/fs/entries/plan.h"
#include "proto/tree/data/cuts.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"
#include "tests/local_client.h"
#include "tools/sim/world/world.h"

namespace chordfs::fs {
namespace {

constexpr ArcNumber kArc = 1;
constexpr std::size_t kBytesMax = 20'000;

class DelegatedRecordsTest : public testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(world.run(client.open_session("test")));
    client.note_level(kArc, first_level);
    top = add_directory({});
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
  Ino add_directory(const std::vector<wire::DirEntry>& entries) {
    auto inode = new_inode(wire::FILE_DIRECTORY);
    inode.mutable_attr()->set_writer(client.last_session());
    inode.set_entries(entries.size());
    records.add_directory(inode, entries, 1);
    return inode.attr().ino();
  }
  /// Returns a file of 30,000 bytes, named "file" in a delegated directory of its own. The file is not loaded yet.
  wire::DelegatedPage::File old_file() {
    wire::DelegatedPage::File file;
    auto& attr = *(*file.mutable_inode() = new_inode(wire::FILE_REGULAR)).mutable_attr();
    wire::DirEntry entry;
    entry.set_name("file");
    entry.set_ino(attr.ino());
    entry.set_type(attr.type());
    attr.set_parent(add_directory({entry}));
    attr.set_name_hash(name_hash("file"));
    attr.set_size(30'000);
    attr.set_allocated(30'000);
    return file;
  }
  /// Returns true if the transaction was applied locally, and with success.
  bool apply(wire::Transaction transaction) {
    last = std::move(transaction);
    const auto answer = records.apply(last);
    return answer && answer->error() == 0;
  }
  /// Returns the new inode's number, or 0.
  Ino make(Ino dir, std::string name, wire::FileType type, std::string xattr = {}) {
    auto inode = new_inode(type);
    if (!xattr.empty()) {
      inode.add_xattrs()->set_name("user.contents");
      inode.mutable_xattrs(0)->set_value(std::move(xattr));
    }
    const auto ino = inode.attr().ino();
    return apply(plan_make(partitions, {dir, std::move(name)}, std::move(inode), false)) ? ino : 0;
  }
  bool unlink(Ino dir, const std::string& name, Ino ino) {
    return apply(plan_unlink(partitions, {dir, name}, {ino, wire::FILE_REGULAR}, wire::UnlinkInode::ANY).value());
  }
  bool truncate(Ino ino, std::uint64_t size) {
    wire::Step step;
    step.mutable_set_attr()->set_ino(ino);
    step.mutable_set_attr()->set_size(size);
    return apply(transaction_of(client, ino, std::move(step)));
  }

  World world{1};
  LocalRing ring;
  LocalClient client{world.runtime(), ring};
  Partitions partitions{client};
  Ino opened = 0;
  DelegatedRecords records{client, kBytesMax, [this](Ino ino) { return ino == opened; }};
  std::uint32_t first_level = kLevelCurrent;
  Ino top = 0;
  wire::Transaction last;  ///< This is what the arc would be sent.
};

TEST_F(DelegatedRecordsTest, ANewDirectoryIsDelegatedAtBirth) {
  const auto dir = make(top, "dir", wire::FILE_DIRECTORY);
  ASSERT_NE(dir, 0);
  EXPECT_TRUE(records.holds(dir));
  const auto file = make(dir, "file", wire::FILE_REGULAR);
  EXPECT_TRUE(records.has_contents(file));
  EXPECT_EQ(records.directory_over(file), dir);
  EXPECT_EQ(make(dir, "file", wire::FILE_REGULAR), 0) << "the name is taken";
  EXPECT_EQ(make(client.new_ino(kArc), "file", wire::FILE_REGULAR), 0) << "another directory";
}

TEST_F(DelegatedRecordsTest, AGrantTellsTheLevelOfTheArc) {
  wire::Step step;
  step.mutable_own()->set_dir(kRootIno);
  step.mutable_own()->set_entries_max(10);
  const auto grant = world.run(client.transact(transaction_of(client, kRootIno, std::move(step)), 0));
  ASSERT_TRUE(grant);
  EXPECT_EQ(grant->level(), kLevelCurrent);
}

class DelegatedRecordsOfOldArc : public DelegatedRecordsTest {
 protected:
  DelegatedRecordsOfOldArc() { first_level = feature::kDelegations.first_level; }
  bool has_birth_time(const std::string& name) {
    last = plan_make(partitions, {top, name}, new_inode(wire::FILE_REGULAR), false);
    const auto answer = records.apply(last).value();
    return std::ranges::any_of(answer.attrs(), [](const wire::Attr& attr) { return attr.born() != 0; });
  }
};

TEST_F(DelegatedRecordsOfOldArc, GuessTheLevelOnlyUntilALeaderTellsIt) {
  std::ignore = records.drop_all();
  records.note_granted_level(kArc, 0);
  // The check for idle delegations may come while the rest of a large directory is read.
  std::ignore = records.drop_unused(Time::min());
  top = add_directory({});
  EXPECT_TRUE(has_birth_time("guessed"));
  records.note_granted_level(kArc, first_level);
  EXPECT_FALSE(has_birth_time("told"));
}

TEST_F(DelegatedRecordsOfOldArc, GetAFeatureOnlyWhenTheArcHasIt) {
  EXPECT_FALSE(has_birth_time("before"));
  ASSERT_TRUE(world.run(client.level_of(kArc)));
  EXPECT_TRUE(has_birth_time("after"));
}

TEST_F(DelegatedRecordsOfOldArc, BaseAReplayOnTheVersionBeforeTheirChanges) {
  const auto file = make(top, "file", wire::FILE_REGULAR);
  for (const auto size : {1U, 2U, 3U}) ASSERT_TRUE(truncate(file, size));
  EXPECT_EQ(last.parts(0).steps(0).base_version(), 1U);
}

TEST_F(DelegatedRecordsTest, WithoutMemoryTheDirectoryGoesThatWasUsedLongestAgo) {
  const auto first = make(top, "first", wire::FILE_DIRECTORY);
  const auto second = make(top, "second", wire::FILE_DIRECTORY);
  const auto empty = make(top, "empty", wire::FILE_DIRECTORY);
  EXPECT_FALSE(records.least_used());
  for (int i = 0; i < 4; ++i) make(first, std::to_string(i), wire::FILE_REGULAR, std::string(4000, 'x'));
  for (int i = 0; i < 4; ++i) make(second, std::to_string(i), wire::FILE_REGULAR, std::string(4000, 'x'));
  EXPECT_EQ(records.least_used(), top);
  records.drop(top);
  ASSERT_EQ(records.least_used(), first);
  EXPECT_EQ(records.drop(first).files.size(), 4);
  EXPECT_FALSE(records.least_used());
  EXPECT_TRUE(records.holds(second));
  EXPECT_TRUE(records.holds(empty)) << "returning it would free nothing";
}

TEST_F(DelegatedRecordsTest, AnOldFileChangesLocallyOnceItIsLoaded) {
  const auto file = old_file();
  const auto& attr = file.inode().attr();
  EXPECT_FALSE(unlink(attr.parent(), "file", attr.ino())) << "another mount may have a lease on it";
  records.add_file(file);
  ASSERT_TRUE(unlink(attr.parent(), "file", attr.ino()));
  ASSERT_EQ(last.parts(0).owned_size(), 1);
  EXPECT_EQ(last.parts(0).owned(0).ino(), attr.parent());
  EXPECT_FALSE(records.has(attr.ino()));
}

TEST_F(DelegatedRecordsTest, WithoutItsContentsAFileCanOnlyBeEmptied) {
  auto file = old_file();
  const auto ino = file.inode().attr().ino();
  records.add_file(file);
  EXPECT_FALSE(truncate(ino, 0)) << "the arc might need several log entries for its map";
  EXPECT_EQ(records.touched_by(last), std::vector<Ino>{ino}) << "the directory stays delegated";
  records.drop(ino);
  file.set_short_map(true);
  records.add_file(file);
  EXPECT_FALSE(truncate(ino, 10));
  EXPECT_FALSE(records.has_contents(ino));
  ASSERT_TRUE(truncate(ino, 0));
  EXPECT_TRUE(records.has_contents(ino));
  EXPECT_EQ(last.parts(0).owned(0).ino(), file.inode().attr().parent());
}

TEST_F(DelegatedRecordsTest, AFileIsDroppedWithAnyDirectoryThatNamesIt) {
  const auto other = make(top, "other", wire::FILE_DIRECTORY);
  const auto file = make(top, "file", wire::FILE_REGULAR);
  ASSERT_TRUE(apply(plan_link(partitions, {other, "second"}, {file, wire::FILE_REGULAR})));
  EXPECT_EQ(records.drop(other).files, std::vector<Ino>{file});
  EXPECT_TRUE(records.holds(top));
  EXPECT_FALSE(unlink(top, "file", file));
}

TEST_F(DelegatedRecordsTest, ARecallLeavesTheSubdirectoriesThatAreInUse) {
  const auto idle = make(top, "idle", wire::FILE_DIRECTORY);
  const auto busy = make(top, "busy", wire::FILE_DIRECTORY);
  world.run_for(2s);
  make(busy, "file", wire::FILE_REGULAR);
  EXPECT_EQ(records.drop_tree(top, world.runtime().now() - 1s).steps.at(kArc).size(), 2);
  EXPECT_FALSE(records.holds(idle));
  EXPECT_TRUE(records.holds(busy));
}

TEST_F(DelegatedRecordsTest, MissingContentsAreNeitherReadNorChangedAlsoAfterARefusedTruncation) {
  auto file = old_file();
  file.set_short_map(true);
  file.mutable_inode()->mutable_attr()->set_flags(kFlagAppend);
  const auto ino = file.inode().attr().ino();
  records.add_file(file);
  ASSERT_FALSE(truncate(ino, 0));
  wire::Step write, allocate;
  write.mutable_commit()->set_ino(ino);
  allocate.mutable_allocate()->set_ino(ino);
  for (const auto& step : {write, allocate}) EXPECT_FALSE(records.apply(last = transaction_of(client, ino, step)));
  wire::Query open, map, listing;
  open.mutable_get_inode()->set_ino(ino);
  EXPECT_EQ(records.answer(open, DelegatedRecords::Valid::by_arc)->inode().attr().allocated(), 30'000);
  open.mutable_get_inode()->set_open(true);
  map.mutable_read_map()->set_ino(ino);
  listing.mutable_read_dir()->set_dir(file.inode().attr().parent());
  listing.mutable_read_dir()->set_maps(true);
  for (const auto& query : {open, map, listing}) EXPECT_FALSE(records.answer(query, DelegatedRecords::Valid::by_arc));
}

TEST_F(DelegatedRecordsTest, AnUnlinkedFileGoesWithItsHandleItsDelegationOrItsDirectory) {
  for (const std::string event : {"close", "recall", "rmdir"}) {
    const auto dir = make(top, event, wire::FILE_DIRECTORY);
    opened = make(dir, "file", wire::FILE_REGULAR);
    ASSERT_TRUE(unlink(dir, "file", opened));
    ASSERT_TRUE(records.has(opened));
    if (event == "close") records.note_closed(opened);
    if (event == "recall") EXPECT_EQ(records.drop(dir).files, std::vector<Ino>{opened});
    if (event == "rmdir") ASSERT_TRUE(unlink(top, event, dir));
    EXPECT_FALSE(records.has(opened)) << event;
    EXPECT_EQ(records.holds(dir), event == "close");
  }
}

TEST_F(DelegatedRecordsTest, ARenameAndARevalidationDependOnEachDelegation) {
  const auto other = add_directory({}), file = make(top, "file", wire::FILE_REGULAR);
  ASSERT_TRUE(apply(plan_rename(partitions, {{top, "file"}, {other, "file"}}, {file, wire::FILE_REGULAR}, {}).value()));
  EXPECT_EQ(last.parts(0).owned_size(), 2);
  EXPECT_EQ(records.check_for(kArc).owned_size(), 2);
  const auto across = plan_link(partitions, {kRootIno, "link"}, {file, wire::FILE_REGULAR});
  ASSERT_EQ(across.parts_size(), 2);
  EXPECT_EQ(records.touched_by(across), std::vector<Ino>{file});
  EXPECT_TRUE(records.drop_arc(0).directories.empty());
  EXPECT_EQ(records.drop_arc(kArc).directories.size(), 2);
}

TEST_F(DelegatedRecordsTest, ALookupOrAStatKeepsADelegationInUse) {
  wire::Query lookup, stat;
  lookup.mutable_lookup()->set_dir(top);
  stat.mutable_get_inode()->set_ino(make(top, "file", wire::FILE_REGULAR));
  for (const auto& query : {lookup, stat}) {
    world.run_for(2s);
    ASSERT_TRUE(records.answer(query, DelegatedRecords::Valid::by_arc));
    EXPECT_TRUE(records.drop_unused(world.runtime().now() - 1s).directories.empty());
  }
}

TEST_F(DelegatedRecordsTest, ATruncationOrHoleOfSeveralLogEntriesIsLeftToTheArc) {
  const auto file = make(top, "file", wire::FILE_REGULAR);
  const std::uint64_t size = 2 * (tree::kExtentsPerPortion + 10);
  wire::Step step;
  step.mutable_commit()->set_ino(file);
  step.mutable_commit()->set_size_at_least(size);
  for (std::uint64_t at = 0; at < size; at += 2) add_loose_extents(*step.mutable_commit(), at, "x");
  ASSERT_TRUE(apply(transaction_of(client, file, step)));
  auto& hole = *step.mutable_allocate();
  hole.set_ino(file);
  hole.set_hole(true);
  hole.set_keep_size(true);
  hole.set_length(size);
  EXPECT_FALSE(apply(transaction_of(client, file, step)));
  EXPECT_FALSE(truncate(file, 1));
  EXPECT_TRUE(truncate(file, size / 2));
}

}  // namespace
}  // namespace chordfs::fs
