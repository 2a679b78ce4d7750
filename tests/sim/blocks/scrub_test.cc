// What one node promises of its block index, its scrub and its quarantine.
#include "daemon/store/blocks/reed_solomon.h"
#include "tests/sim/blocks/store_bed.h"

namespace chordfs {
namespace {

using BlockIndex = StoreBed;
using Scrub = StoreBed;
using Quarantine = StoreBed;

std::size_t unconfirmed_on(const SimDisk& disk) {
  std::size_t count = 0;
  block_index::scan_unconfirmed(*disk.visible(), {}, [&](const BlockName&) { return ++count > 0; });
  return count;
}

TEST_F(BlockIndex, EachChangeIsDurableWhenItReturns) {
  ASSERT_EQ(put(0), Errc::ok);
  reboot();
  EXPECT_EQ(get(0), Errc::ok);
  store->set_quarantine_time(1h);
  erase(0, Disposal::quarantine);
  reboot();
  EXPECT_TRUE(store->usage().is_empty());
  EXPECT_TRUE(has_tombstone(0));
  ASSERT_TRUE(runtime.run(store->restore(0, {name(0).id})));
  reboot();
  EXPECT_EQ(get(0), Errc::ok);
  EXPECT_FALSE(has_tombstone(0));
  EXPECT_EQ(unconfirmed_on(platter), 1U);
}

TEST_F(BlockIndex, AMoveDoesNotBringBackAnErasedBlock) {
  for (auto delay = 0us; delay < 400us; delay += 20us) {
    put_on(kA, 0);
    begin(store->relocate(name(0), kB, Priority::user));
    runtime.advance(delay);
    erase(0);
    runtime.advance(20ms);
    EXPECT_TRUE(platter.files().empty()) << delay.count();
  }
}

TEST_F(BlockIndex, AListingDoesNotVouchForAnEntryBeforeItsSync) {
  put_on(kA, 0);
  platter.options().latency.sync = 1s;
  begin(store->put(name(1), contents, Priority::user));
  runtime.advance(100ms);
  EXPECT_FALSE(disks().first().writes().empty()) << "a node withdraws if this hangs";
  const auto page = runtime.run(store->list_all("", 10)).value();
  EXPECT_EQ(page.blocks.size(), 2U);
  for (const auto& block : page.blocks) EXPECT_EQ(block.is_held, block.name.id == name(0).id);
  runtime.advance(2s);
}

TEST_F(BlockIndex, IsRebuiltFromAllDisksAfterDamage) {
  for (const auto disk : {kFirst, kA, kB}) put_on(disk, 20U * disk, 20);
  erase(0);
  for (const std::string letter : {"t", "i"}) {
    std::string first;
    platter.visible()->scan(letter, letter + '\xff', [&](std::string_view key, std::string_view) {
      first = key;
      return false;
    });
    ASSERT_TRUE(platter.flip_record(first));
    reboot();
    scrubber->start();
    runtime.advance(2s);
    reboot();
    EXPECT_EQ(store->usage().blocks, 59U) << letter;
    EXPECT_TRUE(has_tombstone(0));
  }
}

TEST_F(BlockIndex, AFailedSyncFailsThePutAndStopsTheNode) {
  bool stops = false;
  store->on_fatal([&](const Error&) { stops = true; });
  platter.fail_next(DiskOperation::commit, Errc::io_error);
  EXPECT_EQ(put(0), Errc::io_error);
  EXPECT_TRUE(stops);
}

TEST_F(Scrub, ReadsEveryBlockWithinAWeekAndContinuesAfterARestart) {
  put_on(kA, 0, 40);
  for (unsigned number = 0; number < 40; ++number) {
    ASSERT_TRUE(runtime.run(store->annotate([=](IndexEdit& index) { index.set_unconfirmed(name(number), false); })));
  }
  const auto last = runtime.run(store->list_all("", 40))->blocks.back().name;
  ASSERT_TRUE(platter.flip_file(last.file(), kLength));
  for (const unsigned found : {0, 1}) {
    ASSERT_TRUE(runtime.run(records->commit({}, Sync::yes)));
    reboot();
    // With so many blocks a week has a second for each.
    disks().first().contents().sound.blocks = 7 * 24h / 1s;
    scrubber->start();
    runtime.advance(30s);
    EXPECT_EQ(ls("/a").damaged(), found);
  }
  EXPECT_EQ(unconfirmed_on(platter), 40U) << "garbage collection asks about them again";
}

TEST_F(Scrub, ComparesFilesAndIndexAfterAStartAndWhenADiskIsBack) {
  for (const unsigned round : {1, 2}) {
    const auto vanished = round, stray = 10 + round;
    put_on(kA, vanished);
    put_on(kA, stray);
    ASSERT_TRUE(runtime.run(disks().find(kA)->erase_file(name(vanished).file())));
    ASSERT_TRUE(runtime.run(store->annotate([=](IndexEdit& index) { index.set(name(stray), std::nullopt); })));
    if (round == 1) scrubber->start();
    if (round == 2) set_state("/a", VolumeState::unmounted);
    set_state("/a", VolumeState::mounted);
    runtime.advance(2s);
    EXPECT_EQ(ls("/a").damaged(), round);
    EXPECT_EQ(get(stray), Errc::ok);
    EXPECT_EQ(unconfirmed_on(platter), 2U * round);
  }
}

TEST_F(Scrub, BeginsAgainAfterItsLastBlock) {
  put_on(kA, 0, 20);
  const auto first = runtime.run(store->list_all("", 1))->blocks.front().name;
  disks().first().contents().sound.blocks = 7 * 24h / 1s;
  scrubber->start();
  runtime.advance(40s);
  ASSERT_TRUE(platter.flip_file(first.file(), kLength));
  runtime.advance(95min);
  EXPECT_EQ(ls("/a").damaged(), 1U);
}

TEST_F(Scrub, FindsVanishedAndAdoptedFilesBeyondTheFirstPage) {
  put_on(kA, 0, 260);
  const auto all = runtime.run(store->list_all("", 260)).value().blocks;
  ASSERT_TRUE(runtime.run(disks().find(kA)->erase_file(all.at(258).name.file())));
  ASSERT_TRUE(platter.flip_file(all.at(259).name.file(), kLength));
  scrubber->start();
  runtime.advance(3s);
  EXPECT_EQ(ls("/a").damaged(), 1U);
  ASSERT_TRUE(runtime.run(disks().set_adoption(kA, wire::DiskRecord::CHECKING)));
  runtime.advance(5s);
  EXPECT_EQ(ls("/a").damaged(), 2U);
}

TEST_F(Scrub, AFailedListingIsRepeatedSoon) {
  put_on(kFirst, 0);
  ASSERT_TRUE(runtime.run(records->erase_file(name(0).file())));
  platter.fail_next(DiskOperation::list_files, Errc::io_error);
  scrubber->start();
  runtime.advance(3s);
  ASSERT_EQ(ls("/data").damaged(), 0U);
  runtime.advance(15s);
  EXPECT_EQ(ls("/data").damaged(), 1U);
}

TEST_F(Scrub, ASecondFileIsErasedOnlyIfTheIndexedOneIsSound) {
  put_on(kA, 0, 3);
  put_on(kB, 3);
  for (const unsigned number : {0, 1, 2, 3}) {
    const auto file = name(number).file();
    ASSERT_TRUE(runtime.run(records->put_file(file, {platter.file(file)})));
  }
  damage(1);
  ASSERT_EQ(get(1), Errc::corrupt);
  platter.set_file(name(2).file(), platter.file(name(2).file()).slice(0, kLength / 2));
  set_state("/b", VolumeState::broken);
  scrubber->start();
  runtime.advance(3s);
  for (const unsigned number : {0, 1, 2, 3}) EXPECT_EQ(get(number), Errc::ok) << number;
  EXPECT_EQ(platter.files().size(), 4U);
}

TEST_F(Scrub, VerifyReportsVanishedAndMarkedFilesOverSeveralRequests) {
  put_on(kFirst, 0, 30);
  damage(1);
  damage(2);
  ASSERT_EQ(get(2), Errc::corrupt);
  ASSERT_TRUE(runtime.run(records->erase_file(name(3).file())));
  platter.options().latency.read_file = 500ms;
  wire::ScrubReply reply;
  int requests = 0, damaged = 0;
  std::uint64_t sound = 0;
  do {
    reply = runtime.run(scrubber->scrub_some(reply.after(), nullptr)).value();
    damaged += reply.damaged_size();
    sound += reply.blocks();
  } while (++requests < 30 && !reply.after().empty());
  EXPECT_GT(requests, 1);
  EXPECT_EQ(damaged, 3);
  EXPECT_EQ(sound, 27U);
}

TEST_F(Scrub, ALackOfDescriptorsIsNoDamage) {
  put_on(kFirst, 0);
  platter.fail_next(DiskOperation::read_file, Errc::busy);
  EXPECT_EQ(runtime.run(scrubber->scrub_some("", nullptr)).code(), Errc::busy);
  platter.fail_next(DiskOperation::read_file, Errc::busy);
  runtime.run(store->check(name(0)));
  EXPECT_EQ(ls("/data").damaged(), 0U);
}

TEST_F(Scrub, ANewMarkAndADrainEndTheBackoffOfRereads) {
  put_on(kA, 0, 2);
  const auto mark = [&](unsigned number) {
    auto sound = platter.file(name(number).file());
    damage(number);
    EXPECT_EQ(get(number), Errc::corrupt);
    EXPECT_EQ(get(number, 100), Errc::ok);
    return sound;
  };
  scrubber->start();
  const auto first = mark(0);
  runtime.advance(80s);
  platter.set_file(name(1).file(), mark(1));
  runtime.advance(2s);
  EXPECT_EQ(ls("/a").damaged(), 1U);
  runtime.advance(80s);
  platter.set_file(name(0).file(), first);
  runtime.advance(5s);
  EXPECT_EQ(ls("/a").damaged(), 1U);
  ASSERT_EQ(drain("/a"), Errc::ok);
  runtime.advance(2s);
  EXPECT_EQ(ls("/a").damaged(), 0U);
}

TEST_F(Scrub, TombstonesAndTheQuarantineLastSevenDays) {
  put_on(kA, 0, 3);
  ASSERT_TRUE(runtime.run(store->annotate([](IndexEdit& index) {
    unsigned number = 0;
    // The last is from a clock that was far ahead.
    for (const std::chrono::nanoseconds age : {167h, 169h, -1000h}) {
      const auto block = name(number++);
      index.set_tombstone(block, -age.count());
      index.quarantine({block, *index.find(block), -age.count()});
    }
  })));
  store->set_quarantine_time(7 * 24h);
  scrubber->start();
  runtime.advance(2s);
  EXPECT_TRUE(has_tombstone(0));
  EXPECT_FALSE(has_tombstone(1));
  for (const unsigned number : {0, 1, 2}) EXPECT_EQ(platter.has_file(name(number).file()), number != 1);
  const auto kept = runtime.run(store->list_quarantine({})).value();
  EXPECT_EQ(kept.size(), 2U);
  for (const auto& block : kept) EXPECT_LE(block.since, store->clock().now());
}

TEST_F(Scrub, KeepsTo8MBPerSecondForEachDisk) {
  contents = counting_block(400'000);
  put_on(kFirst, 0, 40);
  for (const int used_disks : {1, 2}) {
    if (used_disks == 2) put_on(kA, 0);
    reboot();
    disks().first().contents().sound.blocks = 1U << 30;
    scrubber->start();
    runtime.advance(600ms);
    EXPECT_NEAR(static_cast<double>(store->traffic().read), used_disks * 4.8e6, 1e6);
  }
}

TEST_F(Scrub, ComparesFilesWeeklyAndGoesOnExpiringTombstones) {
  put_on(kA, 0);
  erase(1);
  scrubber->start();
  runtime.advance(3s);
  ASSERT_TRUE(runtime.run(disks().find(kA)->erase_file(name(0).file())));
  skip(6 * 24h);
  EXPECT_EQ(ls("/a").damaged(), 0U);
  EXPECT_TRUE(has_tombstone(1));
  skip(25h);
  EXPECT_EQ(ls("/a").damaged(), 1U);
  EXPECT_FALSE(has_tombstone(1));
}

TEST_F(Scrub, RereadsAMarkedBlockHourlyInTheEnd) {
  put_on(kFirst, 0);
  const auto sound = platter.file(name(0).file());
  damage(0);
  ASSERT_EQ(get(0), Errc::corrupt);
  scrubber->start();
  for (int i = 0; i < 16; ++i) skip(24h);
  platter.set_file(name(0).file(), sound);
  skip(59min);
  EXPECT_EQ(ls("/data").damaged(), 1U);
  const auto surveys = std::make_shared<int>();
  store->on_change([surveys](TableId) { ++*surveys; });
  skip(1min);
  EXPECT_EQ(ls("/data").damaged(), 0U);
  EXPECT_GT(*surveys, 0);
}

TEST_F(Scrub, FindsTheFileOfAnotherFragment) {
  const BlockName first{0, name(0).id, {{2, 1}, 0}}, second{0, name(0).id, {{2, 1}, 1}};
  for (const auto& one : {first, second})
    ASSERT_TRUE(
        runtime.run(store->put(one, encode_block(one.shard.layout, contents)->at(one.shard.slot), Priority::user)));
  platter.set_file(first.file(), platter.file(second.file()));
  EXPECT_EQ(runtime.run(scrubber->scrub_some("", nullptr)).value().damaged_size(), 1);
}

TEST_F(Quarantine, ExpiresAndGivesWayBehindTheFirstPageEachTimeItFills) {
  store->set_quarantine_time(1h);
  contents = counting_block(17'000);
  for (const auto& [disk, path] : {std::pair(kA, "/a"), std::pair(kB, "/b")}) {
    put_on(kFirst, 0, 260);
    const auto all = runtime.run(store->list_all("", 260)).value().blocks;
    const auto &old = all.at(258).name, &drained = all.at(259).name;
    ASSERT_TRUE(runtime.run(store->relocate(drained, disk, Priority::user)));
    ASSERT_TRUE(runtime.run(store->erase(0, {old.id}, BlockStore::Tombstone::no, Disposal::quarantine)));
    skip(30min);
    for (unsigned number = 0; number < 260; ++number) erase(number, Disposal::quarantine);
    ASSERT_EQ(drain(path), Errc::ok);
    skip(31min);
    EXPECT_EQ(platter.files().size(), 258U);
    skip(31min);
    EXPECT_EQ(platter.files().size(), 0U);
  }
}

TEST_F(Quarantine, CountsAsFreeAndGivesWayBelowOneGiBOfALargeDisk) {
  platter.options().capacity_bytes = std::uint64_t{1} << 40;
  store->set_quarantine_time(1h);
  put_on(kFirst, 0);
  erase(0, Disposal::quarantine);
  fill(Room::blocks, 1025U << 20);
  EXPECT_EQ(ls("/data").free(), (1025U << 20) + kLength);
  runtime.advance(1s);
  EXPECT_EQ(ls("/data").quarantined_blocks(), 1U);
  fill(Room::blocks, 1023U << 20);
  runtime.advance(1s);
  EXPECT_EQ(ls("/data").quarantined_blocks(), 0U);
}

TEST_F(Quarantine, ExpiresAlsoWhileNoClockCanBeTrusted) {
  store->set_clock({[this] { return runtime.wall_now(); }, [](Duration) -> std::int64_t { return 0; }});
  store->set_quarantine_time(1min);
  put_on(kFirst, 0);
  erase(0, Disposal::quarantine);
  runtime.advance(59s);
  EXPECT_EQ(ls("/data").quarantined_blocks(), 1U);
  runtime.advance(70s);
  EXPECT_EQ(ls("/data").quarantined_blocks(), 0U);
}

TEST_F(Quarantine, SparesABlockThatIsStoredAgainAsItExpires) {
  store->set_quarantine_time(1s);
  contents = counting_block(100);
  put_on(kFirst, 0);
  erase(0, Disposal::quarantine);
  platter.options().latency.put_file = 4s;
  ASSERT_EQ(put(0), Errc::ok);
  runtime.advance(1s);
  EXPECT_EQ(get(0), Errc::ok);
}

TEST_F(Quarantine, GivesWayOnlyOnTheDiskThatIsDrainedOrShort) {
  store->set_quarantine_time(1h);
  for (const auto disk : {kFirst, kA, kB}) {
    put_on(disk, disk);
    erase(disk, Disposal::quarantine);
  }
  set_state("/b", VolumeState::unmounted);
  ASSERT_EQ(drain("/a"), Errc::ok);
  set_state("/b", VolumeState::mounted);
  for (const auto disk : {kFirst, kA, kB}) EXPECT_EQ(platter.has_file(name(disk).file()), disk != kA);
  fill(Room::blocks, kDiskBytes / 15);
  EXPECT_EQ(ls("/b").quarantined_bytes(), kLength);
  fill(Room::blocks, kDiskBytes / 17);
  EXPECT_EQ(ls("/b").quarantined_bytes(), 0U);
}

TEST_F(Quarantine, OfAllDisksTogetherStaysBelowTheCapacity) {
  store->set_quarantine_time(1h);
  put_on(kA, 0);
  put_on(kB, 1);
  for (const auto number : {0U, 1U}) erase(number, Disposal::quarantine);
  disks().set_limit(3 * kLength / 2);
  std::uint64_t wanted = 0;
  for (const auto* disk : disks().all()) wanted += disks().wanted_from_quarantine(*disk);
  EXPECT_GE(wanted, kLength / 2);
}

TEST_F(Quarantine, AWriteDoesNotWaitForItsNextPurge) {
  store->set_quarantine_time(1h);
  put_on(kA, 0, 3);
  for (const unsigned number : {0, 1, 2}) erase(number, Disposal::quarantine);
  platter.fill(Room::blocks, 0);
  EXPECT_EQ(put(3), Errc::ok);
}

TEST_F(Quarantine, RestoresAllShardsAndChecksThem) {
  store->set_quarantine_time(1h);
  for (const Shard shard : {Shard(), Shard{{2, 1}, 0}, Shard{{2, 1}, 2}}) {
    const auto part = encode_block(shard.layout, contents)->at(shard.slot);
    ASSERT_TRUE(runtime.run(store->put({0, name(0).id, shard}, part, Priority::user)));
  }
  erase(0, Disposal::quarantine);
  damage(0);
  ASSERT_TRUE(runtime.run(store->restore(0, {name(0).id})));
  EXPECT_EQ(store->usage().blocks, 2U);
  EXPECT_EQ(store->usage().missing, 1U);
  store->set_quarantine_time(0s);
  erase(0, Disposal::quarantine);
  EXPECT_TRUE(platter.files().empty());
}

}  // namespace
}  // namespace chordfs
