// What the stores make of a filesystem's free space and quotas. The linker sends three system calls to these mocks.
#include <gtest/gtest.h>
#include <sys/quota.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>

#include <optional>
#include <string>
#include <utility>

#include "tests/sim/blocks/real_directory.h"

namespace {
std::optional<struct statvfs> mock_space;
std::optional<std::pair<int, dqblk>> mock_quota;
}  // namespace

int real_statvfs(const char*, struct statvfs*) asm("__real_statvfs");
int mock_statvfs(const char*, struct statvfs*) asm("__wrap_statvfs");
uid_t real_geteuid() asm("__real_geteuid");
uid_t mock_geteuid() asm("__wrap_geteuid");
long real_syscall(long, ...) asm("__real_syscall");
long mock_syscall(long, long, long, long, dqblk*, long, long) asm("__wrap_syscall");

int mock_statvfs(const char* path, struct statvfs* found) {
  if (!mock_space) return real_statvfs(path, found);
  *found = *mock_space;
  return 0;
}

uid_t mock_geteuid() {
  return mock_quota ? 1000 : real_geteuid();
}

long mock_syscall(long call, long file, long command, long id, dqblk* found, long fifth, long sixth) {
  if (call != SYS_quotactl_fd) return real_syscall(call, file, command, id, found, fifth, sixth);
  *found = mock_quota && (command & SUBCMDMASK) == mock_quota->first ? mock_quota->second : dqblk{};
  return 0;
}

namespace chordfs {
namespace {

/// The filesystem has 800 MiB, so each of the four parts of a reserve has 50.
class RealSpace : public testing::Test {
 protected:
  static constexpr std::uint64_t kUnit = 1U << 20;

  RealSpace() {
    mock_space.emplace().f_frsize = kUnit;
    mock_space->f_blocks = mock_space->f_bfree = mock_space->f_bavail = 800;
  }
  ~RealSpace() override {
    mock_space.reset();
    mock_quota.reset();
  }

  RealDirectory place;
};

TEST_F(RealSpace, AQuotaCountsAsTheSizeOfTheDisk) {
  for (const int type : {USRQUOTA, GRPQUOTA})
    for (const std::uint64_t hard : {0, 300})
      for (const std::uint64_t used : {100, 400}) {
        auto& quota = mock_quota.emplace(type, dqblk{}).second;
        quota.dqb_bhardlimit = hard * 1024;
        quota.dqb_bsoftlimit = 200UL * 1024;
        quota.dqb_curspace = used * kUnit;
        const auto limit = hard == 0 ? 200 : hard;
        const auto disk = look_at_disk(place.path).value();
        EXPECT_EQ(disk.total, limit * kUnit);
        EXPECT_EQ(disk.free, used < limit ? (limit - used) * kUnit : 0);
      }
}

TEST_F(RealSpace, EachDiskKeepsItsReserveAndCountsItsInodes) {
  RealDirectory further;
  ASSERT_TRUE(further.open());
  const auto first = place.open_as_first().value();
  const auto check = [&](TestRuntime& runtime, Volume& volume, std::uint64_t reserve) {
    mock_space->f_bavail = 700;
    mock_space->f_files = mock_space->f_favail = 500;
    const auto space = runtime.run(volume.space()).value();
    EXPECT_EQ(space.free, (500 - reserve) * kUnit - space.used);
    EXPECT_EQ(space.free_without_inodes, 200 * kUnit);
    EXPECT_NE(space.pool, 0U);
    mock_space->f_bavail = reserve;
    for (const auto purpose : {Room::blocks, Room::copies})
      EXPECT_EQ(runtime.run(volume.put_file("00", {Bytes::copy("x")}, purpose)).has_value(), purpose == Room::copies);
  };
  check(place.runtime, *first, 200);
  check(further.runtime, further.volume, 50);
}

TEST_F(RealSpace, AFullDiskCompactsEachTimeThatManyRecordsAreDeleted) {
  mock_space->f_bavail = 100;
  const auto disk = place.open_as_first().value();
  for (int round = 0; round < 2; ++round) {
    Batch batch;
    for (int i = 0; i < 200; ++i) {
      batch.put(std::to_string(i), std::string(20'000, 'x'));
      batch.erase(std::to_string(i));
    }
    ASSERT_TRUE(place.runtime.run(disk->commit(batch, Sync::yes)));
    const auto before = place.runtime.run(disk->space())->used;
    // The only writer thread takes this after the compaction.
    ASSERT_TRUE(place.runtime.run(disk->erase_file("00")));
    EXPECT_LT(place.runtime.run(disk->space())->used, before / 2);
  }
  mock_space->f_bavail = 50;
  Batch batch;
  batch.put("key", "value");
  EXPECT_EQ(place.runtime.run(disk->commit(batch, Sync::yes)).code(), Errc::disk_full)
      << "a failed write of the log would end the node";
}

}  // namespace
}  // namespace chordfs
