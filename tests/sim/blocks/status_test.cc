// What nodes say of their blocks. The alerts and the check before a maintenance rest on it.
#include "proto/client/routing/holders.h"
#include "proto/overview/health.h"
#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"

namespace chordfs {
namespace {

TEST(BlockReport, CountsArcsThatLackFragmentsUntilTheRepair) {
  BlockBed bed(BlockBed::kCode);
  bed.write_file();
  const BlockBed::Index node = stored_blocks(bed.ring.disk(0)).at(0).shard.is_parity() ? 1 : 0;
  const auto expect_arcs = [&](unsigned count) {
    bed.wait(10s);
    const auto status = bed.status(node);
    EXPECT_EQ(status.arcs_degraded(), count);
    EXPECT_EQ(status.arcs_at_risk(), count);
    EXPECT_EQ(status.arcs_lacking(), count);
    EXPECT_EQ(status.arcs_moving(), count);
    EXPECT_EQ(status.surveys(0).margins().empty(), count == 0);
    EXPECT_EQ(buckets_in(status.surveys(0).lacking()).count(), count);
    EXPECT_FALSE(status.surveys(0).has_lost_blocks());
  };
  bed.ring.disk(node).fill(Room::copies, 0);
  bed.damage(node);
  EXPECT_EQ(bed.get_from(node), Errc::ok);
  expect_arcs(1);
  bed.ring.disk(node).unfill();
  expect_arcs(0);

  for (const auto each : bed.ring.serving_nodes()) bed.damage(each);
  EXPECT_EQ(bed.get_from(node), Errc::corrupt);
  bed.wait(10s);
  EXPECT_TRUE(std::ranges::any_of(bed.ring.serving_nodes(),
                                  [&](auto each) { return bed.status(each).surveys(0).has_lost_blocks(); }));
}

TEST(BlockReport, CallsAnArcUnavailableWhileOnlyASilentNodeCanSupplyABlock) {
  for (const auto layout : {Layout(), BlockBed::kCode}) {
    SCOPED_TRACE(layout.text());
    BlockBed bed(layout);
    bed.write_file();
    const auto unavailable = [&] {
      bed.wait(15s);
      const auto health = bed.call(bed.near, [](FileSystem& files) { return look_at_health(ring_client_of(files)); });
      return health.value().count(ArcHealth::Copies::no_majority);
    };
    bed.ring.host(2).power_off();
    EXPECT_EQ(unavailable(), 0U);
    bed.damage(0);
    if (!layout.is_coded()) bed.damage(1);
    EXPECT_NE(bed.get_from(0), Errc::ok);
    EXPECT_EQ(unavailable(), 1U);
    bed.reboot(2);
    EXPECT_EQ(unavailable(), 0U);
    EXPECT_EQ(bed.get_from(0), Errc::ok);
  }
}

TEST(BlockReport, VouchesForNothingBetweenDamageAndTheNextSurvey) {
  BlockBed bed;
  bed.write_file();
  EXPECT_EQ(bed.status(0).surveys(0).epoch(), bed.ring.table(0)->epoch);
  const Refusal refusal(bed, &wire::Request::has_buckets, Errc::stale);
  bed.damage(0);
  EXPECT_EQ(bed.get_from(0), Errc::ok);
  bed.wait(2s);
  EXPECT_EQ(bed.status(0).surveys(0).epoch(), 0U);
  EXPECT_EQ(bed.status(0).arcs_lacking(), 1U);
}

TEST(BlockReport, AMissedPutIsOwedThroughSurveysAndARestart) {
  BlockBed bed;
  bed.write_file();
  const auto owed = [&] {
    Buckets buckets;
    for (const auto& status : {bed.status(0), bed.status(1)})
      for (const auto& one : status.surveys(0).owed()) buckets |= buckets_in(one.buckets());
    return buckets;
  };
  const auto survey = [&] {
    wire::PlacementNews news;
    news.add_compare(0);
    for (const auto node : {0U, 1U}) bed.service(node).receive(news);
    bed.wait(5s);
  };
  bed.network().partition({{&bed.ring.host(2)}});
  survey();
  EXPECT_EQ(owed().count(), 0U);
  ASSERT_EQ(bed.upload(), Errc::ok);
  bed.wait(1s);
  for (int surveys = 0; surveys < 3; ++surveys) {
    EXPECT_TRUE(owed()[bucket_of(bed.block)]) << surveys;
    survey();
  }
  bed.reboot_all();
  EXPECT_TRUE(owed()[bucket_of(bed.block)]);
  bed.reconnect();
  bed.wait(5s);
  EXPECT_EQ(owed().count(), 0U);
}

TEST(BlockReport, LocatesABlockInItsPresentLayoutAndCountsItsBytes) {
  BlockBed bed;
  bed.write_file();
  wire::Extent extent;
  extent.set_block(bed.block);
  extent.set_block_length(BlockBed::kLength);
  EXPECT_EQ(bed.store(0).traffic().written, BlockBed::kLength);
  const auto expect_layout = [&](Layout layout) {
    Holders holders(Bed::files_of(bed.near).client());
    const auto found =
        Bed::call(bed.near, [&](FileSystem& files) { return holders.ask(ring_client_of(files), extent); }).value();
    ASSERT_EQ(found.layout, layout);
    ASSERT_EQ(found.nodes.size(), 3U);
    for (std::size_t slot = 0; slot < 3 && layout.is_coded(); ++slot) {
      const auto node = bed.ring.index_of(found.nodes[slot]).value();
      EXPECT_EQ(stored_blocks(bed.ring.disk(node)).at(0).shard.slot, slot);
      EXPECT_EQ(bed.status(node).fragments().at(0).bytes(), layout.fragment_length(BlockBed::kLength));
    }
  };
  for (Layout before; const auto layout : {BlockBed::kCode, Layout()}) {
    bed.set_paused(true);
    bed.set_layout(layout);
    EXPECT_EQ(bed.status(0).layout(), layout.number());
    expect_layout(std::exchange(before, layout));
    bed.set_paused(false);
    expect_layout(layout);
  }
}

TEST(BlockReport, ALongListingComesInPages) {
  BlockBed bed;
  ASSERT_TRUE(bed.ring.world().run(bed.store(0).annotate([](IndexEdit& index) {
    for (unsigned number = 0; number <= BlockStore::kPageMax; ++number)
      index.set({0, block_id(1, 1, number)}, BlockEntry{1});
  })));
  wire::Request request;
  auto& wanted = *request.mutable_buckets();
  wanted.set_version(bed.ring.table(0)->version);
  wanted.set_buckets(bitmap_of(~Buckets()));
  wanted.set_list(true);
  const auto first = bed.ask(0, request).value().header.buckets();
  ASSERT_TRUE(first.more());
  wanted.set_after(position_in_arc(first.blocks().rbegin()->id()));
  EXPECT_EQ(bed.ask(0, request).value().header.buckets().blocks_size(), 1);
}

TEST(BlockReport, ALeaderVouchesForBlocksOnlyWithATableOfItsTerm) {
  BlockBed bed;
  wire::StatusRequest request;
  request.set_placement(true);
  for (const auto node : bed.ring.serving_nodes()) {
    wire::Status status;
    status.add_arcs()->add_members();
    bed.service(node).add_status(status, request, ArcRange());
    EXPECT_EQ(status.arcs(0).lacks_blocks(), &bed.ring.host(node) != bed.ring.leader_of(0));
  }
}

}  // namespace
}  // namespace chordfs
