// Holders that are slow or frozen, and bytes that change on their way.

#include "tests/sim/blocks/block_bed.h"

namespace chordfs {
namespace {

/// Answers reads with these bytes, and with the checksum of the bed's contents.
void mock_holder(BlockBed& bed, BlockBed::Index node, const Bytes& bytes) {
  Reply reply{.header = {}, .payload = bytes};
  auto& block = *reply.header.mutable_block();
  block.set_crc(bed.contents.block_crc);
  block.set_block_crc(bed.contents.block_crc);
  block.set_block_length(BlockBed::kLength);
  block.add_inventory()->set_id(bed.block);
  block.mutable_inventory(0)->set_length(BlockBed::kLength);
  Reply ping;
  *ping.header.mutable_ping()->mutable_peer() = bed.ring.node(node)->self();
  auto& host = bed.ring.host(node);
  host.crash();
  bed.wait(1us);
  host.set_program([reply, ping](Runtime&, Transport& transport) {
    transport.serve([reply, ping](Request request, Sender) -> awaitable<Reply> {
      if (request.header.has_ping()) co_return ping;
      co_return request.header.has_get_block() ? reply : error_reply({Errc::busy, "a mock"});
    });
    return std::make_unique<Program>();
  });
  host.start();
}

Bytes garbled() {
  return Bytes::take(std::string(BlockBed::kLength, 'x'));
}

Result<Bytes> read_range(BlockBed& bed, std::uint32_t offset, std::uint32_t length, BlockFacts known = {}) {
  return Bed::call(bed.far,
                   [&](FileSystem& files) { return files.client().get_block(bed.block, offset, length, known); });
}

TEST(InTransit, AMountChecksWhatItReads) {
  for (const bool is_sound : {true, false}) {
    BlockBed bed;
    bed.write_file();
    for (const auto node : bed.ring.serving_nodes()) mock_holder(bed, node, is_sound ? bed.contents.bytes : garbled());
    EXPECT_EQ(read_range(bed, 0, BlockBed::kLength).code(), is_sound ? Errc::ok : Errc::corrupt);
  }
}

TEST(InTransit, ANodeChecksWhatItReadsFromAnother) {
  for (const bool is_sound : {true, false}) {
    BlockBed bed;
    bed.write_file();
    const auto nodes = bed.ring.holders(0);
    mock_holder(bed, nodes[2], is_sound ? bed.contents.bytes : garbled());
    bed.wait(3s);
    for (const auto node : {nodes[0], nodes[1]}) bed.damage(node);
    EXPECT_EQ(bed.get_from(nodes[0]), is_sound ? Errc::ok : Errc::corrupt);
  }
}

TEST(InTransit, ADamagedPutIsRefusedAndCanBeRepeated) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    BlockBed bed(layout);
    bed.block = block_id(bed.file, Bed::files_of(bed.far).client().last_session(), 1000);
    EXPECT_EQ(Bed::outcome(
                  bed.far,
                  [&](FileSystem& files) { return files.client().put_block(bed.block, garbled(), bed.contents.crc); }),
              Errc::corrupt);
    bed.wait(1s);
    EXPECT_EQ(bed.shards(), "");
    EXPECT_EQ(bed.put(bed.contents.bytes), Errc::ok);
    EXPECT_EQ(bed.get_from(0), Errc::ok);
  }
}

TEST(CodedReads, ThePaddingOfTheLastFragmentIsNoData) {
  BlockBed bed(BlockBed::kCode);
  const auto odd = bed.contents.bytes.slice(0, 99'999);
  bed.block = block_id(bed.file, Bed::files_of(bed.far).client().last_session(), 1000);
  ASSERT_EQ(bed.put(odd), Errc::ok);
  ASSERT_EQ(bed.shards(), "fff");
  wire::Request request;
  auto& get = *request.mutable_get_block() = whole_block(0, bed.block, Priority::user);
  get.set_direct(true);
  get.set_offset(99'990);
  get.set_length(10);
  for (const auto node : bed.ring.serving_nodes())
    EXPECT_EQ(bed.ask(node, request).value().payload.view(), odd.view().substr(99'990));
}

TEST(CodedReads, ASmallOneTouchesOneDiskOrKIfThatHasFailed) {
  BlockBed bed(BlockBed::kCode);
  bed.write_file();
  for (const unsigned decodings : {0, 1}) {
    const auto read = read_range(bed, 60'000, 10, {BlockBed::kLength, bed.contents.crc});
    EXPECT_EQ(read.value().view(), bed.contents.bytes.view().substr(60'000, 10));
    std::uint64_t decoded = 0;
    for (const auto node : bed.ring.serving_nodes()) {
      const bool has_range = stored_blocks(bed.ring.disk(node)).at(0).shard.slot == 1;
      EXPECT_EQ(bed.store(node).traffic().read, has_range || decodings > 0 ? 10U : 0U);
      decoded += bed.status(node).decodings();
      if (has_range) bed.ring.host(node).crash();
    }
    EXPECT_EQ(decoded, decodings);
  }
}

TEST(SlowHolders, OneDelaysNoWriteAndGetsEveryBlock) {
  BlockBed bed;
  bed.ring.disk(2).options().latency.put_file = 600ms;
  for (int i = 0; i < 6; ++i) {
    EXPECT_LT(bed.time_of([&] { EXPECT_EQ(bed.upload(), Errc::ok); }), 200ms);
    bed.wait(1s);
  }
  EXPECT_EQ(bed.status(2).blocks(), 6U);
}

TEST(SlowHolders, ReplicasStandInForFragments) {
  BlockBed bed(BlockBed::kCode);
  bed.ring.disk(2).options().latency.put_file = 19s;
  EXPECT_LT(bed.time_of([&] { EXPECT_EQ(bed.upload(), Errc::ok); }), 9s);
  EXPECT_EQ(bed.shards(), "ffrr");
  bed.ring.disk(2).options().latency = {};
  bed.wait(45s);
  EXPECT_EQ(bed.shards(), "fff");
}

/// A deletion locks only the kinds of shards that the bucket has, so it overtakes the first fragment.
TEST(SlowHolders, ABlockThatIsDeletedWhileItIsStoredLeavesNothing) {
  BlockBed bed(BlockBed::kCode);
  bed.ring.disk(2).options().latency.put_file = 600ms;
  bed.block = block_id(bed.file, Bed::files_of(bed.far).client().last_session(), 1000);
  bed.far.begin([&](FileSystem& files) -> awaitable<void> {
    const auto stored = co_await files.client().put_block(bed.block, bed.contents.bytes);
    EXPECT_EQ(stored.code(), Errc::stale);
  });
  bed.wait(100ms);
  EXPECT_EQ(bed.shards(), "ff");
  bed.drop(Disposal::erase);
  bed.far.wait();
  bed.wait(1s);
  EXPECT_TRUE(bed.ring.disk(2).files().empty());
}

TEST(SlowHolders, AComparisonWaitsForThePutsOfAnEarlierEpoch) {
  BlockBed bed;
  bed.ring.disk(2).options().latency.put_file = 19s;
  ASSERT_EQ(bed.upload(), Errc::ok);
  bed.ring.disk(2).options().latency = {};
  const auto compare = [&] {
    wire::Request request;
    request.mutable_buckets()->set_version(bed.ring.table(0)->version);
    request.mutable_buckets()->set_to(bed.ring.node(2)->self().node());
    return bed.ask(2, request).code();
  };
  EXPECT_EQ(compare(), Errc::ok);
  const auto epoch = bed.ring.table(0)->epoch;
  bed.configure([](wire::RingSettings& settings) { settings.set_layout(BlockBed::kCode.number()); });
  ASSERT_TRUE(bed.ring.world().run_until([&] { return bed.ring.table(0)->epoch > epoch; }, 8s));
  EXPECT_EQ(compare(), Errc::busy);
  bed.wait(40s);
  EXPECT_EQ(bed.shards(), "fff");
}

TEST(SlowHolders, AReadIsHedged) {
  for (const auto slow : {1U, 2U}) {
    BlockBed bed(BlockBed::kCode);
    bed.write_file();
    bed.ring.disk(slow).options().latency.read_file = 10s;
    EXPECT_LT(bed.time_of([&] { EXPECT_EQ(bed.get_from(0), Errc::ok); }), 1s);
  }
}

TEST(SlowHolders, AFrozenOneDelaysOnlyTheFirstRead) {
  for (const auto layout : {Layout(), BlockBed::kCode})
    for (const auto frozen : {0U, 1U, 2U}) {
      BlockBed bed(layout);
      bed.write_file();
      bed.ring.host(frozen).pause();
      for (const auto limit : {3000ms, 500ms}) {
        const auto began = bed.ring.world().now();
        const auto read = read_range(bed, 0, BlockBed::kLength, {BlockBed::kLength, bed.contents.crc});
        EXPECT_TRUE(read && *read == bed.contents.bytes);
        EXPECT_LT(bed.ring.world().now() - began, limit) << frozen;
        // A hedged read ends before the ping beside it.
        bed.wait(kPingPatience);
      }
    }
}

}  // namespace
}  // namespace chordfs
