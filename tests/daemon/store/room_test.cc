#include "daemon/store/files/room.h"

#include <gtest/gtest.h>

#include <cerrno>

#include "daemon/store/files/os_error.h"
#include "daemon/store/files/room_cache.h"
#include "daemon/store/volume.h"

namespace chordfs {
namespace {

constexpr std::uint64_t kGB = 1'000'000'000;

class RoomOfDisk : public testing::TestWithParam<std::uint64_t> {};

TEST_P(RoomOfDisk, BlocksAreRefusedFirstAndTheLogLast) {
  const auto total = GetParam();
  auto above = total;
  for (auto purpose : {Room::blocks, Room::copies, Room::growth, Room::upkeep}) {
    const auto kept = kept_free(purpose, {total});
    // Between two purposes there is room for the changes that RocksDB holds, and for the tables that they become.
    EXPECT_GE(above - kept, 2 * memtable_bytes_max(total));
    EXPECT_EQ(check_room({total, kept}, 1, purpose, "x").code(), Errc::disk_full);
    EXPECT_TRUE(check_room({total, kept + 1}, 1, purpose, "x"));
    EXPECT_GT(room_in({total, kept}), purpose);
    above = kept;
  }
  EXPECT_LE(kept_free(Room::blocks, {total}), std::min(total / 4, 9 * kGB)) << "most of a disk is for blocks";
  EXPECT_EQ(room_in({total, total}), Room::blocks);
  EXPECT_EQ(room_in({total, 0}), Room::none);
}

TEST_P(RoomOfDisk, ItIsFullWhereNoBlockFits) {
  const auto total = GetParam(), kept = kept_free(Room::blocks, {total});
  EXPECT_EQ(free_for_blocks({total, kept + 1000}), 0U);
  EXPECT_EQ(room_in({total, kept + 1000}), Room::copies);
  EXPECT_EQ(free_for_blocks({total, total}), total - kept);
}

TEST_P(RoomOfDisk, DeletionsMayUseWhatTheDatabaseNeedsToBecomeSmaller) {
  const auto total = GetParam(), database = total / 8;
  for (auto purpose : {Room::blocks, Room::copies, Room::growth})
    EXPECT_GE(kept_free(purpose, {total, 0, database}), kept_free(purpose, {total}) + std::min(database, kGB / 2));
  EXPECT_EQ(kept_free(Room::upkeep, {total, 0, database}), kept_free(Room::upkeep, {total}));
}

INSTANTIATE_TEST_SUITE_P(Sizes, RoomOfDisk, testing::Values(kGB, 16 * kGB, 500 * kGB, 20'000 * kGB));

TEST(Room, ADiskOfNothingHasNone) {
  EXPECT_EQ(room_in({}), Room::none);
  EXPECT_EQ(room_in({1, 0}), Room::none);
}

TEST(RoomCache, AsksADiskWithMuchSpaceOnlyFromTimeToTime) {
  FreeSpace disk{.total = std::uint64_t{100} << 30, .free = std::uint64_t{50} << 30};
  int looks = 0;
  RoomCache cache("data", [&](const std::string&) { return ++looks, Result<FreeSpace>(disk); });
  RoomCache::Instant now{std::chrono::hours(1)};
  for (int i = 0; i < 10; ++i) EXPECT_TRUE(cache.check(4096, Room::upkeep, now));
  EXPECT_EQ(looks, 1);
  EXPECT_EQ(cache.check(disk.free, Room::upkeep, now).code(), Errc::disk_full);

  disk.free = kept_free(Room::blocks, disk) + RoomCache::kMarginBytes;
  now += RoomCache::kTrustedFor;
  EXPECT_TRUE(cache.check(4096, Room::upkeep, now));
  disk.free = 0;
  EXPECT_EQ(cache.check(4096, Room::upkeep, now).code(), Errc::disk_full) << "near the reserves every write asks";
}

TEST(Room, AQuotaIsAFullDiskToo) {
  EXPECT_EQ(os_error(EDQUOT, "write x").code, Errc::disk_full);
  EXPECT_EQ(os_error(ENOSPC, "write x").code, Errc::disk_full);
  for (const int number : {EMFILE, ENFILE, ENOMEM, ENOBUFS}) EXPECT_EQ(os_error(number, "open x").code, Errc::busy);
  EXPECT_EQ(os_error(EIO, "write x").code, Errc::io_error);
}

TEST(Room, TheReserveAndNearlyFullAreAsInTheManual) {
  constexpr std::uint64_t kGiB = 1U << 30;
  EXPECT_EQ(kept_free(Room::blocks, {kGB}), kGB / 4);
  EXPECT_EQ(kept_free(Room::blocks, {1000 * kGB}) / kGB, 4U);
  EXPECT_EQ(kept_free(Room::blocks, {20'000 * kGB, 0, 9 * kGB}), 8 * kGiB + (768U << 20));
  const auto is_nearly_full = [](std::uint64_t free, std::uint64_t used) {
    return DiskSpace{9000 * kGiB, free * kGiB, used * kGiB}.is_nearly_full();
  };
  EXPECT_TRUE(is_nearly_full(9, 91) && is_nearly_full(15, 8000));
  EXPECT_FALSE(is_nearly_full(11, 89) || is_nearly_full(17, 8000));
}

}  // namespace
}  // namespace chordfs
