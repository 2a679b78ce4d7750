// Records of a ring in memory are damaged by hand, one kind at a time.
#include "proto/fsck/record_scan.h"

#include <gmock/gmock.h>

#include "proto/base/at_once.h"
#include "proto/fsck/paths.h"
#include "proto/tree/record_check.h"
#include "proto/tree/records/history.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/names.h"
#include "tests/fuse/fs/mounts.h"

namespace chordfs::fsck {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::IsEmpty;
using ::testing::UnorderedElementsAre;

/// The parameter is the size of a page. With the smallest, every inode spans several.
class ScanRecords : public FileSystemTest, public ::testing::WithParamInterface<std::uint64_t> {
 protected:
  void SetUp() override {
    tree::kCheckedPerPage = GetParam();
    dir = a.make_directory(root, "dir").ino();
    far = far_directory();
    a.save(dir, "small", "text");
    a.save(dir, "file", pattern(3U << 20));
    file = a.ino(dir, "file");
    ASSERT_TRUE(a.run(a.files().link(file, far, "link")));
  }
  void TearDown() override {
    tree::kCheckedPerPage = tree::kCheckedPerPageTunable.usual;
    FileSystemTest::TearDown();
  }

  /// Returns /far, which lies in another arc than /dir.
  Ino far_directory() {
    for (std::string name = "far";; name += '+') {
      const auto ino = a.make_directory(root, name + '+').ino();
      EXPECT_EQ(a.rename(root, name + '+', root, "far"), Errc::ok);
      if (a.client().arc_of_ino(ino) != a.client().arc_of_ino(dir)) return ino;
      EXPECT_EQ(a.remove_directory(root, "far"), Errc::ok);
    }
  }
  MemoryRecords& records_of(Ino ino) {
    // NOLINTNEXTLINE(cppcoreguidelines-pro-type-const-cast): no operation does such damage.
    return const_cast<MemoryRecords&>(ring.records(a.client().arc_of_ino(ino)));
  }
  void edit(Ino ino, const std::function<void(wire::Attr&)>& change) {
    wire::Inode inode;
    ASSERT_TRUE(tree::load_inode(records_of(ino), ino, inode));
    change(*inode.mutable_attr());
    records_of(ino).put(tree::inode_key(ino), inode.SerializeAsString());
  }
  std::string first_key(const std::string& letters, Ino ino) {
    auto prefix = letters;
    append_u64(prefix, ino);
    const auto found = records_of(ino).map().lower_bound(prefix);
    EXPECT_TRUE(found->first.starts_with(prefix));
    return found->first;
  }
  void take_snapshot() {
    wire::Cut cut;
    cut.set_number(1);
    tree::make_cut(records_of(file), cut);
  }

  awaitable<Result<void>> scan() {
    report = {};
    blocks.clear();
    ArcQueries arcs(b.client());
    const Options options;
    const auto note = [this](const NamedBlocks& named) -> awaitable<Result<void>> {
      for (const auto& block : named) blocks[block.id()] = block.old();
      co_return Result<void>();
    };
    CO_TRY_VOID(co_await scan_records(arcs, options, note, report));
    EXPECT_THAT(arcs.failed(), IsEmpty());
    co_return co_await add_places(arcs, options, report.findings);
  }
  std::set<std::string> found() {
    EXPECT_TRUE(b.run(scan()));
    std::set<std::string> lines;
    for (const auto& one : report.findings) lines.insert(std::string(name_of(one.kind)) + " " + one.place.path);
    return lines;
  }

  Ino dir = 0, far = 0, file = 0;
  Report report;
  std::map<std::string, bool> blocks;  ///< True for a block of an old extent.
};
INSTANTIATE_TEST_SUITE_P(Pages, ScanRecords, ::testing::Values(2, 500));

TEST_P(ScanRecords, ASoundTreeHasNoFindings) {
  EXPECT_THAT(found(), IsEmpty());
  EXPECT_THAT(report.unchecked, IsEmpty());
  EXPECT_EQ(report.entries, 5U);
  EXPECT_EQ(blocks.size(), ring.blocks().size());
}

TEST_P(ScanRecords, ListsTheBlocksOfAnOpenFileWithoutAName) {
  const auto handle = a.open(file);
  ASSERT_EQ(a.unlink(dir, "file"), Errc::ok);
  ASSERT_EQ(a.unlink(far, "link"), Errc::ok);
  EXPECT_THAT(found(), IsEmpty());
  EXPECT_THAT(blocks, testing::Not(IsEmpty()));
  a.close(handle);
}

TEST_P(ScanRecords, ListsTheBlocksThatOnlyASnapshotHas) {
  const auto count = ring.blocks().size();
  take_snapshot();
  ASSERT_TRUE(a.resize(file, 0));
  EXPECT_THAT(found(), IsEmpty());
  EXPECT_THAT(blocks, testing::AllOf(testing::SizeIs(count), Contains(testing::Pair(testing::_, true))));
  records_of(file).erase(first_key("b", file));
  EXPECT_THAT(found(), ElementsAre(testing::StartsWith("block_count")));
}

TEST_P(ScanRecords, FindsAWrongLinkCount) {
  edit(file, [](wire::Attr& attr) { attr.set_nlink(3); });
  edit(far, [](wire::Attr& attr) { attr.set_nlink(3); });
  EXPECT_THAT(found(), UnorderedElementsAre("link_count /dir/file", "link_count /far"));
}

TEST_P(ScanRecords, FindsAnEntryWithoutItsInode) {
  const auto small = a.ino(dir, "small");
  records_of(small).erase(tree::inode_key(small));
  EXPECT_THAT(found(), ElementsAre("bad_link /dir/small"));
}

TEST_P(ScanRecords, FindsAnInodeWhoseEntryInAnotherArcIsGone) {
  records_of(far).erase(tree::entry_key(far, "link"));
  EXPECT_THAT(found(), UnorderedElementsAre("bad_link /dir/file", "link_count /far"));
}

TEST_P(ScanRecords, FindsAWrongBlockCount) {
  std::string two;
  append_u32(two, 2);
  records_of(file).put(first_key("B", file), two);
  EXPECT_THAT(found(), ElementsAre("block_count /dir/file"));
}

TEST_P(ScanRecords, FindsAMissingExtent) {
  records_of(file).erase(first_key("M", file));
  EXPECT_THAT(found(), UnorderedElementsAre("bad_map /dir/file", "block_count /dir/file"));
}

TEST_P(ScanRecords, FindsAMalformedRecord) {
  records_of(file).put(first_key("B", file), "x");
  EXPECT_THAT(found(), Contains("bad_record /dir/file"));
}

TEST_P(ScanRecords, FindsAnOrphanThatHasAName) {
  records_of(file).put(tree::orphan_key(file), "");
  EXPECT_THAT(found(), ElementsAre("bad_orphan /dir/file"));
  records_of(file).erase(tree::orphan_key(file));
}

TEST_P(ScanRecords, FindsDirectoriesThatLieBelowEachOther) {
  const auto below = a.make_directory(far, "below").ino();
  edit(far, [&](wire::Attr& attr) { attr.set_parent(below); });
  EXPECT_THAT(found(), Contains("directory_loop "));
}

TEST_P(ScanRecords, FindsEachFieldThatContradictsOtherRecords) {
  const auto small = a.ino(dir, "small");
  const auto retype = [&](Ino parent, const std::string& name) {
    const auto key = tree::entry_key(parent, name);
    auto value = records_of(parent).get(key).value();
    value.back() = static_cast<char>(wire::FILE_SYMLINK);
    records_of(parent).put(key, value);
  };
  const auto shift_extent = [&](unsigned in_file, char in_block) {
    const auto key = first_key("M", file);
    auto value = records_of(file).get(key).value();
    value.at(sizeof(std::uint64_t) + kBlockIdBytes + 3) = in_block;
    records_of(file).erase(key);
    records_of(file).put(tree::extent_key(file, tree::extent_end_in(key) + in_file), value);
  };
  const auto add_partition = [&](unsigned entries, int links) {
    wire::Partition partition;
    partition.set_entries(entries);
    partition.set_links(links);
    records_of(dir).put(tree::partition_key(far, 1), partition.SerializeAsString());
  };
  const auto put_in_trash = [&] {
    wire::Inode inode;
    ASSERT_TRUE(tree::load_inode(records_of(file), file, inode));
    inode.set_kept_since(1);
    records_of(file).put(tree::inode_key(file), inode.SerializeAsString());
  };
  const std::vector<std::pair<std::string, std::function<void()>>> rows{
      {"bad_map /dir/file", [&] { shift_extent(1, 0); }},
      {"bad_map /dir/file", [&] { shift_extent(0, 1); }},
      {"link_count", [&] { add_partition(1, 0); }},
      {"link_count", [&] { add_partition(0, 1); }},
      {"bad_orphan /dir/file", put_in_trash},
      {"bad_link /dir/file", [&] { retype(dir, "file"); }},
      {"bad_link /far/link", [&] { retype(far, "link"); }},
      {"bad_link /far/link", [&] { records_of(file).erase(first_key("a", file)); }},
      {"bad_link /dir/small", [&] { edit(small, [](wire::Attr& attr) { attr.set_name_hash(1); }); }},
      {"bad_map /dir/file", [&] { edit(file, [](wire::Attr& attr) { attr.set_size(1U << 20); }); }},
      {"bad_map /dir/file", [&] { edit(file, [](wire::Attr& attr) { attr.set_loose(1); }); }},
      {"bad_map /dir/file", [&] { records_of(file).put(tree::loose_key(file, 10), "stray"); }},
      {"bad_orphan", [&] { edit(small, [](wire::Attr& attr) { attr.set_nlink(0); }); }},
      {"bad_record", [&] { edit(far, [](wire::Attr& attr) { attr.set_nlink(0); }); }},
      {"bad_record", [&] { records_of(file).erase(tree::inode_key(file)); }},
      {"bad_record", [&] { records_of(far).erase(tree::inode_key(far)); }},
      {"link_count", [&] { edit(far, [](wire::Attr& attr) { attr.clear_name_hash(); }); }},
      {"block_count",
       [&] { tree::put_number(records_of(file), tree::old_block_key(first_key("B", file).substr(1)), 1); }}};
  const auto sound_dir = records_of(dir), sound_far = records_of(far);
  for (int row = 0; const auto& [finding, damage] : rows) {
    SCOPED_TRACE(row++);
    damage();
    EXPECT_THAT(found(), Contains(testing::StartsWith(finding)));
    records_of(dir) = sound_dir;
    records_of(far) = sound_far;
    EXPECT_THAT(found(), IsEmpty());
  }
}

TEST_P(ScanRecords, FindsAPartitionWithOtherFlagsThanItsDirectory) {
  wire::Partition partition;
  partition.set_from(1);
  while (arc_of_partition(a.client().arcs(), far, partition.from()) != a.client().arc_of_ino(dir))
    partition.set_from(partition.from() + 1);
  records_of(far).put(tree::noted_partition_key(far, partition.from()), std::string(2 * sizeof(std::uint64_t), 0));
  for (const auto flags : {0U, kFlagImmutable}) {
    partition.set_flags(flags);
    records_of(dir).put(tree::partition_key(far, kNameHashMax), partition.SerializeAsString());
    EXPECT_EQ(found().contains("bad_link /far"), flags != 0);
  }
  edit(far, [](wire::Attr& attr) { attr.set_flags(kFlagImmutable | kFlagNoDump); });
  EXPECT_THAT(found(), IsEmpty());
}

TEST_P(ScanRecords, IgnoresRecordsOfUnknownKinds) {
  std::string key = "~";
  append_u64(key, file);
  records_of(file).put(key, "of a later version");
  EXPECT_THAT(found(), IsEmpty());
}

TEST_P(ScanRecords, RaisesNoAlarmWhileNamesMove) {
  bool is_moving = true;
  const auto work = [&](std::size_t role) -> awaitable<Result<void>> {
    // Virtual time stands still while a scan runs, so the scans must end even if a rename sleeps.
    for (int round = 0; role == 0 && is_moving && round < 100; ++round) {
      CO_TRY_VOID(co_await scan());
      for (const auto& finding : report.findings) ADD_FAILURE() << describe(finding);
    }
    const AtEnd end([&] { is_moving = false; });
    for (int round = 0; role == 1 && round < 30; ++round) {
      CO_TRY_VOID(co_await a.files().rename(dir, "file", far, "file", Rename::plain));
      CO_TRY_VOID(co_await a.files().rename(root, "dir", far, "dir", Rename::plain));
      CO_TRY_VOID(co_await a.files().unlink(far, "link"));
      CO_TRY_VOID(co_await a.files().rename(far, "dir", root, "dir", Rename::plain));
      CO_TRY_VOID(co_await a.files().rename(root, "far", dir, "far", Rename::plain));
      CO_TRY_VOID(co_await a.files().link(file, far, "link"));
      CO_TRY_VOID(co_await a.files().rename(dir, "far", root, "far", Rename::plain));
      CO_TRY_VOID(co_await a.files().rename(far, "file", dir, "file", Rename::plain));
    }
    co_return Result<void>();
  };
  EXPECT_TRUE(a.run(at_once(a.client().runtime(), 2, 2, work)));
}

}  // namespace
}  // namespace chordfs::fsck
