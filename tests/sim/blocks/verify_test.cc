// What `chordfs verify` says of blocks that no checksum betrays, and of what it could not examine.

#include <gmock/gmock.h>

#include "daemon/node/shared/delete_blocks.h"
#include "daemon/store/blocks/reed_solomon.h"
#include "proto/fsck/ring_check.h"
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"

namespace chordfs {
namespace {

fsck::Report report_on(BlockBed& bed, fsck::Depth depth = fsck::Depth::blocks) {
  return Bed::call(bed.near,
                   [&](FileSystem& files) { return fsck::check_ring(ring_client_of(files), {.depth = depth}); })
      .value();
}

std::vector<std::string_view> kinds_in(const fsck::Report& report) {
  std::vector<std::string_view> kinds;
  for (const auto& finding : report.findings) kinds.push_back(name_of(finding.kind));
  return kinds;
}

void drop_everywhere(BlockBed& bed, Disposal disposal) {
  Bed::run(bed.near,
           [&](FileSystem& files) { return delete_dead_blocks(ring_client_of(files), 0, {bed.block}, disposal); });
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
    drop_everywhere(bed, Disposal::erase);
    EXPECT_THAT(kinds_in(report_on(bed)), testing::ElementsAre("block_lost"));
  }
}

TEST(VerifyBlocks, NamesTheHolderOfOtherContents) {
  BlockBed bed;
  bed.write_file();
  const std::string other(BlockBed::kLength, 'x');
  replace_shard(bed.ring.disk(1), BlockPart::whole(Bytes::copy(other), crc32c(other)));
  const auto report = report_on(bed);
  ASSERT_THAT(kinds_in(report), testing::ElementsAre("block_wrong"));
  EXPECT_EQ(report.findings[0].node, bed.ring.host(1).endpoint().text());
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
      {&wire::Request::has_scrub, Errc::io_error, "no_answer"},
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
  drop_everywhere(bed, Disposal::quarantine);
  const auto report = report_on(bed);
  EXPECT_GT(report.restored, 0U);
  EXPECT_TRUE(report.findings.empty() && report.unchecked.empty());
  ASSERT_EQ(bed.upload(), Errc::ok);
  drop_everywhere(bed, Disposal::quarantine);
  for (const auto& choice : std::vector<Refusal::Choice>{
           Refusal::asks_for_garbage, [](const auto& request) { return request.scrub().quarantine(); }}) {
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

}  // namespace
}  // namespace chordfs
