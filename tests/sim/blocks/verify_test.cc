// What `chordfs verify` says of blocks that no checksum betrays, and of what it could not examine.

#include <gmock/gmock.h>

#include "daemon/arc/keys.h"
#include "daemon/store/blocks/reed_solomon.h"
#include "proto/fsck/ring_check.h"
#include "proto/tree/records/keys.h"
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

fsck::Report report_on(Bed& bed, fsck::Depth depth = fsck::Depth::blocks) {
  return Bed::call(bed.near,
                   [&](FileSystem& files) { return fsck::check_ring(ring_client_of(files), {.depth = depth}); })
      .value();
}

std::vector<std::string_view> kinds_in(const fsck::Report& report) {
  std::vector<std::string_view> kinds;
  for (const auto& finding : report.findings) kinds.push_back(name_of(finding.kind));
  return kinds;
}

void replace_shard(SimDisk& disk, const BlockPart& part) {
  const auto name = stored_blocks(disk).at(0);
  disk.set_file(name.file(), Bytes::copy(BlockHeader::of(name, part)->encode(name).append(part.bytes.view())));
}

TEST(VerifyBlocks, FindsACodedBlockWithTooFewFragmentsOnce) {
  BlockBed bed(BlockBed::kCode);
  bed.write_file();
  for (const auto node : {0U, 1U}) bed.damage(node);
  for (const auto depth : {fsck::Depth::blocks, fsck::Depth::metadata})
    EXPECT_THAT(kinds_in(report_on(bed, depth)), testing::Contains("block_lost").Times(1));
}

TEST(VerifyBlocks, FindsABlockThatAllHoldersHaveForgotten) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.write_file();
    bed.drop(Disposal::erase);
    EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_lost"));
  }
}

TEST(VerifyBlocks, NamesTheHolderOfOtherContents) {
  enum State { replicated, coded, to_be_converted };
  for (const auto state : {replicated, coded, to_be_converted}) {
    SCOPED_TRACE(state);
    BlockBed bed(state == coded ? BlockBed::kCode : Layout());
    bed.write_file();
    if (state == to_be_converted) {
      bed.set_paused(true);
      bed.set_layout(BlockBed::kCode);
    }
    const BlockBed::Index node = stored_blocks(bed.ring.disk(1)).at(0).shard.is_parity() ? 0 : 1;
    const auto shard = stored_blocks(bed.ring.disk(node)).at(0).shard;
    const std::string other(BlockBed::kLength, 'x');
    replace_shard(bed.ring.disk(node),
                  encode_block(shard.layout, BlockPart::whole(Bytes::copy(other), crc32c(other)))->at(shard.slot));
    const auto report = report_on(bed);
    ASSERT_THAT(kinds_in(report), testing::ElementsAre("block_wrong"));
    EXPECT_EQ(report.findings[0].node, bed.ring.host(node).endpoint().text());
  }
}

TEST(VerifyBlocks, RebuildsWrongParity) {
  BlockBed bed(BlockBed::kCode);
  bed.write_file();
  auto parity = encode_block(BlockBed::kCode, bed.contents).value().back();
  parity.bytes = Bytes::take(std::string(parity.bytes.size(), 'x'));
  parity.crc = crc32c(parity.bytes.view());
  for (const auto node : bed.ring.serving_nodes())
    if (stored_blocks(bed.ring.disk(node)).at(0).shard.is_parity()) replace_shard(bed.ring.disk(node), parity);
  EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_bad"));
  EXPECT_THAT(kinds_in(report_on(bed)), testing::IsEmpty());
}

TEST(VerifyBlocks, SaysWhatItCouldNotExamine) {
  const std::vector<std::tuple<Refusal::Choice, Errc, std::string>> rows{
      {&wire::Request::has_arc_hash, Errc::io_error, "no_answer"},
      {&wire::Request::has_scrub, Errc::io_error, "no_answer"},
      {&wire::Request::has_scrub, Errc::busy, "no_answer"},
      {&wire::Request::has_buckets, Errc::io_error, "no_answer"},
      {&wire::Request::has_buckets, Errc::stale, "changing"},
      {&wire::Request::has_get_block, Errc::invalid, "files_unchecked"},
      {[](const auto& request) { return request.get_block().here(); }, Errc::timed_out, "no_answer"},
      {[](const auto& request) { return request.query().query().has_check_records(); }, Errc::io_error,
       "files_unchecked"}};
  BlockBed bed;
  bed.write_file();
  for (int row = 0; const auto& [choice, code, kind] : rows) {
    SCOPED_TRACE(row++);
    const Refusal refusal(bed, choice, code);
    EXPECT_THAT(kinds_in(report_on(bed)), testing::AllOf(testing::Contains(kind), testing::Each(kind)));
  }
}

TEST(VerifyBlocks, WaitsForABusyDisk) {
  BlockBed bed;
  bed.write_file();
  bed.damage(0);
  const Refusal refusal(
      bed, [left = 60](const auto& request) mutable { return request.has_scrub() && left-- > 0; }, Errc::busy);
  EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_bad"));
}

TEST(VerifyBlocks, RestoresFromTheQuarantineOrSaysThatItCouldNot) {
  BlockBed bed;
  bed.write_file();
  bed.drop(Disposal::quarantine);
  const auto report = report_on(bed);
  EXPECT_GT(report.restored, 0U);
  EXPECT_TRUE(report.findings.empty() && report.unchecked.empty());
  ASSERT_EQ(bed.upload(), Errc::ok);
  bed.drop(Disposal::quarantine);
  for (const auto& choice : std::vector<Refusal::Choice>{
           Refusal::asks_for_garbage, [](const auto& request) { return request.scrub().quarantine(); },
           [](const auto& request) { return request.scrub().quarantine() && !request.scrub().after().empty(); }}) {
    const Refusal refusal(bed, choice);
    EXPECT_THAT(report_on(bed).unchecked, testing::Contains(testing::HasSubstr("quarantine")));
  }
  EXPECT_EQ(bed.shards(), "rrr");
}

TEST(VerifyBlocks, IgnoresDamageToABlockOfNoFile) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    ASSERT_EQ(bed.upload(), Errc::ok);
    for (const auto node : bed.ring.serving_nodes()) bed.damage(node);
    EXPECT_THAT(kinds_in(report_on(bed)), testing::IsEmpty());
    EXPECT_EQ(bed.shards(), "");
  }
}

TEST(VerifyBlocks, IgnoresABlockThatIsFreedMeanwhile) {
  BlockBed bed;
  bed.write_file();
  bool is_probed = false;
  const Refusal refusal(
      bed,
      [&](const auto& request) {
        is_probed = is_probed || request.has_get_block();
        return request.has_get_block() && !bed.shards().empty();
      },
      Errc::busy);
  bed.near.begin([](FileSystem& files) -> awaitable<void> {
    const auto report = co_await fsck::check_ring(ring_client_of(files));
    EXPECT_THAT(kinds_in(report.value()), testing::IsEmpty());
  });
  ASSERT_TRUE(bed.ring.world().run_until([&] { return is_probed; }, 30s));
  bed.write(bed.far, "short");
  bed.near.wait();
  EXPECT_EQ(bed.shards(), "");
}

void add_files(BlockBed& bed, int count) {
  Bed::run(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
    for (int i = 0; i < count; ++i)
      CO_TRY_VOID(co_await make_file(files, bed.dir, std::to_string(i), BlockBed::kLength, 'x'));
    co_return co_await files.sync_all();
  });
  bed.wait(1s);
}

void damage_all(SimDisk& disk) {
  for (const auto& file : disk.files()) EXPECT_TRUE(disk.flip_file(file.name, file.size - 1));
}

TEST(VerifyBlocks, NamesEachFileThatHasLostABlock) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    add_files(bed, 8);
    for (const auto node : bed.ring.serving_nodes()) damage_all(bed.ring.disk(node));
    EXPECT_THAT(kinds_in(report_on(bed)), testing::Contains("block_lost").Times(8));
    if (layout.is_coded())
      EXPECT_THAT(kinds_in(report_on(bed, fsck::Depth::metadata)), testing::Contains("block_lost").Times(8));
  }
}

TEST(VerifyBlocks, ScrubsASlowDiskToItsEnd) {
  BlockBed bed;
  add_files(bed, 10);
  damage_all(bed.ring.disk(0));
  bed.ring.disk(0).options().latency.read_file = 400ms;
  EXPECT_THAT(kinds_in(report_on(bed)), testing::Contains("block_bad").Times(10));
}

TEST(VerifyBlocks, ScrubsANodeThatReturnsMeanwhile) {
  BlockBed bed;
  bed.write_file();
  bed.damage(2);
  bed.network().partition({{&bed.ring.host(2)}});
  bed.wait(5s);
  std::optional<Time> began;
  const Refusal refusal(
      bed,
      [&](const auto& request) {
        if (!request.has_scrub()) return false;
        if (!began) bed.heal_after(1ms);
        began = began.value_or(bed.ring.world().now());
        return bed.ring.world().now() < *began + 15s;
      },
      Errc::busy);
  EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_bad"));
}

TEST(VerifyBlocks, IgnoresAReplicaThatIsStillOnItsWay) {
  BlockBed bed;
  bed.ring.disk(2).options().latency.put_file = 1s;
  bed.write(bed.far, std::string(bed.contents.bytes.view()));
  ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
  ASSERT_EQ(bed.shards(), "rr");
  EXPECT_THAT(kinds_in(report_on(bed, fsck::Depth::metadata)), testing::IsEmpty());
}

TEST(VerifyBlocks, IgnoresAnEvictedNodeThatOthersHaveReplaced) {
  BlockBed bed({}, {.arc_bits = 0});
  // The node stays listed for a bucket whose repair does not end.
  ASSERT_EQ(bed.upload(), Errc::ok);
  const Refusal refusal(bed, &wire::Request::has_get_block);
  bed.ring.add_node({0});
  bed.wait(10s);
  bed.ring.host(2).crash();
  bed.wait(25s);
  ASSERT_FALSE(bed.ring.table(0)->row_of(bed.block).formers().empty());
  EXPECT_THAT(kinds_in(report_on(bed)), testing::IsEmpty());
}

TEST(VerifyBlocks, AQuickRunFindsAMissingFragment) {
  BlockBed bed(BlockBed::kCode);
  bed.write_file();
  bed.ring.disk(0).fill(Room::copies, 0);
  bed.damage(0);
  EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_bad"));
  EXPECT_THAT(kinds_in(report_on(bed, fsck::Depth::metadata)), testing::ElementsAre("block_missing"));
}

TEST(VerifyBlocks, AQuickRunFindsAReplicaOfAnotherLength) {
  BlockBed bed;
  bed.write_file();
  auto& store = bed.store(0);
  const BlockName name{0, bed.block};
  ASSERT_TRUE(bed.ring.world().run(store.erase_shards({name})));
  ASSERT_TRUE(bed.ring.world().run(store.put(name, counting_block(90'000), Priority::repair)));
  EXPECT_THAT(kinds_in(report_on(bed, fsck::Depth::metadata)), testing::Contains("block_differs"));
}

TEST(VerifyBlocks, DoesNotTakeARefusalInAnUpgradedRingForAnOldNode) {
  BlockBed bed;
  bed.write_file();
  const Refusal refusal(
      bed, [](const auto& request) { return request.query().query().has_check_records(); }, Errc::bad_message);
  const auto report = report_on(bed);
  EXPECT_THAT(report.unchecked, testing::Not(testing::Contains(testing::HasSubstr("older than"))));
  EXPECT_THAT(kinds_in(report), testing::Not(testing::IsEmpty()));
}

TEST(VerifyBlocks, WalksTheTreeIfNodesAreTooOldToCheckTheirRecords) {
  BlockBed bed({}, {.arc_bits = 0, .level = 7});
  bed.write_file();
  bed.drop(Disposal::erase);
  for (const auto code : {Errc::bad_message, Errc::not_permitted}) {
    const Refusal refusal(bed, [](const auto& request) { return request.query().query().has_check_records(); }, code);
    const auto report = report_on(bed);
    EXPECT_THAT(kinds_in(report), testing::ElementsAre("block_lost"));
    EXPECT_THAT(report.unchecked, testing::Contains(testing::HasSubstr("older than")));
  }
}

TEST(VerifyBlocks, FindsMissingAndLostBlocksBeforeAnUpgrade) {
  BlockBed bed({}, {.arc_bits = 0, .level = kLevelFirst});
  bed.ring.disk(2).fill(Room::copies, 0);
  bed.write_file();
  EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_missing"));
  bed.drop(Disposal::erase);
  bed.wait(1s);
  const auto report = report_on(bed);
  ASSERT_THAT(kinds_in(report), testing::ElementsAre("block_lost"));
  EXPECT_EQ(report.findings[0].place.path, "/dir/file");
  EXPECT_THAT(report.unchecked, testing::Contains(testing::HasSubstr("link counts")));
}

TEST(VerifyBlocks, NamesAFileAndItsSnapshotAlsoFarIntoAFile) {
  ShellBed bed;
  bed.sh("write dir/f; snapshot dir s; mkdir other; snapshot other t; truncate dir/f");
  const auto ino = Bed::lookup(bed.far, bed.dir, "f").value().ino();
  const auto handle = Bed::open(bed.far, ino);
  Bed::run(bed.far, [&](FileSystem& files) { return files.write(handle, 1U << 30, counting_block(100'000).bytes); });
  ASSERT_EQ(Bed::fsync(bed.far, handle, ino), Errc::ok);
  bed.wait(1s);
  const auto sound = report_on(bed);
  EXPECT_EQ((std::vector{sound.copies, sound.blocks, sound.block_bytes}), (std::vector<std::uint64_t>{6, 6, 600'000}));
  for (const auto node : bed.ring.serving_nodes()) damage_all(bed.ring.disk(node));
  const auto report = report_on(bed);
  std::vector<std::string> lost;
  for (const auto& finding : report.findings)
    if (finding.kind == fsck::Finding::Kind::block_lost) lost.push_back(finding.place.path);
  EXPECT_THAT(lost, testing::UnorderedElementsAre("/dir/f", "/dir/.snapshots/s/f"));
}

TEST(VerifyBlocks, ComparesTheLearnerInARingOfTwo) {
  BlockBed bed;
  bed.ring.leave(2);
  bed.wait(20s);
  ASSERT_TRUE(bed.ring.gone(2));
  bed.ring.rot(0, keys::record(0, tree::inode_key(bed.file)), RingWorld::Rot::extra_record);
  EXPECT_THAT(kinds_in(report_on(bed)), testing::Contains("records_differ").Times(2));
}

}  // namespace
}  // namespace chordfs
