// What `chordfs verify` reports of a whole ring.
#include "daemon/arc/keys.h"
#include "proto/fsck/ring_check.h"
#include "proto/tree/records/keys.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

std::set<std::string> verify(ShellBed& bed, fsck::Depth depth = fsck::Depth::blocks) {
  Bed::files_of(bed.near).client().set_timeout({});
  const auto report = ShellBed::must(
      bed.near, [&](FileSystem& files) { return fsck::check_ring(ring_client_of(files), {.depth = depth}); });
  std::set<std::string> lines;
  for (const auto& one : report.findings)
    lines.insert(fmt::format("{} {}{}", name_of(one.kind), one.block.empty() ? one.node : file_of(one),
                             one.is_repaired ? " repaired" : ""));
  return lines;
}

void damage_blocks(SimDisk& disk) {
  for (const auto& block : stored_blocks(disk)) EXPECT_TRUE(disk.flip_file(block.file(), 90'000));
}

TEST(Verify, NamesTheFileOfALostBlockWhereverItIs) {
  const std::map<std::string, std::string> rows{
      {"crowd dir; mv dir/f dir/g", "/dir/g"},
      {"snapshot dir s; patch dir/f 50000", "/dir/f"},
      {"rm dir/f; rm dir/file; rm dir/new; rmdir dir; sweep", "/dir/f, in the trash"},
      {"snapshot dir 1; snapshot dir 2; truncate dir/f; snapshot dir 3; mv dir moved", "/moved/.snapshots/2/f"}};
  for (const auto& [script, place] : rows) {
    ShellBed bed({.arc_bits = 1, .entries_max = 8, .keep_deleted = 1h});
    ShellBed::shrink_pages();
    bed.sh("write dir/f; " + script + "; sync");
    EXPECT_THAT(verify(bed), testing::IsEmpty());
    for (const auto node : bed.ring.serving_nodes()) damage_blocks(bed.ring.disk(node));
    EXPECT_THAT(verify(bed), testing::ElementsAre("block_bad " + place, "block_lost " + place));
  }
}

TEST(Verify, CallsABadReplicaRepairedOnlyOnceItIs) {
  for (const bool can_write : {true, false}) {
    ShellBed bed;
    bed.sh("write f; sweep");
    damage_blocks(bed.ring.disk(1));
    if (!can_write) bed.ring.disk(1).fill(Room::copies, 0);
    EXPECT_THAT(verify(bed, fsck::Depth::metadata), testing::IsEmpty());
    EXPECT_THAT(verify(bed), testing::ElementsAre(can_write ? "block_bad /f repaired" : "block_bad /f"));
  }
}

TEST(Verify, ReportsAReplicaThatAHolderLacks) {
  ShellBed bed;
  bed.ring.disk(0).options().capacity_bytes = 1;
  bed.sh("write f");
  ASSERT_EQ(bed.blocks(), 0U);
  EXPECT_THAT(verify(bed, fsck::Depth::metadata), testing::Contains("block_missing /f"));
}

TEST(Verify, NamesTheNodeWhoseMetadataDiffers) {
  for (const RingWorld::Index node : {0, 1, 2}) {
    ShellBed bed({.arc_bits = 0});
    bed.ring.rot(node, keys::record(0, tree::inode_key(bed.file)), RingWorld::Rot::extra_record);
    EXPECT_THAT(verify(bed), testing::Contains("records_differ " + bed.ring.endpoints().at(node).text()));
  }
}

TEST(Verify, IsNotCleanWhileANodeOrAMajorityIsDown) {
  ShellBed bed({.arc_bits = 0, .evict_after = 1h});
  const auto address = bed.ring.endpoints().at(2).text();
  bed.ring.host(2).pause();
  bed.wait(10s);
  EXPECT_THAT(verify(bed), testing::ElementsAre("no_answer " + address));
  bed.ring.host(1).pause();
  bed.wait(10s);
  EXPECT_THAT(verify(bed), testing::ElementsAre("no_leader "));
}

TEST(Verify, RatesEachFindingByWhetherItHeals) {
  using enum fsck::Finding::Kind;
  for (const auto kind : {no_leader, no_answer, changing, files_unchecked})
    EXPECT_EQ(severity_of(kind), fsck::Severity::unknown) << name_of(kind);
  for (const auto kind : {block_missing, block_differs, block_bad})
    EXPECT_EQ(severity_of(kind), fsck::Severity::degraded) << name_of(kind);
  for (const auto kind : {records_differ, block_lost, block_wrong, bad_record, bad_link, link_count, block_count,
                          bad_map, bad_orphan, directory_loop})
    EXPECT_EQ(severity_of(kind), fsck::Severity::damaged) << name_of(kind);
}

TEST(Verify, FindsAMissingPartOfASplitDirectoryAndAnUnlistedOne) {
  for (const bool is_listed : {true, false}) {
    ShellBed bed;
    bed.sh("crowd dir; sync");
    const auto home = arc_of_partition(bed.ring.map(), bed.dir, 0);
    const ArcNumber arc = is_listed ? 1 - home : home;
    const auto lost = is_listed ? tree::partition_keys(bed.dir) : tree::noted_partition_keys(bed.dir);
    bed.edit_records([&](const RecordView& view, Batch& batch) {
      view.scan(keys::record(arc, lost.from), keys::record(arc, lost.to), [&](std::string_view key, std::string_view) {
        batch.erase(std::string(key));
        return true;
      });
    });
    const auto report =
        ShellBed::must(bed.near, [](FileSystem& files) { return fsck::check_ring(ring_client_of(files)); });
    std::string lines;
    for (const auto& finding : report.findings) lines += describe(finding) + '\n';
    EXPECT_THAT(lines, testing::HasSubstr(is_listed ? "parts, is missing" : "parts, is not listed"));
  }
}

}  // namespace
}  // namespace chordfs
