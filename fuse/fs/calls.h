#pragma once
// What a filesystem is asked for and answers: the words that its interface (filesystem.h) and the classes behind it
// share. Plain values.

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "fuse/fs/ino.h"
#include "proto/wire/tree.pb.h"

namespace chordfs {

/// The program that asks: new objects belong to it.
struct Caller {
  std::uint32_t uid = 0;
  std::uint32_t gid = 0;
  std::uint32_t umask = 0;  ///< Counts where the directory has no default access control list.
};

struct NewObject {
  wire::FileType type = wire::FILE_REGULAR;
  std::uint32_t mode = 0;  ///< 07777, as it was asked for.
  std::uint64_t rdev = 0;
  std::string target;  ///< Symbolic links.
};

struct SetAttributes {
  std::optional<std::uint32_t> mode, uid, gid;
  std::optional<std::uint64_t> size;
  std::optional<std::int64_t> atime, mtime;  ///< Nanoseconds since 1970.
  bool atime_now = false, mtime_now = false;
  std::optional<std::uint32_t> flags;  ///< proto/wire/inode_flags.h
  bool goes_on = false;                ///< With a size: the program that has it open is about to write.
};

/// fallocate(2): what becomes of a range. No room is reserved on any disk, so `extend` within the file changes nothing.
enum class Allocate {
  extend,  ///< The file becomes long enough to hold the range.
  keep,    ///< The size stays, and so nothing changes.
  hole,    ///< The range reads as zeros and takes no room; the size stays.
  zero,    ///< The same, and the file becomes long enough to hold the range.
};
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
inline constexpr std::uint64_t kCacheBytesMin = std::uint64_t{16} << 20;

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

}  // namespace chordfs
