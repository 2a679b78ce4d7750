#pragma once
// What a filesystem is asked for and answers: the words that its interface (filesystem.h) and the classes behind it
// share. Plain values.

#include <array>
#include <compare>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/range_set.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"
#include "proto/base/tunable.h"
#include "proto/wire/table_id.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// The program that asks: new objects belong to it.
struct Caller {
  std::uint32_t uid = 0;
  std::uint32_t gid = 0;
  std::uint32_t umask = 0;    ///< Counts where the directory has no default access control list.
  std::uint32_t process = 0;  ///< This is its process ID, or 0 if that is unknown.
};

struct NewObject {
  wire::FileType type = wire::FILE_REGULAR;
  std::uint32_t mode = 0;  ///< 07777, as it was asked for.
  std::uint64_t rdev = 0;
  std::string target;                             ///< Symbolic links.
  std::optional<ClassNumber> storage_class = {};  ///< Without one it has that of its directory.
};

struct SetAttributes {
  std::optional<std::uint32_t> mode, uid, gid;
  std::optional<std::uint64_t> size;
  std::optional<std::int64_t> atime, mtime;  ///< Nanoseconds since 1970.
  bool atime_now = false, mtime_now = false;
  std::optional<std::uint32_t> flags;  ///< proto/wire/posix/inode_flags.h
  bool goes_on = false;                ///< With a size: the program that has it open is about to write.
};

/// This is what fallocate(2) does with a range. A preallocated range counts in quotas, but takes no disk space.
enum class Allocate {
  extend,     ///< The range is preallocated, and the file becomes long enough to hold it.
  keep,       ///< The range is preallocated, and the size stays.
  hole,       ///< The range reads as zeros and counts no longer; the size stays.
  zero,       ///< The range reads as zeros, and is otherwise as with `extend`.
  zero_keep,  ///< The range reads as zeros, and is otherwise as with `keep`.
};
enum class Access { read_write, read_only, execute };
/// Where written bytes come from.
enum class Source {
  call,
  synchronous_call,  ///< With O_DSYNC: the write is committed at once, even under a write delegation.
  mapping,           ///< The kernel writes back a page of a shared mapping (locks/LOCKS.md).
};
/// What a mapping has changed in the pages that the kernel writes back.
struct PageChanges {
  std::vector<RangeSet::Range> ranges;  ///< These are offsets in the file, in order.
  /// The kernel got the pages at this FileSystem::OpenState::generation or later. 0 stands for an unknown one.
  std::uint64_t generation = 0;
};
/// Where written bytes go: to their offset, or to the end of the file, as with O_APPEND.
enum class Placing : std::uint8_t { at_offset, at_end };
/// A part of a write(2) has come, and it cannot be told whether more will follow.
inline constexpr std::uint64_t kRestUnknown = ~std::uint64_t{0};
/// Where bytes that are read go.
enum class Destination { page_cache, program };
/// lseek(2): SEEK_DATA, SEEK_HOLE.
enum class Seek { data, hole };
enum class Rename { plain, no_replace, exchange };
enum class SetXattr { any, create, replace };

struct DirectoryEntry {
  std::string name;
  Ino ino = 0;
  wire::FileType type = wire::FILE_NONE;
  std::uint64_t cookie = 0;  ///< Pass it to continue after this entry.
  std::optional<wire::Attr> attr;
  bool last = false;  ///< No entry came after it when the directory was read.
};

/// This is for moving a file's blocks to its storage class.
struct MigrationHooks {
  /// This may wait before each block is copied. Its error ends the migration.
  std::function<awaitable<Result<void>>(ClassNumber)> before_copy = {};
  std::function<void(std::uint64_t bytes)> moved = {};
};

struct Usage {
  std::uint64_t bytes_total = 0, bytes_free = 0, inodes = 0;
  /// Below a quota: what is left of it. `bytes_free` is less if the ring, or a quota further up, has less room.
  std::optional<std::uint64_t> bytes_unused = {}, inodes_free = {};
};

struct Opened {
  Handle handle = 0;
  wire::Attr attr;
  bool unchanged = false;  ///< Same version as when this mount last had it open: cached pages are still right.
};

/// Memory for the data and names that a mount remembers, and for written data that it has not committed yet.
inline constexpr std::uint64_t kCacheBytesDefault = std::uint64_t{256} << 20;
TUNABLE(std::uint64_t, kCacheBytesMin, std::uint64_t{16} << 20, 128U << 10);

namespace fs {
/// A name in a directory.
struct EntryPlace {
  Ino dir = 0;
  std::string name;
  friend auto operator<=>(const EntryPlace&, const EntryPlace&) = default;
  friend std::size_t hash_value(const EntryPlace& place) { return std::hash<std::string>()(place.name) ^ place.dir; }
};

/// What stands at a place.
struct Found {
  Ino ino = 0;  ///< 0: nothing.
  wire::FileType type = wire::FILE_NONE;
  bool present() const { return ino != 0; }
  bool is_directory() const { return type == wire::FILE_DIRECTORY; }
};
}  // namespace fs

/// Decides whether the caller may take this name from this inode. It may be another one than the caller has looked up.
using MayRemove = std::function<awaitable<Result<void>>(fs::EntryPlace, Ino)>;

}  // namespace chordfs
