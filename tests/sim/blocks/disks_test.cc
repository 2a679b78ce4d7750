// What packaging/manual/capacity.md promises of the disks of one node.
#include "daemon/store/blocks/forgotten_disks.h"
#include "daemon/store/blocks/reed_solomon.h"
#include "tests/sim/blocks/store_bed.h"

namespace chordfs {
namespace {

using DiskCommands = StoreBed;
using DiskFailures = StoreBed;
using DiskRoom = StoreBed;

TEST_F(DiskFailures, AnIdleDiskThatRefusesWritesIsNoticed) {
  set_state("/a", VolumeState::read_only);
  EXPECT_EQ(ls("/a").failure(), "");
  runtime.advance(35s);
  EXPECT_TRUE(ls("/a").read_only());
  EXPECT_EQ(ls("/b").failure(), "");
}

TEST_F(DiskCommands, EachSurvivesAPowerLoss) {
  const auto expect_durable = [&](Errc outcome, const std::string& state) {
    EXPECT_EQ(outcome, Errc::ok) << state;
    reboot({"/a", "/b"});
    EXPECT_EQ(ls("/b").state(), state);
  };
  expect_durable(drain("/b"), "drained");
  expect_durable(add("/b"), "active");
  expect_durable(drain("/b"), "drained");
  expect_durable(forget("/b"), "");
  set_state("/b", VolumeState::unmounted);
  expect_durable(Errc::ok, "");
  platter.attach("/b", kDiskBytes);
  expect_durable(add("/b"), "active");
}

TEST_F(DiskCommands, AWorkingDiskIsForgottenOnlyOnceItIsDrained) {
  put_on(kA, 1);
  EXPECT_EQ(drain("/data"), Errc::not_permitted);
  EXPECT_EQ(drain("/c"), Errc::not_found);
  ASSERT_EQ(drain("/a"), Errc::ok);
  EXPECT_EQ(ls("/a").state(), "draining");
  for (const auto* path : {"/data", "/a", "/b"})
    for (const bool force : {false, true}) EXPECT_EQ(forget(path, force), Errc::not_permitted) << path;
  damage(1);
  EXPECT_EQ(get(1), Errc::corrupt);
  EXPECT_EQ(forget("/a"), Errc::not_permitted);
  EXPECT_EQ(forget("/a", true), Errc::ok);
}

TEST_F(DiskCommands, AnEmptyDirectoryDoesNotPassForAMissingDisk) {
  EXPECT_EQ(add("/a"), Errc::exists);
  EXPECT_EQ(add("c"), Errc::invalid);
  platter.attach("/c", kDiskBytes);
  set_state("/c", VolumeState::unmounted);
  EXPECT_EQ(add("/c"), Errc::invalid) << "it is on the first disk's filesystem";
  power_off();
  platter.attach("/a", kDiskBytes);
  reboot({"/a"});
  runtime.advance(10s);
  EXPECT_EQ(ls("/a").state(), "failed");
  EXPECT_EQ(add("/a"), Errc::not_permitted);
  EXPECT_EQ(drain("/a"), Errc::io_error);
  EXPECT_EQ(forget("/a"), Errc::ok);
  EXPECT_EQ(add("/a"), Errc::ok);
}

TEST_F(DiskCommands, ADiskIsKnownAtAnotherMountPointButNotAtTwo) {
  put_on(kA, 0);
  const auto marker = disks().find(kA)->marker();
  for (const auto* path : {"/c", "/d"}) {
    platter.attach(path, kDiskBytes);
    ASSERT_TRUE(runtime.run(records->extra_volume(path)->open(marker)));
  }
  EXPECT_EQ(add("/c"), Errc::exists);
  set_state("/a", VolumeState::unmounted);
  EXPECT_EQ(add("/c"), Errc::ok);
  EXPECT_EQ(ls("/c").blocks(), 1U);
  set_state("/c", VolumeState::unmounted);
  reboot({"/d"});
  reboot();
  EXPECT_EQ(ls("/d").state(), "active");
  set_state("/a", VolumeState::mounted);
  BlockStore next_start(runtime, *records);
  EXPECT_EQ(runtime.run(next_start.open({"/a"})).code(), Errc::invalid);
  runtime.run(next_start.stop());
}

TEST_F(DiskCommands, APathThatADiskHasLeftDoesNotStopLaterStarts) {
  put_on(kB, 0);
  const auto marker = disks().find(kB)->marker();
  // The first time the disk takes the place of a dead one, and then a new mount point.
  for (const auto& [from, to] : {std::pair("/b", "/a"), std::pair("/a", "/c")}) {
    power_off();
    platter.set_state(from, VolumeState::broken);
    platter.attach(to, kDiskBytes);
    records = platter.open(runtime);
    ASSERT_TRUE(runtime.run(records->extra_volume(to)->open(marker)));
    for (int start = 0; start < 2; ++start) {
      reboot({from, to});
      EXPECT_EQ(ls(to).state(), "active");
      EXPECT_EQ(ls(to).blocks(), 1U);
      EXPECT_EQ(ls("/b").state(), "failed");
    }
  }
  EXPECT_EQ(ls("/a").state(), "");
  EXPECT_EQ(forget("/b"), Errc::ok);
}

TEST_F(DiskCommands, ADrainNeedsSpaceForAllDrainingDisksAndTheirDamagedBlocks) {
  put_on(kA, 0, 25);
  put_on(kB, 25, 25);
  damage(0);
  ASSERT_EQ(get(0), Errc::corrupt);
  fill(Room::blocks, 4'950'000);
  EXPECT_EQ(drain("/a"), Errc::ok);
  EXPECT_EQ(drain("/b"), Errc::disk_full);
  EXPECT_EQ(ls("/b").state(), "active");
}

TEST_F(DiskCommands, ADrainGoesOnAfterARestartAndDuringAPause) {
  put_on(kA, 0, 5);
  ASSERT_EQ(drain("/a"), Errc::ok);
  reboot();
  for (unsigned number = 5; number < 25; ++number) EXPECT_EQ(put(number), Errc::ok);
  EXPECT_EQ(ls("/a").blocks(), 5U);
  balancer->set_paused(true);
  balancer->start();
  runtime.advance(5s);
  EXPECT_EQ(ls("/a").state(), "drained");
  EXPECT_EQ(platter.files().size(), 25U);
  set_state("/a", VolumeState::broken);
  reboot();
  for (unsigned number = 0; number < 25; ++number) EXPECT_EQ(get(number), Errc::ok);
}

TEST_F(DiskCommands, AnAdoptionOutlastsRestartsAndReadsEveryBlock) {
  put_on(kA, 0, 20);
  damage(7);
  power_off();
  platter.wipe_first();
  const auto lost = std::exchange(owner.node, Uuid(2, 2));
  reboot();
  EXPECT_EQ(add("/a"), Errc::not_permitted);
  const auto marked = *runtime.run(disks().read_marker("/a")).value();
  EXPECT_EQ(runtime.run(disks().adopt("/b", marked)).code(), Errc::stale);
  // The marker keeps its old owner.
  set_state("/a", VolumeState::read_only);
  ASSERT_TRUE(runtime.run(disks().adopt("/a", marked)));
  reboot();
  EXPECT_EQ(disks().adopted_from(), lost.bytes());
  EXPECT_EQ(drain("/a"), Errc::busy);
  scrubber->start();
  for (int i = 0; i < 5000 && disks().is_indexing(); ++i) runtime.advance(1ms);
  runtime.advance(5ms);
  reboot();
  EXPECT_TRUE(disks().is_adopting());
  scrubber->start();
  runtime.advance(5s);
  EXPECT_FALSE(disks().is_adopting());
  EXPECT_EQ(ls("/a").blocks(), 19U);
  EXPECT_EQ(ls("/a").damaged(), 1U);
}

TEST_F(DiskCommands, AnAdoptedDiskIsLeftToItsFormerOwnerOnceThatHasTakenItBack) {
  power_off();
  platter.wipe_first();
  const auto former = std::exchange(owner, {owner.ring, Uuid(2, 2)});
  reboot();
  ASSERT_TRUE(runtime.run(disks().adopt("/a", *runtime.run(disks().read_marker("/a")).value())));
  ASSERT_TRUE(runtime.run(disks().all().back()->write_owner(former)));
  reboot();
  runtime.advance(10s);
  EXPECT_EQ(ls("/a").state(), "failed");
  EXPECT_EQ(runtime.run(disks().read_marker("/a")).value()->owner, former);
}

// Swarm seed 31200346.
TEST_F(DiskCommands, AStartCompletesAnAdditionOrAdoptionThatAPowerLossHasInterrupted) {
  const auto interrupt = [&](const std::string& path, awaitable<Result<void>> command) {
    const auto marker = [&] { return runtime.run(records->extra_volume(path)->probe()).value(); };
    const auto before = marker().owner;
    platter.options().latency.sync = 1s;
    begin(std::move(command));
    while (marker().owner == before) runtime.advance(10ms);
    const auto roll_back = platter.save_first();
    platter.options().latency = {};
    runtime.advance(5s);
    power_off();
    roll_back();
  };
  platter.attach("/c", kDiskBytes);
  interrupt("/c", disks().add("/c"));
  reboot();
  EXPECT_EQ(ls("/c").state(), "") << "only the configuration shows that the disk is still wanted";
  reboot({"/c"});
  reboot();
  EXPECT_EQ(ls("/c").state(), "active");

  put_on(kA, 0, 3);
  power_off();
  platter.wipe_first();
  const auto lost = std::exchange(owner.node, Uuid(2, 2));
  reboot();
  interrupt("/a", disks().adopt("/a", *runtime.run(disks().read_marker("/a")).value()));
  reboot({"/a"});
  EXPECT_EQ(disks().adopted_from(), lost.bytes());
  scrubber->start();
  runtime.advance(5s);
  EXPECT_EQ(ls("/a").blocks(), 3U);
}

TEST_F(DiskCommands, AStartCompletesTheFailedAdoptionOfAStartButNotOfACommand) {
  for (const bool is_started : {true, false}) {
    power_off();
    platter.wipe_first();
    owner.node = Uuid(2, 2);
    reboot({}, is_started);
    const auto marked = *runtime.run(disks().read_marker("/a")).value();
    platter.options().latency.sync = 1s;
    begin(disks().adopt("/a", marked));
    runtime.advance(500ms);
    set_state("/a", VolumeState::unmounted);
    runtime.advance(5s);
    platter.options().latency = {};
    set_state("/a", VolumeState::mounted);
    reboot({"/a"});
    EXPECT_EQ(ls("/a").state().empty(), is_started);
  }
}

TEST_F(DiskCommands, ADiskOfAnotherNodeOrRingIsNotUsed) {
  EXPECT_EQ(disks().set_owner({.ring = Uuid(1, 2), .node = owner.node}).code(), Errc::not_permitted);
  EXPECT_TRUE(runtime.run(disks().find(kA)->write_owner({.ring = owner.ring, .node = Uuid(2, 2)})));
  reboot();
  runtime.advance(10s);
  EXPECT_TRUE(ls("/a").failure().contains("has adopted it"));
  EXPECT_EQ(add("/a"), Errc::not_permitted);
  EXPECT_TRUE(runtime.run(disks().adopt("/a", *runtime.run(disks().read_marker("/a")).value())));
  EXPECT_EQ(runtime.run(disks().read_marker("/a")).value()->owner, owner);
}

TEST_F(DiskCommands, AnAdoptionIsRefusedForAnOwnDiskAndAtThePathOfAMissingOne) {
  const auto adopt = [&](const std::string& path) {
    const auto marked = runtime.run(disks().read_marker(path));
    return marked ? runtime.run(disks().adopt(path, **marked)).code() : marked.code();
  };
  EXPECT_EQ(adopt("/a"), Errc::exists);
  power_off();
  for (const auto* path : {"/a", "/c"}) platter.attach(path, kDiskBytes);
  reboot();
  ASSERT_TRUE(runtime.run(records->extra_volume("/a")->open(marker_of(Uuid(3, 1).bytes()))));
  ASSERT_TRUE(runtime.run(records->extra_volume("/c")->open("ChordFS disk 12")));
  EXPECT_EQ(adopt("/c"), Errc::corrupt);
  EXPECT_EQ(adopt("/a"), Errc::not_permitted);
  ASSERT_EQ(forget("/a"), Errc::ok);
  EXPECT_EQ(adopt("/a"), Errc::ok);
}

TEST_F(DiskCommands, AStartRefusesAForeignDiskUnlessTheNodeIsNewAndTwoPathsOnOneFilesystem) {
  const auto start = [&](const Uuid& ring, std::vector<std::string> paths) {
    BlockStore next(runtime, *records);
    EXPECT_TRUE(next.disks().set_owner({ring, owner.node}));
    const auto code = runtime.run(next.open(std::move(paths))).code();
    runtime.run(next.stop());
    return code;
  };
  platter.attach("/c", kDiskBytes);
  EXPECT_EQ(start(owner.ring, {"/c"}), Errc::ok);
  EXPECT_EQ(start(owner.ring, {"/c", "/c"}), Errc::invalid);
  EXPECT_EQ(start(owner.ring, {"/typo"}), Errc::not_found);
  ASSERT_TRUE(runtime.run(records->extra_volume("/c")->open(marker_of(Uuid(3, 1).bytes()))));
  EXPECT_EQ(start(owner.ring, {"/c"}), Errc::not_permitted);
  EXPECT_EQ(start({}, {"/c"}), Errc::ok);
}

TEST_F(DiskCommands, ANodeHasAtMost128DisksThatAreNotForgotten) {
  for (int count = 4; count <= 129; ++count) {
    const auto path = "/" + std::to_string(count);
    platter.attach(path, kDiskBytes);
    ASSERT_EQ(add(path), count <= 128 ? Errc::ok : Errc::invalid);
  }
  platter.attach("/used", kDiskBytes);
  ASSERT_TRUE(runtime.run(records->extra_volume("/used")->open(marker_of(Uuid(3, 1).bytes()))));
  EXPECT_EQ(runtime.run(disks().adopt("/used", {Uuid(3, 1), {}})).code(), Errc::invalid);
  ASSERT_EQ(drain("/a"), Errc::ok);
  ASSERT_EQ(forget("/a"), Errc::ok);
  EXPECT_EQ(add("/129"), Errc::ok);
}

TEST_F(DiskCommands, ASecondDrainMovesEverySoundBlockToo) {
  balancer->start();
  for (const auto& [disk, path] : {std::pair(kA, "/a"), std::pair(kB, "/b")}) {
    const unsigned first = 10U * disk;
    put_on(disk, first, 10);
    damage(first);
    ASSERT_EQ(drain(path), Errc::ok);
    runtime.advance(10s);
    EXPECT_EQ(ls(path).blocks(), 0U);
    EXPECT_EQ(ls(path).state(), "draining");
  }
  EXPECT_EQ(ls("/data").blocks(), 18U);
}

TEST_F(DiskCommands, ANewDatabaseLeavesOutLostDisksButKeepsItsOwnList) {
  power_off();
  platter.wipe_records();
  platter.set_state("/b", VolumeState::broken);
  for (const bool is_new : {true, false}) {
    power_off();
    records = platter.open(runtime);
    ASSERT_TRUE(runtime.run(begin_with_forgotten_disks(runtime, *records, {"/a", "/b"})));
    ASSERT_TRUE(runtime.run(records->commit({}, Sync::yes)));
    reboot({"/a", "/b"});
    EXPECT_EQ(ls("/a").state() + ls("/b").state(), "");
    if (is_new) platter.attach("/c", kDiskBytes);
    EXPECT_EQ(add("/c"), is_new ? Errc::ok : Errc::exists);
  }
}

TEST_F(DiskCommands, MarkersAreStampedWithTheRingAtAStartAndAfterAJoin) {
  for (const bool restarts : {false, true}) {
    EXPECT_TRUE(runtime.run(disks().find(kB)->write_owner({})));
    ASSERT_TRUE(runtime.run(disks().read_marker("/b")).value()->owner.ring.empty());
    restarts ? reboot() : runtime.run(disks().write_owner());
    EXPECT_EQ(runtime.run(disks().read_marker("/b")).value()->owner, owner);
  }
}

TEST_F(DiskCommands, ARepairEndsADrainWhateverTheDamagedFileHeld) {
  put_on(kA, 0);
  damage(0);
  ASSERT_EQ(get(0), Errc::corrupt);
  ASSERT_EQ(drain("/a"), Errc::ok);
  reboot();
  EXPECT_EQ(ls("/a").damaged(), 1U);
  contents = counting_block(kLength + 1);
  EXPECT_EQ(put(0, Priority::repair), Errc::ok);
  EXPECT_EQ(ls("/a").state(), "drained");
  EXPECT_EQ(platter.files().size(), 1U);
}

TEST_F(DiskCommands, ADrainMovesFragmentsWithTheShareOfARepair) {
  const Shard parity{{2, 1}, 2};
  const auto part = encode_block(parity.layout, contents)->back();
  for (unsigned number = 0; number < 80; ++number) {
    const BlockName fragment{number % 2, name(number).id, parity};
    ASSERT_TRUE(runtime.run(store->put(fragment, part, Priority::user)));
    ASSERT_TRUE(runtime.run(store->relocate(fragment, kA, Priority::user)));
  }
  for (const auto* path : {"/a", "/b"}) ASSERT_EQ(drain(path), Errc::ok);
  platter.options().latency.put_file = 9ms;
  balancer->start();
  for (int i = 0; i < 8; ++i) {
    disks().first().scheduler().note_use();
    runtime.advance(500ms);
  }
  EXPECT_NEAR(static_cast<double>(ls("/data").blocks()), 60, 10);
  runtime.advance(5s);
  EXPECT_EQ(ls("/a").state(), "drained");
  EXPECT_EQ(runtime.run(store->get({1, name(1).id, parity}, 0, 1, Priority::user)).value().block_crc,
            contents.block_crc);
}

TEST_F(DiskFailures, AStartDoesWithoutADiskAlsoIfItRebuildsTheIndex) {
  put_on(kA, 0);
  put_on(kB, 1);
  for (const auto state : {VolumeState::unmounted, VolumeState::broken, VolumeState::hung}) {
    Batch batch;
    block_index::clear(batch);
    platter.set_records(batch);
    platter.set_state("/a", state);
    reboot({"/a", "/b"});
    EXPECT_EQ(ls("/a").state(), "failed");
    EXPECT_EQ(get(1), Errc::ok);
    scrubber->start();
    set_state("/a", VolumeState::mounted);
    runtime.advance(3s);
    EXPECT_EQ(get(0), Errc::ok);
  }
}

TEST_F(DiskFailures, AReadOnlyDiskThatGetsWorseIsNotAwaitedAnew) {
  put_on(kA, 0, 2);
  set_state("/a", VolumeState::read_only);
  erase(0);
  skip(1min);
  ASSERT_TRUE(ls("/a").read_only());
  const auto surveys = std::make_shared<int>();
  store->on_change([surveys](TableId) { ++*surveys; });
  set_state("/a", VolumeState::broken);
  EXPECT_EQ(store->usage().missing, 1U);
  EXPECT_GT(*surveys, 0);
  EXPECT_FALSE(disks().has_just_failed(kA, 1min));
}

TEST_F(DiskFailures, AReadOnlyDiskNeitherBringsBackNorDisplacesAFile) {
  put_on(kA, 0, 2);
  ASSERT_TRUE(runtime.run(records->put_file(name(1).file(), {platter.file(name(1).file())})));
  set_state("/a", VolumeState::read_only);
  erase(0);
  scrubber->start();
  runtime.advance(3s);
  EXPECT_EQ(get(0), Errc::no_block);
  set_state("/a", VolumeState::broken);
  EXPECT_EQ(get(1), Errc::ok);
}

TEST_F(DiskFailures, RereadsOfMarkedBlocksFailNoDisk) {
  put_on(kA, 0, 10);
  for (unsigned number = 0; number < 10; ++number) {
    damage(number);
    ASSERT_EQ(get(number), Errc::corrupt);
  }
  platter.set_state("/a", VolumeState::broken);
  for (unsigned number = 0; number < 10; ++number) EXPECT_EQ(get(number), Errc::io_error);
  EXPECT_EQ(ls("/a").state(), "active");
}

TEST_F(DiskFailures, AFailedDiskHoldsUpNothingWithItsAdoption) {
  ASSERT_TRUE(runtime.run(disks().set_adoption(kA, wire::DiskRecord::INDEXING)));
  ASSERT_TRUE(disks().is_indexing() && disks().is_adopting());
  set_state("/a", VolumeState::broken);
  EXPECT_FALSE(disks().is_indexing() || disks().is_adopting());
  EXPECT_EQ(forget("/a"), Errc::ok);
}

TEST_F(DiskFailures, AReadOnlyDiskFailsNoWriteAndIsStillReadAndDrained) {
  put_on(kA, 0);
  set_state("/a", VolumeState::read_only);
  for (unsigned number = 1; number < 20; ++number) EXPECT_EQ(put(number), Errc::ok);
  runtime.advance(20s);
  EXPECT_EQ(ls("/a").state(), "failed");
  EXPECT_EQ(ls("/a").free(), 0U);
  EXPECT_EQ(get(0), Errc::ok);
  EXPECT_EQ(forget("/a"), Errc::not_permitted);
  EXPECT_EQ(drain("/a"), Errc::ok);
  balancer->start();
  runtime.advance(5s);
  EXPECT_EQ(forget("/a"), Errc::ok);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DiskFailures, AnUnmountedDiskComesBackWithItsBlocks) {
  put_on(kA, 0);
  for (const bool restarts : {false, true}) {
    platter.set_state("/a", VolumeState::unmounted);
    if (restarts) reboot();
    EXPECT_EQ(get(0), Errc::io_error);
    EXPECT_EQ(df().total, 2 * kDiskBytes);
    EXPECT_EQ(store->usage().missing, 1U);
    const auto surveys = std::make_shared<int>();
    store->on_change([surveys](TableId) { ++*surveys; });
    set_state("/a", VolumeState::mounted);
    EXPECT_EQ(store->usage().blocks, 1U);
    EXPECT_GT(*surveys, 0);
  }
}

TEST_F(DiskFailures, AHungDiskIsAvoidedAfter1sAndFailsAfter30s) {
  put_on(kB, 0);
  platter.set_state("/a", VolumeState::hung);
  begin(store->relocate(name(0), kA, Priority::user));
  runtime.advance(1100ms);
  for (unsigned number = 1; number < 20; ++number) EXPECT_EQ(put(number), Errc::ok);
  runtime.advance(28s);
  EXPECT_EQ(ls("/a").state(), "active");
  runtime.advance(2s);
  EXPECT_EQ(ls("/a").state(), "failed");
  EXPECT_EQ(get(0), Errc::ok);
  platter.set_state("/a", VolumeState::mounted);
  runtime.advance(15s);
  EXPECT_EQ(ls("/a").state(), "active");
}

TEST_F(DiskFailures, AHungDiskThatIsRemountedReadOnlyIsReadAgain) {
  put_on(kA, 0);
  platter.set_state("/a", VolumeState::hung);
  EXPECT_EQ(get(0), Errc::io_error);
  platter.set_state("/a", VolumeState::read_only);
  runtime.advance(15s);
  EXPECT_TRUE(ls("/a").read_only());
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DiskFailures, EachRelapseDoublesTheWaitUpToAnHour) {
  for (auto pause = 5s; pause < 3h; pause *= 2) {
    put_on(kA, 0);
    platter.set_state("/a", VolumeState::read_only);
    erase(0);
    platter.set_state("/a", VolumeState::mounted);
    skip(std::min(pause, 3600s) - 4s);
    EXPECT_EQ(ls("/a").state(), "failed");
    runtime.advance(5s);
    EXPECT_EQ(ls("/a").state(), "active");
  }
}

TEST_F(DiskFailures, OnlyReadErrorsOfManyFilesInARowFailADisk) {
  put_on(kA, 0);
  const auto fail_read = [&](unsigned number) {
    platter.set_state("/a", VolumeState::broken);
    EXPECT_FALSE(runtime.run(disks().find(kA)->read_file(name(number).file(), 0, 1)));
    platter.set_state("/a", VolumeState::mounted);
  };
  for (unsigned number = 1; number < 10; ++number) {
    for (int again = 0; again < 10; ++again) fail_read(number);
    EXPECT_EQ(get(0), Errc::ok);
  }
  for (unsigned number = 1; number < 10; ++number) fail_read(number);
  EXPECT_EQ(ls("/a").state(), "failed");
}

TEST_F(DiskRoom, ASmallFirstDiskStandsInForFailedOnesAndKeepsHalfFree) {
  constexpr std::uint64_t kSmall = 12U << 20;
  platter.options().capacity_bytes = kSmall;
  EXPECT_EQ(df().total, 2 * kDiskBytes);
  EXPECT_EQ(ls("/data").state(), "records");
  for (const auto* path : {"/a", "/b"}) set_state(path, VolumeState::unmounted);
  reboot();
  for (unsigned number = 0; number < 100 && put(number) == Errc::ok;) ++number;
  EXPECT_GT(ls("/data").blocks(), 0U);
  EXPECT_LE(ls("/data").block_bytes(), kSmall / 2);
  EXPECT_EQ(df().total, kSmall / 2);
  balancer->start();
  set_state("/a", VolumeState::mounted);
  runtime.advance(5s);
  EXPECT_EQ(ls("/data").blocks(), 0U);
}

TEST_F(DiskRoom, OnlyRepairsAndConversionsToACodeUseTheReserve) {
  fill(Room::blocks, 0);
  EXPECT_EQ(df().free, 0U);
  for (const auto priority : {Priority::user, Priority::move}) EXPECT_EQ(put(0, priority), Errc::disk_full);
  for (const auto priority : {Priority::urgent, Priority::repair, Priority::encode})
    EXPECT_EQ(put(std::to_underlying(priority), priority), Errc::ok);
}

TEST_F(DiskRoom, OnlyAConversionToACodePassesTheCapacityAndOnlyByALittle) {
  constexpr std::uint64_t kLimit = 5'000'000;
  disks().set_limit(kLimit);
  EXPECT_EQ(df().total, kLimit);
  EXPECT_EQ(df().free, kLimit);
  EXPECT_EQ(disks().capacity(), kLimit);
  put_on(kA, 0, 50);
  reboot();
  disks().set_limit(kLimit);
  for (const auto priority : {Priority::user, Priority::urgent, Priority::repair, Priority::move})
    EXPECT_EQ(put(50, priority), Errc::disk_full);
  for (unsigned number = 50; number < 95; ++number) EXPECT_EQ(put(number, Priority::encode) == Errc::ok, number <= 91);
  set_state("/a", VolumeState::broken);
  EXPECT_EQ(put(0, Priority::repair), Errc::ok) << "the blocks of a failed disk do not count";
}

TEST_F(DiskRoom, AWriteNeedsOneDiskWithSpaceAndRoomInTheIndex) {
  for (const auto left : {Room::copies, Room::growth}) {
    const bool fits = left == Room::copies;
    const auto* path = fits ? "/c" : "/d";
    platter.attach(path, kDiskBytes);
    platter.set_state(path, VolumeState::broken);
    platter.fill(left, 2U << 20);
    platter.set_state(path, VolumeState::mounted);
    ASSERT_EQ(add(path), Errc::ok);
    // The node has not yet seen that its other disks are full.
    for (unsigned number = 1; fits && number < 10; ++number) EXPECT_EQ(put(number), Errc::ok);
    EXPECT_EQ(df().free > 0, fits);
  }
  EXPECT_EQ(put(0), Errc::disk_full);
}

TEST_F(DiskRoom, DisksAreEvenedOutUnlessRebalancingIsPaused) {
  const auto weight = static_cast<double>(df().free);
  put_on(kA, 0, 60);
  balancer->set_paused(true);
  balancer->start();
  df();
  EXPECT_NEAR(static_cast<double>(disks().capacity()), weight, kLength);
  EXPECT_EQ(ls("/a").blocks(), 60U);
  balancer->set_paused(false);
  runtime.advance(10s);
  EXPECT_LE(ls("/a").blocks(), 36U);
}

TEST_F(DiskRoom, TheRepairRateCapsBackgroundReadsAndWritesButNoUser) {
  using enum Priority;
  store->rate_limit().set(kLength);
  for (const auto priority : {urgent, repair, move, encode, scrub, user}) {
    const auto began = runtime.now();
    for (int i = 0; i < 3; ++i) {
      EXPECT_EQ(put(0, priority), Errc::ok);
      EXPECT_EQ(get(0, kLength, priority), Errc::ok);
    }
    EXPECT_TRUE(priority == user || priority == scrub ? runtime.now() < began + 100ms : runtime.now() > began + 4500ms);
  }
}

TEST_F(DiskRoom, BackgroundReadsAndWritesKeepTheirShareOfABusyDisk) {
  for (const auto* path : {"/a", "/b"}) ASSERT_EQ(drain(path), Errc::ok);
  platter.options().latency.put_file = platter.options().latency.read_file = 10ms;
  unsigned last = 0;
  for (const int nodes : {1, 3})
    for (const bool writes : {true, false}) {
      disks().first().scheduler().set_nodes(nodes);
      const auto began = runtime.now();
      for (int i = 0; i < 10; ++i) {
        disks().first().scheduler().note_use();
        EXPECT_EQ(writes ? put(++last, Priority::move) : get(last, kLength, Priority::scrub), Errc::ok);
      }
      EXPECT_GT(runtime.now() - began, nodes * 700ms);
    }
}

TEST_F(DiskRoom, ASmallFirstDiskTakesBlocksOnceTheLargeOneIsDrainedOrReplaced) {
  platter.attach("/large", 20 * kDiskBytes);
  ASSERT_EQ(add("/large"), Errc::ok);
  ASSERT_EQ(drain("/large"), Errc::ok);
  EXPECT_EQ(ls("/data").state(), "active");
  ASSERT_EQ(add("/large"), Errc::ok);
  set_state("/large", VolumeState::broken);
  ASSERT_EQ(forget("/large"), Errc::ok);
  reboot();
  EXPECT_EQ(ls("/data").state(), "records");
  platter.attach("/c", kDiskBytes);
  ASSERT_EQ(add("/c"), Errc::ok);
  EXPECT_EQ(ls("/data").state(), "active");
}

TEST_F(DiskRoom, SharedSpaceCountsOnce) {
  const auto apart = df().free, of_one = ls("/a").free();
  // Simulated disks have no pool. This lasts until their next statfs.
  for (const auto disk : {kA, kB}) const_cast<DiskSpace&>(disks().find(disk)->last_space()).pool = 7;
  EXPECT_EQ(ls("/a").total(), kDiskBytes / 2);
  EXPECT_EQ(ls("/a").free(), of_one / 2);
  EXPECT_EQ(disks().free(), apart - of_one - (of_one % 2));
  EXPECT_EQ(runtime.run(disks().space())->total, 2 * kDiskBytes);
  ASSERT_EQ(drain("/b"), Errc::ok);
  EXPECT_EQ(ls("/a").total(), kDiskBytes);
}

TEST_F(DiskRoom, NothingCountsAsFreeOnceTheLargestBlockWouldPassTheCapacity) {
  disks().set_limit(kBlockBytesMax);
  EXPECT_EQ(df().free, kBlockBytesMax);
  ASSERT_EQ(put(0), Errc::ok);
  EXPECT_EQ(df().free, 0U);
  EXPECT_EQ(df().room, Room::copies);
}

TEST_F(DiskRoom, AStartWritesNothingToAFullDisk) {
  put_on(kFirst, 0);
  fill(Room::none, 0);
  EXPECT_TRUE(runtime.run(store->trust_index()));
  EXPECT_EQ(df().room, Room::none);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(DiskRoom, UnderATenthTheFirstDiskKeepsOnlySmallBlocks) {
  put_on(kFirst, 0);
  balancer->set_paused(true);
  balancer->start();
  for (const unsigned mebibytes : {15, 14}) {
    platter.options().capacity_bytes = mebibytes << 20;
    EXPECT_GT(df().used, kLength);
    EXPECT_EQ(ls("/data").state(), mebibytes == 15 ? "active" : "records");
  }
  contents = counting_block(100);
  ASSERT_EQ(put(1), Errc::ok);
  for (const bool paused : {true, false}) {
    balancer->set_paused(paused);
    runtime.advance(5s);
    EXPECT_EQ(ls("/data").block_bytes(), paused ? kLength + 100 : 100);
  }
}

}  // namespace
}  // namespace chordfs
