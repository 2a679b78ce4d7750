// Space comes back whatever fails in between, and never before it is certain that no file needs it.

#include "daemon/node/background/garbage.h"

#include "tests/sim/blocks/block_bed.h"
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/cluster/cluster.h"

namespace chordfs {
namespace {

/// A block mostly lies on another node than its inode.
RingWorldOptions unreplicated() {
  auto options = BlockBed::defaults();
  options.arc_bits = 2;
  options.replicas = 1;
  return options;
}

void write_scattered_blocks(BlockBed& bed) {
  const auto handle = Bed::open(bed.near, bed.file);
  for (std::uint64_t i = 0; i < 8; ++i) {
    Bed::run(bed.near, [&](FileSystem& files) { return files.write(handle, i << 24, bed.contents.bytes); });
    EXPECT_EQ(Bed::fsync(bed.near, handle, bed.file), Errc::ok);
  }
  bed.wait(5s);
  EXPECT_EQ(bed.shards().size(), 8U);
}

// Swarm seed 33000144.
TEST(FreeingSpace, DoesNotRestWhileExtentsAreLeft) {
  const LeastSizes small_rounds({"kExtentsPerPortion", "kPortionsAtOnce"});
  BlockBed bed;
  const auto handle = Bed::open(bed.near, bed.file);
  for (std::uint64_t i = 0; i < 200; ++i)
    Bed::run(bed.near, [&](FileSystem& files) { return files.write(handle, i << 24, bed.contents.bytes); });
  ASSERT_EQ(Bed::fsync(bed.near, handle, bed.file), Errc::ok);
  bed.set(bed.near, {.size = 0});
  ASSERT_EQ(Bed::fsync(bed.near, handle, bed.file), Errc::ok);
  bed.wait(5s);
  EXPECT_EQ(bed.shards().size(), 0U);
}

TEST(FreeingSpace, OutlastsRefusalsAndARestart) {
  for (const bool restarts : {false, true}) {
    BlockBed bed({}, unreplicated());
    write_scattered_blocks(bed);
    {
      const Refusal refusal(bed, [](const auto& request) { return request.drop_block().passed_on(); });
      bed.set(bed.near, {.size = 0});
      bed.wait(5s);
      if (restarts) bed.reboot_all();
      ASSERT_NE(bed.shards(), "");
    }
    bed.wait(15s);
    EXPECT_EQ(bed.shards(), "");
  }
}

TEST(FreeingSpace, WaitsUntilARelaxedRingHasSyncedTheChange) {
  auto options = unreplicated();
  options.relaxed = true;
  BlockBed bed({}, options);
  write_scattered_blocks(bed);
  const auto home = bed.ring.holders(Bed::files_of(bed.near).client().arc_of_ino(bed.file)).front();
  bed.ring.disk(home).options().latency.sync = 6s;
  const auto syncs = bed.ring.disk(home).syncs();
  bed.set(bed.near, {.size = 0});
  bed.wait(2s);
  ASSERT_EQ(bed.ring.disk(home).syncs(), syncs);
  EXPECT_EQ(bed.shards().size(), 8U);
  bed.ring.disk(home).options().latency = {};
  bed.wait(30s);
  EXPECT_EQ(bed.shards(), "");
}

TEST(GarbageCollection, FindsConfirmedBlocksInANewEpoch) {
  enum Obstacle { none, live_session, no_answer };
  for (const auto obstacle : {none, live_session, no_answer}) {
    SCOPED_TRACE(obstacle);
    auto options = BlockBed::defaults();
    options.sweep_every = 5s;
    BlockBed bed({}, options);
    // It is too small to be converted, so no node gets a new shard.
    bed.block = block_id(bed.file, Bed::files_of(bed.far).client().last_session(), ~std::uint64_t{0} / 2);
    ASSERT_EQ(bed.put(Bytes::copy("small")), Errc::ok);
    bed.wait(20s);
    bed.confirm_blocks();
    if (obstacle != live_session) bed.far.unmount();
    bed.wait(30s);
    ASSERT_EQ(bed.shards(), "rrr");
    {
      std::optional<Refusal> refusal;
      if (obstacle == no_answer) refusal.emplace(bed, Refusal::asks_for_garbage);
      bed.set_layout(BlockBed::kCode);
      bed.wait(15s);
      EXPECT_EQ(bed.shards(), obstacle == none ? "" : "rrr");
    }
    if (obstacle == live_session) bed.far.unmount();
    bed.wait(30s);
    EXPECT_EQ(bed.shards(), "");
  }
}

TEST(GarbageCollection, DecidesNothingWhileTheFilesArcDoesNotAnswer) {
  for (const bool was_away : {true, false}) {
    BlockBed bed;
    bed.write_file();
    const auto nodes = bed.ring.holders(0);
    {
      const Refusal refusal(bed, Refusal::asks_for_garbage);
      if (was_away) bed.network().partition({{&bed.ring.host(nodes[2])}});
      bed.drop(Disposal::quarantine);
      // The leader would get an answer from itself.
      bed.network().options().relays = false;
      bed.network().cut_both(bed.ring.host(nodes[0]), bed.ring.host(nodes[2]));
      bed.network().heal_partition();
      bed.wait(10s);
      EXPECT_EQ(bed.get_from(nodes[1]), Errc::busy);
      EXPECT_EQ(bed.shards(), was_away ? "r" : "");
    }
    bed.reconnect();
    if (!was_away) EXPECT_EQ(bed.get_from(nodes[1]), Errc::ok);
    bed.wait(15s);
    EXPECT_EQ(bed.shards(), "rrr");
  }
}

TEST(GarbageCollection, FindsEveryBlockBehindLiveUploadsAlsoBeforeAnUpgrade) {
  const AtEnd restore([asked = std::exchange(kBlocksAsked, 2), collected = std::exchange(kBlocksCollected, 3)] {
    kBlocksAsked = asked;
    kBlocksCollected = collected;
  });
  for (const auto& [level, restarts] : {std::pair(kLevelFirst, false), {kLevelCurrent, false}, {kLevelCurrent, true}}) {
    BlockBed bed({}, {.arc_bits = 0, .level = level, .evict_after = 60s});
    for (int i = 0; i < 16; ++i) {
      bed.block = bed.new_block(i % 2 == 0 ? bed.far : bed.near);
      ASSERT_EQ(bed.put(Bytes::copy("small")), Errc::ok);
    }
    if (restarts) {
      bed.confirm_blocks();
      bed.reboot_all();
    }
    bed.wait(15s);
    bed.far.unmount();
    bed.wait(30s);
    EXPECT_EQ(bed.shards().size(), 3U * 8);
  }
}

}  // namespace
}  // namespace chordfs
