// The leaders count and free space in the background, also after failures and at full disks.
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

TEST(SpaceUpkeep, UsageArrivesAfterAnOutageAndDuWaitsForIt) {
  for (const bool runs_du : {false, true}) {
    SCOPED_TRACE(runs_du);
    ShellBed bed({.arc_bits = 2});
    bed.sh("apart dir/a dir");
    bed.wait(7s);
    {
      const Refusal refusal(bed, [](const auto& request) { return request.operation().operation().has_note_sums(); });
      bed.sh("write dir/a/f 100; sync");
      if (runs_du)
        bed.near.begin([](FileSystem& files) -> awaitable<void> { EXPECT_TRUE(co_await settle_sums(files.client())); });
      bed.wait(15s);
      EXPECT_EQ(bed.sum(bed.dir).bytes(), 6);
    }
    if (runs_du)
      bed.near.wait();
    else
      bed.wait(3100ms);
    EXPECT_EQ(bed.sum(bed.dir).bytes(), 106);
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

  bed.unfill_disks();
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
  bed.fill_disks(Room::upkeep, 1U << 20);
  bed.wait(3s);
  for (const auto* script : {"mkdir a/b", "ln dir/f dir/g", "ln dir/f a/g", "setfattr dir/f user.a"})
    EXPECT_EQ(bed.attempt(script), Errc::disk_full) << script;
  for (const auto how : {Allocate::extend, Allocate::hole})
    EXPECT_EQ(Bed::outcome(bed.far, [&](FileSystem& files) { return files.allocate(handle, 90'000, 20'000, how); }),
              how == Allocate::hole ? Errc::ok : Errc::disk_full);
  bed.sh("chmod dir/f; truncate dir/f; mv dir/f a/f; rm a/f; rmdir a; sync");
}

TEST(SpaceUpkeep, TheReserveTakesNoNewContentsButWhatAMountHasCached) {
  for (const auto* script : {"write dir/file 10", "patch dir/f 100000"}) {
    ShellBed bed({.arc_bits = 0, .keep_deleted = 0s});
    bed.sh("write dir/f");
    bed.far.cut_off();
    ASSERT_EQ(bed.time_of([&] { Bed::make(bed.far, bed.dir, "cached"); }), 0s);
    bed.fill_disks(Room::upkeep, 1U << 20);
    bed.wait(1500ms);
    bed.reconnect();
    bed.sh("sync");
    EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, "cached"));
    EXPECT_EQ(bed.attempt(script), Errc::disk_full) << script;
  }
}

TEST(SpaceUpkeep, AnOrphanStaysForTheLastOfTwoMountsThatHaveItOpen) {
  for (const bool unmounts : {false, true}) {
    ShellBed bed({.arc_bits = 0, .keep_deleted = 0s});
    bed.sh("write f; sweep");
    const auto ino = ShellBed::resolve(bed.near, "f");
    const auto first = Bed::open(bed.far, ino), last = Bed::open(bed.near, ino);
    bed.sh("rm f; sweep");
    bed.near.cut_off();
    bed.far.run([&](FileSystem& files) { return files.release(first); });
    if (unmounts) bed.far.unmount();
    bed.wait(40s);
    bed.reconnect();
    EXPECT_EQ(Bed::pread(bed.near, last).size(), 100U) << unmounts;
  }
}

TEST(SpaceUpkeep, EachNewLeaderKeepsAllOrphansOfAnAbsentMount) {
  ShellBed bed({.arc_bits = 0, .evict_after = 1h, .keep_deleted = 0s});
  ShellBed::shrink_pages();
  bed.set_dirsync();
  std::vector<Ino> orphans;
  for (int i = 0; i < 40; ++i) {
    Bed::open(bed.far, orphans.emplace_back(Bed::make(bed.far, bed.dir, "open")));
    bed.unlink(bed.far, "open");
  }
  bed.sh("sweep");
  bed.far.cut_off();
  auto* first = bed.ring.leader_of(0);
  first->pause();
  bed.sh("sweep");
  first->resume();
  bed.sh("sweep; sweep");
  ASSERT_EQ(bed.ring.leader_of(0), first);
  for (const auto ino : orphans) {
    wire::Query query;
    query.mutable_get_inode()->set_ino(ino);
    ASSERT_TRUE(Bed::call(bed.near, [&](FileSystem& files) { return files.client().query(0, query); }));
  }
}

TEST(SpaceUpkeep, TheRestOfATruncationIsFreedAndLeavesEveryCache) {
  ShellBed bed({.arc_bits = 0});
  ShellBed::shrink_pages();
  bed.set_dirsync();
  bed.sh("write dir/file; fragment dir/file; sweep");
  bed.stat();  // The first answer comes without a lease.
  bed.sh("truncate dir/file; sync");
  ASSERT_GT(bed.stat().allocated(), 0U);
  bed.wait(1500ms);
  EXPECT_EQ(bed.stat().allocated(), 0U);
  EXPECT_EQ(bed.blocks(), 0U);
  bed.wait(3s);
  EXPECT_EQ(bed.sum(bed.dir).bytes(), 3);
}

}  // namespace
}  // namespace chordfs
