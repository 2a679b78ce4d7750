#include "daemon/store/files/room.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/quota.h>
#include <sys/statvfs.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <optional>

#include "daemon/store/files/os_error.h"
#include "proto/base/process/mount_table.h"
#include "proto/id/id.h"
#include "proto/wire/limits.h"

namespace chordfs {

namespace {
constexpr std::uint64_t kMiB = 1U << 20;
/// RocksDB merges about a dozen tables at once.
constexpr std::uint64_t kMergedAtOnceMax = 768 * kMiB;
constexpr std::uint64_t kQuotaUnit = 1024;  // BLOCK_SIZE of <sys/quota.h>: what limits are counted in.

/// What the database needs at once: its changes go into a table, some tables into one. That grows with the database,
/// and a database with the disk, but far more slowly.
std::uint64_t share(std::uint64_t total) {
  return std::min({total / 16, 64 * kMiB + total / 1000, 2048 * kMiB});
}

/// A quota of this process's user or group makes the disk smaller; root's do not bind. To ask by directory takes Linux
/// 5.14. Quotas of projects are in what statvfs says.
void apply_quotas(const std::string& directory, FreeSpace& disk) {
  if (::geteuid() == 0) return;
  const Descriptor file(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  for (const auto& [type, id] : {std::pair(USRQUOTA, ::geteuid()), std::pair(GRPQUOTA, ::getegid())}) {
    dqblk quota{};
    if (::syscall(SYS_quotactl_fd, file.number(), QCMD(Q_GETQUOTA, type), id, &quota) != 0) continue;
    const auto limit = (quota.dqb_bhardlimit != 0 ? quota.dqb_bhardlimit : quota.dqb_bsoftlimit) * kQuotaUnit;
    if (limit == 0) continue;
    disk.total = std::min<std::uint64_t>(disk.total, limit);
    disk.free = std::min<std::uint64_t>(disk.free, limit - std::min(limit, quota.dqb_curspace));
  }
}
}  // namespace

std::uint64_t kept_free(Room purpose, FreeSpace disk) {
  if (!disk.has_records) return purpose == Room::blocks ? share(disk.total) : 0;
  const auto shares = static_cast<std::uint64_t>(Room::none) - static_cast<std::uint64_t>(purpose);
  return share(disk.total) * shares + (purpose < Room::upkeep ? std::min(disk.database, kMergedAtOnceMax) : 0);
}

Room room_in(FreeSpace disk) {
  if (free_for_blocks(disk) > 0) return Room::blocks;
  for (auto purpose : {Room::copies, Room::growth, Room::upkeep})
    if (disk.free > kept_free(purpose, disk)) return purpose;
  return Room::none;
}

std::uint64_t free_for_blocks(FreeSpace disk) {
  const auto kept = kept_free(Room::blocks, disk);
  return disk.free < kept + kBlockBytesMax ? 0 : disk.free - kept;
}

std::uint64_t memtable_bytes_max(std::uint64_t total) {
  return share(total) / 4;
}

Result<void> check_room(FreeSpace disk, std::uint64_t bytes, Room purpose, const std::string& where) {
  const auto kept = kept_free(purpose, disk);
  if (disk.free >= kept && disk.free - kept >= bytes) return {};
  return Error{Errc::disk_full,
               fmt::format("{} has {} MiB free, and {} MiB are reserved for {}", where, disk.free / kMiB, kept / kMiB,
                           !disk.has_records        ? "repairs"
                           : purpose < Room::upkeep ? "deletions"
                                                    : "the metadata database")};
}

std::uint64_t pool_of(const std::string& directory) {
  std::error_code error;
  const auto top = mount_of(std::filesystem::canonical(directory, error));
  if (error || !top) return 0;
  // For all subvolumes of a btrfs the table has the device of the superblock, unlike stat(2).
  return Id::hash(top->type == "zfs" ? top->source.substr(0, top->source.find('/')) : top->device).top();
}

Result<FreeSpace> look_at_disk(const std::string& directory) {
  struct statvfs found{};
  if (::statvfs(directory.c_str(), &found) != 0) return os_error(errno, "statvfs " + directory);
  FreeSpace disk{found.f_blocks * found.f_frsize, found.f_bavail * found.f_frsize};
  apply_quotas(directory, disk);
  // Each block takes an inode. Filesystems that allocate inodes as they go report none at all.
  if (found.f_files > 0 && found.f_favail < disk.free / kBytesPerInode) {
    disk.free_without_inodes = disk.free - found.f_favail * kBytesPerInode;
    disk.free -= disk.free_without_inodes;
  }
  return disk;
}

}  // namespace chordfs
