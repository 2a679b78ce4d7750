#pragma once
// These functions read the mounts of this process from proc_pid_mountinfo(5). They never wait for a file system.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace chordfs {

inline constexpr std::string_view kMountType = "fuse.chordfs";

struct MountEntry {
  std::string device;  ///< This is "MAJOR:MINOR".
  std::string root;    ///< This directory of the file system is mounted: "/", unless it is a bind mount.
  std::string point;
  std::string flags;  ///< These are as in "rw,nosuid,nodev".
  std::string type;
  std::string source;
  std::string superblock_options = {};  ///< These are as in "rw,sync".
};

/// Returns a device number as MountEntry has it.
std::string device_text(unsigned major_number, unsigned minor_number);

/// The source of a ChordFS mount is NODE[,NODE...][:/DIRECTORY], as in the first field of fstab.
struct MountSource {
  std::string nodes;
  std::string directory;  ///< This is "/" if the whole ring is mounted.
};
MountSource split_source(std::string_view source);

/// Returns the path with one slash in front, none at the end, and no "." or "..".
std::string normal_directory(std::string_view path);

/// Of two mounts on one point, the later one is on top.
std::vector<MountEntry> parse_mount_table(std::string_view mountinfo);
std::vector<MountEntry> read_mount_table();
/// Returns the mount in which this path lies. The path must be canonical.
std::optional<MountEntry> mount_of(const std::string& path);

}  // namespace chordfs
