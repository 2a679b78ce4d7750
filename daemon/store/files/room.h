#pragma once
// How much of a disk stays free, and for what: whatever fills a disk must leave room for what empties it again. So
// blocks are refused first, and the log last. Thread: any; look_at_disk() blocks. Errors: disk_full,
// which says how much is free and how much is kept.

#include <cstdint>
#include <string>

#include "proto/base/result.h"

namespace chordfs {

/// What there is room for, from everything to nothing. Each purpose has room wherever the ones before it have.
enum class Room : std::uint8_t {
  blocks = 0,  ///< From writers.
  copies = 1,  ///< Blocks that are copied from other nodes, so that everything has all its copies.
  growth = 2,  ///< Records that make something larger: new names, attributes, contents of small files.
  upkeep = 3,  ///< Records that make room, and those without which a node does not work: terms, votes, views, sessions.
  none = 4,
};

struct FreeSpace {
  std::uint64_t total = 0, free = 0;      ///< Bytes of the file system; free for this process.
  std::uint64_t database = 0;             ///< What the database takes of it.
  bool has_records = true;                ///< A disk without records keeps space free only for repairs.
  std::uint64_t free_without_inodes = 0;  ///< This is as in DiskSpace.
};

/// What stays free when something is written for this purpose. For blocks: about 0.4 % of a disk of 1 TB, a quarter of
/// one below 1 GB; at most 8 GiB. For all but upkeep also as much as the database needs to become smaller: what is left
/// of it after deletions is written anew before the old tables go.
std::uint64_t kept_free(Room purpose, FreeSpace disk);
/// The first purpose that has room.
Room room_in(FreeSpace disk);
/// What writers' blocks may still fill; 0: not even one of the largest.
std::uint64_t free_for_blocks(FreeSpace disk);
/// How large RocksDB may let its changes grow before it writes them into tables. Four times as much may stand in its
/// log: deletions on a full disk fill no more than one purpose's share before that becomes room again.
std::uint64_t memtable_bytes_max(std::uint64_t total);

/// disk_full: so many bytes for this purpose leave less free than is kept.
Result<void> check_room(FreeSpace disk, std::uint64_t bytes, Room purpose, const std::string& where);

/// Where inodes run out before the space does, each counts as so many bytes.
inline constexpr std::uint64_t kBytesPerInode = 1U << 20;

/// Returns a number for the space that the directory draws on: its filesystem, or that of a btrfs or a ZFS pool, whose
/// subvolumes and datasets look like filesystems of their own.
std::uint64_t pool_of(const std::string& directory);

/// As much as the file system, and quotas of this user, let it have.
Result<FreeSpace> look_at_disk(const std::string& directory);

}  // namespace chordfs
