// BlockStore on a SimDisk, whose files can be damaged; what needs no damage is shown on the real disk by the contract.

#include "daemon/store/blocks/block_store.h"

#include <gtest/gtest.h>

#include "daemon/store/blocks/reed_solomon.h"
#include "daemon/store/upkeep/scrubber.h"
#include "proto/base/task.h"
#include "tests/daemon/store/counting_block.h"
#include "tests/daemon/store/test_runtime.h"
#include "tools/sim/world/disk.h"

namespace chordfs {

class BlockStoreTest : public testing::Test {
 protected:
  static constexpr ArcNumber kArc = 3;

  void SetUp() override { reopen(); }
  void TearDown() override { runtime.run(blocks->stop()); }
  void reopen() {
    if (blocks) runtime.run(blocks->stop());
    blocks.reset();
    disk.reset();
    disk = platter.open(runtime);
    blocks = open_store(runtime, *disk);
  }
  static std::unique_ptr<BlockStore> open_store(TestRuntime& runtime, Disk& disk) {
    auto store = std::make_unique<BlockStore>(runtime, disk);
    EXPECT_TRUE(runtime.run(store->open()));
    return store;
  }
  Result<void> erase(std::vector<std::string> ids) { return runtime.run(blocks->erase(kArc, std::move(ids))); }
  std::uint64_t held() { return blocks->usage(kArc).blocks; }
  std::uint64_t missing() { return blocks->usage(kArc).missing; }
  static std::string id(int number) {
    std::string bytes(20, 'i');
    append_u32(bytes, static_cast<std::uint32_t>(number));
    return bytes;
  }
  static std::string file(int number) { return BlockName{kArc, id(number)}.file(); }
  static std::string pattern(std::size_t size) {
    std::string text(size, '\0');
    for (std::size_t i = 0; i < size; ++i) text[i] = static_cast<char>(i * 31 + i / 256);
    return text;
  }
  Result<void> put(int number, const std::string& contents) {
    return runtime.run(blocks->put(kArc, id(number), Bytes::copy(contents), crc32c(contents)));
  }
  Result<BlockStore::Part> get(int number, std::uint32_t offset = 0, std::uint32_t length = kBlockBytesMax) {
    return runtime.run(blocks->get(kArc, id(number), offset, length));
  }
  /// Where the data of piece `piece` begins in the file of a block of `size` bytes.
  static std::uint64_t data_at(std::size_t size, std::size_t piece) {
    return block_header_bytes(size) + piece * kPieceBytes;
  }

  TestRuntime runtime;
  SimDisk platter{runtime};
  std::unique_ptr<Disk> disk;
  std::unique_ptr<BlockStore> blocks;
};

TEST_F(BlockStoreTest, GivesBackAnyPart) {
  for (std::size_t size : {0UL, 1UL, 16384UL, 100000UL, kBlockBytesMax}) {
    auto contents = pattern(size);
    ASSERT_TRUE(erase({id(1)}));
    ASSERT_TRUE(put(1, contents));
    for (std::uint32_t offset : {0U, 1U, 16383U, 16384U, 70000U, 90000U, 1U << 21})
      for (std::uint32_t length : {0U, 1U, 16384U, 49152U, 50000U, 0xffffffffU}) {
        auto part = get(1, offset, length);
        ASSERT_TRUE(part) << part.error().text();
        auto expected = offset < size ? std::string_view(contents).substr(offset, length) : std::string_view();
        EXPECT_EQ(part->bytes.view(), expected) << size << " " << offset << " " << length;
        EXPECT_EQ(part->checksum(), crc32c(expected));
        EXPECT_EQ(part->block_length, size);
        EXPECT_EQ(part->block_crc, crc32c(contents));
      }
  }
}

TEST_F(BlockStoreTest, ListsAndErasesTheShardsOfABlockTogether) {
  const auto block = counting_block(100'000);
  for (const int number : {1, 2})
    for (const Shard shard : {Shard(), Shard{{2, 1}, 2}, Shard{{3, 2}, 0}})
      ASSERT_TRUE(runtime.run(
          blocks->put({kArc, id(number), shard}, encode_block(shard.layout, block)->at(shard.slot), Priority::user)));
  const auto tallies = blocks->tallies();
  reopen();
  EXPECT_TRUE(blocks->tallies() == tallies) << "rebuilt from the files";
  ASSERT_TRUE(runtime.run(blocks->trust_index()));
  reopen();
  EXPECT_TRUE(blocks->tallies() == tallies) << "loaded from the records";

  const auto first = *runtime.run(blocks->list(kArc, ~Buckets(), "", 1));
  ASSERT_EQ(first.blocks.size(), 3U);
  EXPECT_EQ(runtime.run(blocks->list(kArc, ~Buckets(), position_in_arc(first.blocks[0].name.id)))->blocks.size(), 3U);
  ASSERT_TRUE(erase({id(1)}));
  EXPECT_EQ(platter.files().size(), 3U);
  wire::BlockStatus status;
  blocks->add_status(status);
  EXPECT_EQ(status.codable_bytes(3), 24 * kPageBytes);
  EXPECT_EQ(status.codable_bytes(4), 0U);
}

TEST_F(BlockStoreTest, AnEntryThatWasJustReadFollowsEveryChange) {
  const auto length = [this] {
    std::optional<BlockEntry> entry;
    // The simulated disk has a record in memory only at some of the reads.
    for (int i = 0; i < 10; ++i) entry = *runtime.run(blocks->find({kArc, id(1)}));
    return entry.value_or(BlockEntry()).length;
  };
  for (const std::size_t size : {100, 200}) {
    ASSERT_TRUE(erase({id(1)}));
    ASSERT_TRUE(put(1, pattern(size)));
    EXPECT_EQ(length(), size);
  }
  ASSERT_TRUE(erase({id(1)}));
  EXPECT_EQ(length(), 0);
}

TEST_F(BlockStoreTest, RefusesContentsThatDoNotMatch) {
  EXPECT_EQ(runtime.run(blocks->put(kArc, id(1), Bytes::copy("x"), 1)).code(), Errc::corrupt);
  EXPECT_EQ(get(1).code(), Errc::no_block);
  EXPECT_TRUE(platter.files().empty());
}

TEST_F(BlockStoreTest, RefusesWhatNoBlockHas) {
  EXPECT_EQ(runtime.run(blocks->put(kArc, "short", Bytes(), 0)).code(), Errc::bad_message);
  EXPECT_EQ(runtime.run(blocks->get(kArc, "short", 0, 1)).code(), Errc::bad_message);
  EXPECT_EQ(erase({""}).code(), Errc::bad_message);
  EXPECT_EQ(put(1, std::string(kBlockBytesMax + 1, 'x')).code(), Errc::bad_message);
}

TEST_F(BlockStoreTest, ListsInOrderAndCounts) {
  for (int number : {3, 1, 2}) ASSERT_TRUE(put(number, pattern(static_cast<std::size_t>(number))));
  const auto first = *runtime.run(blocks->list(kArc, ~Buckets(), "", 2));
  ASSERT_EQ(first.blocks.size(), 2U);
  EXPECT_TRUE(first.more);
  const auto last = position_in_arc(first.blocks[1].name.id);
  EXPECT_LT(position_in_arc(first.blocks[0].name.id), last);
  const auto rest = *runtime.run(blocks->list(kArc, ~Buckets(), last, 2));
  ASSERT_EQ(rest.blocks.size(), 1U);
  EXPECT_FALSE(rest.more);
  EXPECT_LT(last, position_in_arc(rest.blocks[0].name.id));
  EXPECT_EQ(blocks->usage(kArc).bytes, 6U);
  EXPECT_EQ(blocks->usage(kArc).blocks, 3U);
  EXPECT_EQ(blocks->tables(), (std::vector<TableId>{kArc}));
  EXPECT_TRUE(blocks->usage(kArc + 1).is_empty());
}

TEST_F(BlockStoreTest, IndexIsTheSameAfterReopening) {
  for (int number = 0; number < 20; ++number)
    ASSERT_TRUE(put(number, pattern(static_cast<std::size_t>(number) * 5000)));
  ASSERT_TRUE(erase({id(7)}));
  auto before = blocks->usage(kArc);
  reopen();
  EXPECT_EQ(blocks->usage(kArc).bytes, before.bytes);
  EXPECT_EQ(held(), 19U);
  EXPECT_EQ(blocks->usage(kArc).sum, before.sum);
  EXPECT_EQ(get(3)->block_length, 15000U);
  EXPECT_EQ(get(7).code(), Errc::no_block);
}

TEST_F(BlockStoreTest, ATrustedIndexOpensWithoutListingFiles) {
  ASSERT_TRUE(runtime.run(blocks->trust_index()));
  for (int number = 0; number < 20; ++number) ASSERT_TRUE(put(number, pattern(100)));
  platter.fail_next(DiskOperation::list_files, Errc::io_error);
  reopen();
  EXPECT_EQ(held(), 20U);
}

TEST_F(BlockStoreTest, PutAgainCountsOnce) {
  ASSERT_TRUE(put(1, pattern(10)));
  ASSERT_TRUE(put(1, pattern(10)));
  EXPECT_EQ(blocks->usage(kArc).bytes, 10U);
  EXPECT_EQ(blocks->usage(kArc).blocks, 1U);
}

TEST_F(BlockStoreTest, BlockIsWrittenOnce) {
  const auto contents = pattern(100000);
  ASSERT_TRUE(put(1, contents));
  const auto written = blocks->traffic().written;
  EXPECT_TRUE(put(1, contents));
  EXPECT_EQ(put(1, pattern(10)).code(), Errc::exists);
  EXPECT_EQ(put(1, std::string(contents.size(), 'x')).code(), Errc::exists);
  EXPECT_EQ(blocks->traffic().written, written);
  EXPECT_TRUE(get(1)->bytes.view() == contents);
}

TEST_F(BlockStoreTest, DamagedBlockIsNotReplacedByAnother) {
  ASSERT_TRUE(put(1, pattern(100000)));
  ASSERT_TRUE(platter.flip_file(file(1), data_at(100000, 2)));
  EXPECT_EQ(put(1, pattern(10)).code(), Errc::exists);
  EXPECT_TRUE(get(1, 0, 100));
  EXPECT_TRUE(put(1, pattern(100000))) << "the damage was not noticed before";
  EXPECT_TRUE(get(1));
}

TEST_F(BlockStoreTest, EraseRepeatsAndForgets) {
  ASSERT_TRUE(put(1, pattern(10)));
  EXPECT_TRUE(erase({id(1)}));
  EXPECT_TRUE(erase({id(1)}));
  EXPECT_EQ(get(1).code(), Errc::no_block);
  EXPECT_TRUE(blocks->tables().empty());
}

TEST_F(BlockStoreTest, EraseArcLeavesOtherArcs) {
  std::vector<std::string> ids;
  for (int number = 0; number < 150; ++number) {
    ASSERT_TRUE(put(number, pattern(10)));
    ids.push_back(id(number));
  }
  ASSERT_TRUE(runtime.run(blocks->put(kArc + 1, id(1), Bytes::copy("x"), crc32c("x"))));
  EXPECT_TRUE(erase(ids));
  EXPECT_EQ(blocks->tables(), (std::vector<TableId>{kArc + 1}));
  EXPECT_EQ(platter.files().size(), 1U);
}

TEST_F(BlockStoreTest, FlippedBitInHeaderIsCorruptEverywhere) {
  ASSERT_TRUE(put(1, pattern(100000)));
  ASSERT_TRUE(platter.flip_file(file(1), 30));
  EXPECT_EQ(get(1, 0, 1).code(), Errc::corrupt);
  EXPECT_EQ(get(1, 90000, 1).code(), Errc::corrupt);
}

TEST_F(BlockStoreTest, FlippedBitInAPieceIsCorruptThereOnly) {
  ASSERT_TRUE(put(1, pattern(200000)));
  ASSERT_TRUE(platter.flip_file(file(1), data_at(200000, 2) + 5));
  EXPECT_TRUE(get(1, 0, 2 * kPieceBytes));
  EXPECT_TRUE(get(1, 3 * kPieceBytes, 1000000));
  auto bad = get(1, 2 * kPieceBytes, 1);
  EXPECT_EQ(bad.code(), Errc::corrupt);
  EXPECT_NE(bad.error().context.find(file(1)), std::string::npos);
  EXPECT_EQ(get(1).code(), Errc::corrupt);
  EXPECT_TRUE(get(1, 0, 2 * kPieceBytes)) << "still readable when it is suspect";
}

TEST_F(BlockStoreTest, CorruptBlockIsSuspectUntilPutAgain) {
  ASSERT_TRUE(put(1, pattern(100000)));
  ASSERT_TRUE(platter.flip_file(file(1), data_at(100000, 2)));
  EXPECT_EQ(get(1).code(), Errc::corrupt);
  EXPECT_EQ(held(), 0U);
  EXPECT_EQ(missing(), 1U);
  EXPECT_EQ(blocks->usage(kArc).bytes, 0U);
  ASSERT_TRUE(put(1, pattern(100000)));
  EXPECT_TRUE(get(1));
  EXPECT_EQ(held(), 1U);
  EXPECT_EQ(missing(), 0U);
}

TEST_F(BlockStoreTest, CutFileIsReadableBeforeTheCut) {
  ASSERT_TRUE(put(1, pattern(100000)));
  platter.set_file(file(1), platter.file(file(1)).slice(0, data_at(100000, 4) + 100));
  EXPECT_TRUE(get(1, 0, 4 * kPieceBytes));
  EXPECT_EQ(get(1, 4 * kPieceBytes, 1).code(), Errc::corrupt);
  EXPECT_EQ(get(1, 99999, 1).code(), Errc::corrupt);
}

TEST_F(BlockStoreTest, CutFileIsSuspectFromTheStart) {
  ASSERT_TRUE(put(1, pattern(100000)));
  platter.set_file(file(1), platter.file(file(1)).slice(0, 50000));
  ASSERT_TRUE(put(2, pattern(10)));
  platter.set_file(file(2), Bytes());
  reopen();
  EXPECT_EQ(held() + missing(), 2U);
  EXPECT_EQ(get(1).code(), Errc::corrupt);
  EXPECT_EQ(get(2).code(), Errc::corrupt);
  EXPECT_EQ(missing(), 2U);
  EXPECT_TRUE(erase({id(1), id(2)}));
  EXPECT_TRUE(platter.files().empty());
}

TEST_F(BlockStoreTest, FileOfAnotherBlockIsCorrupt) {
  ASSERT_TRUE(put(1, pattern(1000)));
  ASSERT_TRUE(put(2, pattern(1000)));
  platter.set_file(file(1), platter.file(file(2)));
  EXPECT_EQ(get(1).code(), Errc::corrupt);
  EXPECT_TRUE(get(2));
}

TEST_F(BlockStoreTest, LostFileIsNoBlockAndMissing) {
  ASSERT_TRUE(put(1, pattern(1000)));
  ASSERT_TRUE(runtime.run(disk->erase_file(file(1))));
  EXPECT_EQ(get(1).code(), Errc::no_block);
  EXPECT_EQ(held(), 0U);
  EXPECT_EQ(missing(), 1U);
}

TEST_F(BlockStoreTest, EveryFlippedBitIsFound) {
  auto contents = pattern(3000);
  ASSERT_TRUE(put(1, contents));
  for (int round = 0; round < 200; ++round) {
    auto before = platter.file(file(1));
    ASSERT_TRUE(platter.flip_any_file());
    EXPECT_EQ(get(1).code(), Errc::corrupt);
    platter.set_file(file(1), before);
  }
}

TEST_F(BlockStoreTest, FullDiskRefusesAndForgetsOnRead) {
  ASSERT_TRUE(put(1, pattern(1000)));
  platter.options().capacity_bytes = 2000;
  EXPECT_EQ(put(2, pattern(1000)).code(), Errc::disk_full);
  EXPECT_TRUE(put(1, pattern(1000))) << "it is stored already";
  EXPECT_EQ(held(), 1U);
  EXPECT_EQ(get(2).code(), Errc::no_block);
  EXPECT_EQ(missing(), 0U);
}

TEST_F(BlockStoreTest, ABlockErasedOnAFullDiskIsNotHeldAnyMore) {
  ASSERT_TRUE(runtime.run(blocks->trust_index()));
  for (int number = 1; number <= 4; ++number) ASSERT_TRUE(put(number, pattern(1000)));
  const auto erase_on_full_disk = [&](std::vector<std::string> ids) {
    const auto capacity = std::exchange(platter.options().capacity_bytes, 1);
    EXPECT_EQ(runtime.run(blocks->erase(kArc, std::move(ids), BlockStore::Tombstone::yes)).code(), Errc::disk_full);
    platter.options().capacity_bytes = capacity;
  };
  erase_on_full_disk({id(1), id(2), id(3)});
  erase_on_full_disk({id(1)});
  EXPECT_FALSE(platter.has_file(file(1)));
  EXPECT_EQ(held(), 1U);
  EXPECT_FALSE(*runtime.run(blocks->holds(kArc, id(1))));
  const auto page = runtime.run(blocks->list(kArc, ~Buckets()));
  EXPECT_EQ(std::ranges::count(page->blocks, true, &BlockStore::Listed::is_held), 1);

  ASSERT_TRUE(put(1, pattern(1000)));
  ASSERT_TRUE(erase({id(2)}));
  EXPECT_EQ(held(), 2U);
  runtime.run(runtime.sleep(5s));
  EXPECT_EQ(held(), 2U);
  reopen();
  EXPECT_EQ(held(), 2U);
  EXPECT_TRUE(get(1));
  EXPECT_EQ(get(3).code(), Errc::no_block);
  EXPECT_EQ(missing(), 0U);
}

TEST_F(BlockStoreTest, AFileWhoseEntryAFullDiskHasRefusedIsIndexedLater) {
  auto& options = platter.options();
  const auto capacity = options.capacity_bytes;
  options.watch = [&](FileEvent, const std::string&, const Bytes&) { options.capacity_bytes = 1; };
  EXPECT_EQ(put(1, pattern(1000)).code(), Errc::disk_full);
  runtime.run(runtime.sleep(5s));
  ASSERT_TRUE(platter.has_file(file(1)));
  EXPECT_EQ(held(), 0U);
  options.capacity_bytes = capacity;
  runtime.run(runtime.sleep(1s));
  EXPECT_EQ(held(), 1U);
}

TEST_F(BlockStoreTest, CancelledPutGoesOnToItsEnd) {
  TaskGroup tasks(runtime);
  auto putting = [](BlockStore& store) -> awaitable<void> {
    (void)co_await store.put(kArc, id(1), Bytes::copy("x"), crc32c("x"));
  };
  tasks.spawn("put", putting(*blocks));
  runtime.settle();
  tasks.stop();
  runtime.run(tasks.join());
  EXPECT_EQ(held(), 0U);
  runtime.advance(1s);
  EXPECT_EQ(held(), 1U);
  EXPECT_TRUE(get(1)) << "the disk went on";
}

TEST_F(BlockStoreTest, EraseOvertakesNoPut) {
  auto contents = pattern(10);
  auto putting = blocks->put(kArc, id(1), Bytes::copy(contents), crc32c(contents));
  TaskGroup tasks(runtime);
  auto wait = [](awaitable<Result<void>> operation) -> awaitable<void> {
    auto result = co_await std::move(operation);
    EXPECT_TRUE(result);
  };
  tasks.spawn("put", wait(std::move(putting)));
  runtime.settle();
  tasks.spawn("erase", wait(blocks->erase(kArc, {id(1)})));
  runtime.run(tasks.join());
  EXPECT_TRUE(blocks->tables().empty());
  EXPECT_TRUE(platter.files().empty());
}

TEST_F(BlockStoreTest, TornFilesAreNeverHandedOut) {
  for (std::uint64_t seed = 1; seed <= 200; ++seed) {
    TestRuntime own(seed);
    SimDisk torn(own, {.torn_files = true});
    auto contents = pattern(50000);
    {
      auto handle = torn.open(own);
      auto store = open_store(own, *handle);
      TaskGroup tasks(own);
      auto putting = [](BlockStore& s, int number, Bytes bytes) -> awaitable<void> {
        (void)co_await s.put(kArc, id(number), bytes, crc32c(bytes.view()));
      };
      for (int number = 0; number < 5; ++number) tasks.spawn("put", putting(*store, number, Bytes::copy(contents)));
      own.advance(Duration(own.below(3'000'000)));
      torn.crash(Crash::power_loss);
      own.run(tasks.join());
    }
    auto handle = torn.open(own);
    auto store = open_store(own, *handle);
    for (int number = 0; number < 5; ++number) {
      auto part = own.run(store->get(kArc, id(number), 0, kBlockBytesMax));
      if (part) EXPECT_EQ(part->bytes.view(), contents) << "seed " << seed;
    }
  }
}

TEST_F(BlockStoreTest, APassingErrorMarksNothing) {
  ASSERT_TRUE(put(1, pattern(1000)));
  platter.fail_next(DiskOperation::read_file, Errc::io_error);
  EXPECT_TRUE(get(1));
  platter.fail_next(DiskOperation::read_file, Errc::busy);
  EXPECT_EQ(get(1).code(), Errc::busy);
  EXPECT_EQ(missing(), 0U);
}

class FurtherDiskTest : public BlockStoreTest {
 protected:
  void SetUp() override {
    platter.attach("/further", platter.options().capacity_bytes);
    reopen();
    ASSERT_TRUE(put(1, pattern(100'000)));
    ASSERT_TRUE(runtime.run(blocks->disks().add("/further")));
    ASSERT_TRUE(runtime.run(blocks->relocate({kArc, id(1)}, 1, Priority::user)));
  }
};

TEST_F(FurtherDiskTest, AMarkedBlockHoldsUpTheDrainUntilItIsReadAgain) {
  const auto sound = platter.file(file(1));
  ASSERT_TRUE(platter.flip_file(file(1), 5000));
  EXPECT_FALSE(get(1));
  ASSERT_TRUE(runtime.run(blocks->disks().drain("/further")));
  wire::BlockStatus status;
  blocks->add_status(status);
  EXPECT_EQ(status.disks(1).state(), "draining");
  EXPECT_EQ(status.disks(1).damaged(), 1U);
  EXPECT_EQ(runtime.run(blocks->disks().forget("/further")).code(), Errc::not_permitted);

  Scrubber scrubber(runtime, *blocks);
  scrubber.start();
  runtime.advance(10s);
  EXPECT_EQ(missing(), 1U);
  platter.set_file(file(1), sound);
  runtime.advance(20s);
  EXPECT_EQ(held(), 1U);
  runtime.run(scrubber.stop());
}

TEST_F(FurtherDiskTest, ABlockThatIsBeingWrittenHoldsUpTheDrain) {
  ASSERT_TRUE(runtime.run(blocks->relocate({kArc, id(1)}, 0, Priority::user)));
  platter.set_state("/further", VolumeState::hung);
  TaskGroup tasks(runtime);
  tasks.spawn("move", [](BlockStore& store) -> awaitable<void> {
    std::ignore = co_await store.relocate({kArc, id(1)}, 1, Priority::user);
  }(*blocks));
  runtime.advance(1s);
  ASSERT_TRUE(runtime.run(blocks->disks().drain("/further")));
  wire::BlockStatus status;
  blocks->add_status(status);
  EXPECT_EQ(status.disks(1).state(), "draining");
  EXPECT_EQ(runtime.run(blocks->disks().forget("/further")).code(), Errc::not_permitted);
  platter.set_state("/further", VolumeState::mounted);
  runtime.run(tasks.join());
  EXPECT_TRUE(get(1));
}

TEST_F(FurtherDiskTest, AFileSurvivesAnIndexThatHasLostItsMove) {
  ASSERT_TRUE(runtime.run(blocks->annotate([](IndexEdit& index) { index.set({kArc, id(1)}, BlockEntry{100'000}); })));
  ASSERT_TRUE(runtime.run(blocks->adopt(1, {file(1)})));
  EXPECT_TRUE(get(1));
}

TEST_F(FurtherDiskTest, AFileSurvivesAQuarantineRecordForAnotherDisk) {
  ASSERT_TRUE(runtime.run(blocks->annotate([](IndexEdit& index) { index.quarantine({{kArc, id(1)}, {100'000}}); })));
  ASSERT_TRUE(runtime.run(blocks->adopt(1, {file(1)})));
  EXPECT_TRUE(get(1));
}

class QuarantineTest : public BlockStoreTest {
 protected:
  void SetUp() override {
    platter.options().capacity_bytes = 32U << 20;
    reopen();
    ASSERT_TRUE(runtime.run(blocks->trust_index()));
    blocks->set_quarantine_time(1min);
    free_at_first = free();
    for (int number = 1; number <= 10; ++number) {
      ASSERT_TRUE(put(number, mebibyte));
      ASSERT_TRUE(runtime.run(blocks->erase(kArc, {id(number)}, BlockStore::Tombstone::no, Disposal::quarantine)));
    }
  }
  double free() { return static_cast<double>(runtime.run(blocks->disks().space())->free); }
  std::uint64_t quarantined() { return blocks->disks().first().contents().quarantined.blocks; }

  const std::string mebibyte = std::string(1U << 20, 'x');
  double free_at_first = 0;
};

TEST_F(QuarantineTest, OutlastsARestartAndExpires) {
  reopen();
  blocks->set_quarantine_time(1min);
  ASSERT_TRUE(runtime.run(blocks->adopt(0, {file(1)})));
  runtime.advance(50s);
  EXPECT_EQ(quarantined(), 10U);
  EXPECT_EQ(get(1).code(), Errc::no_block);
  ASSERT_TRUE(runtime.run(blocks->restore(kArc, {id(1)})));
  ASSERT_TRUE(put(2, mebibyte));
  ASSERT_TRUE(erase({id(3)}));
  EXPECT_FALSE(platter.has_file(file(3)));
  EXPECT_EQ(quarantined(), 7U);
  runtime.advance(20s);
  EXPECT_EQ(quarantined(), 0U);
  EXPECT_EQ(platter.files().size(), 2U);
  EXPECT_TRUE(get(1) && get(2));
}

TEST_F(QuarantineTest, IsFreeSpaceThatWritersGet) {
  EXPECT_NEAR(free(), free_at_first, 20'000);
  for (int number = 1; number < free_at_first / (1U << 20); ++number)
    ASSERT_TRUE(put(100 + number, mebibyte)) << number;
}

TEST_F(QuarantineTest, StaysAtAPassingLackOfSpace) {
  platter.fail_next(DiskOperation::put_file, Errc::disk_full);
  EXPECT_FALSE(put(100, mebibyte));
  runtime.advance(1s);
  EXPECT_EQ(quarantined(), 10U);
}

TEST_F(QuarantineTest, GivesWayToTheLimitAndToOtherPrograms) {
  blocks->disks().set_limit(6U << 20);
  runtime.advance(1s);
  EXPECT_EQ(platter.files().size(), 6U);
  platter.fill(Room::none, 0);
  free();
  runtime.advance(1s);
  EXPECT_TRUE(platter.files().empty());
}

}  // namespace chordfs
