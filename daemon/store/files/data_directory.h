#pragma once
// The marker file of a data directory: says that it is a ChordFS node's, and in which format. It keeps a node from
// writing into a directory that is somebody else's or that only a newer chordfs-node understands, and from taking a
// directory whose records are gone for a new one. Format: ../FORMAT.md, "format". Owner: RealDisk. Thread: any;
// blocking. Errors: not_permitted (not a ChordFS directory), wrong_version (a newer one's), corrupt (damaged),
// io_error, disk_full; each says what to do.

#include <filesystem>
#include <string_view>

#include "proto/base/result.h"
#include "proto/wire/features.h"

namespace chordfs {

/// What a node may do with a data directory.
enum class DirectoryState {
  fresh,     ///< Nothing of value is in it: a first start, or one that was cut short.
  unmarked,  ///< Holds records, but no marker: made by a version without markers, or cut short before it was marked.
  marked,
  without_sync_mark,  ///< It lacks `records.synced`, which its format requires. That is damage.
  without_records,    ///< It is marked, but its database is gone. That is damage.
};

/// Looks without changing anything; the directory may be absent.
Result<DirectoryState> look_at_data_directory(const std::filesystem::path& directory);
/// 1: arcs without replicas. 2: blocks named at random. 3: of a ring at the first level. 4: of one whose arcs hold a
/// level in their logs, which programs that know format 3 only would not follow. Each later level has the next format.
inline constexpr int kFormatMin = 3;

constexpr int format_of_level(std::uint32_t level) {
  return kFormatMin + static_cast<int>(level - kLevelFirst);
}
inline constexpr int kFormat = format_of_level(kLevelCurrent);
/// Durable when it returns. Whole or absent at every moment.
Result<void> mark_data_directory(const std::filesystem::path& directory, int format = kFormatMin);

/// Whoever may look into this directory reads everything in the ring, whatever its modes there. Where that cannot be
/// ended, because the directory is another user's, the log says so.
void keep_from_others(const std::filesystem::path& directory);

/// Replaces the file atomically through PATH.new. Its contents and its name are durable when this returns.
Result<void> write_durably(const std::filesystem::path& path, std::string_view text);

/// Makes the entries of a directory durable. POSIX promises that of no fsync(2) of a file.
Result<void> sync_directory(const std::filesystem::path& directory);
/// Creates the directory and its missing parents, each with a durable entry.
Result<void> create_directories_durably(const std::filesystem::path& directory);

/// A node keeps its keys in this folder of its data directory if the usual place cannot be written.
inline constexpr std::string_view kKeysFolder = "keys";

/// A further disk of a node has a file of this name instead of `format`.
inline constexpr std::string_view kDiskMarker = "chordfs-disk";

/// What tells one boot of this machine from the next; empty if the kernel does not say.
std::string boot_of_the_machine();

}  // namespace chordfs
