// The leaders count and free space in the background, also after failures and at full disks.
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

TEST(SpaceUpkeep, UsageArrivesAfterAnOutageAndDuWaitsForIt) {
  for (const bool runs_du : {false, true}) {
    SCOPED_TRACE(runs_du);
    ShellBed bed({.arc_bits = 2});
    const auto used = [&] {
      return ShellBed::must(bed.far, [&](FileSystem& files) { return read_sum(files.client(), bed.dir); })
          .sum()
          .bytes();
    };
    bed.sh("apart dir/a dir");
    bed.wait(7s);
    {
      const Refusal refusal(bed, [](const auto& request) { return request.operation().operation().has_note_sums(); });
      bed.sh("write dir/a/f 100; sync");
      if (runs_du)
        bed.near.begin([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await settle_sums(files.client())); });
      bed.wait(15s);
      EXPECT_EQ(used(), 6);
    }
    if (runs_du)
      bed.near.wait();
    else
      bed.wait(3100ms);
    EXPECT_EQ(used(), 106);
  }
}

TEST(SpaceUpkeep, AFailedDeletionOfBlocksIsRepeated) {
  ShellBed bed({.arc_bits = 2, .sweep_every = 1h});
  {
    const Refusal refusal(
        bed, [](const auto& request) { return request.drop_block().decided() && !request.drop_block().passed_on(); });
    for (int i = 0; i < 6; ++i) bed.sh(fmt::format("write {0}; truncate {0}; sync", i));
    bed.wait(5s);
    EXPECT_GT(bed.blocks(), 0U);
  }
  bed.wait(5s);
  EXPECT_EQ(bed.blocks(), 0U);
}

TEST(SpaceUpkeep, TheTrashYieldsToAShortageOnOtherNodesButNotToAPastOne) {
  ShellBed bed({.arc_bits = 0, .evict_after = 1h, .keep_deleted = 24h});
  const auto leader = bed.ring.holders(0).front();
  bed.sh("write old 4000000; rm old; sweep");
  bed.skip(20h);
  bed.wait(30s);  // The leader no longer expects a writer.
  for (const auto node : bed.ring.serving_nodes())
    if (node != leader) bed.ring.disk(node).fill(Room::blocks, 0);
  bed.sh("write f");
  ASSERT_EQ(bed.attempt("restore old"), Errc::not_found);

  for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).unfill();
  bed.sh("sweep; rm dir/file; sweep");
  bed.skip(20h);
  bed.ring.host(leader).crash();
  bed.wait(5s);
  bed.ring.restart(leader);
  ASSERT_EQ(bed.ring.settle(60s), "");
  bed.sh("sweep; restore dir/file");
  EXPECT_EQ(bed.ring.leader_of(0), &bed.ring.host(leader));
}

TEST(SpaceUpkeep, TheReserveOfAFullDiskIsOnlyForCallsThatAddNothing) {
  ShellBed bed({.arc_bits = 2, .keep_deleted = 0s});
  bed.set_dirsync();
  bed.sh("apart a dir; write dir/f; sweep");
  const auto handle = Bed::open(bed.far, ShellBed::resolve(bed.far, "dir/f"));
  for (const auto node : bed.ring.serving_nodes()) bed.ring.disk(node).fill(Room::upkeep, 1U << 20);
  bed.wait(3s);
  for (const auto* script : {"mkdir a/b", "ln dir/f dir/g", "ln dir/f a/g", "setfattr dir/f user.a"})
    EXPECT_EQ(bed.attempt(script), Errc::disk_full) << script;
  for (const auto how : {Allocate::extend, Allocate::hole})
    EXPECT_EQ(Bed::outcome(bed.far, [&](FileSystem& files) { return files.allocate(handle, 90'000, 20'000, how); }),
              how == Allocate::hole ? Errc::ok : Errc::disk_full);
  bed.sh("chmod dir/f; truncate dir/f; mv dir/f a/f; rm a/f; rmdir a; sync");
}

}  // namespace
}  // namespace chordfs
