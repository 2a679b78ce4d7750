#pragma once
// A Volume is a directory on one filesystem that holds block files. Files are written once and whole, and are then read
// in parts. A name is [0-9a-f]{2,64}. Puts and erasures of one name happen in the order of the calls.
//
// Thread: the Runtime's. An operation starts when it is called, and goes on if its waiter is cancelled.
// Errors: io_error, disk_full, busy (the process lacks descriptors or memory), cancelled (the volume is closing).

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "daemon/store/files/room.h"
#include "proto/base/bytes.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"

namespace chordfs {

struct DiskSpace {
  std::uint64_t total = 0, free = 0;  ///< The filesystem has so many bytes, and so many are free for blocks.
  std::uint64_t used = 0;             ///< A Volume counts its records here, and the BlockStore adds the blocks.
  Room room = Room::blocks;           ///< This is the first purpose that has room.
  std::uint64_t pool = 0;             ///< Directories with the same pool share their free space. 0: unknown.
  /// Where inodes limit `free`, so many more bytes are free for large files.
  std::uint64_t free_without_inodes = 0;

  /// Only what the node has stored counts, because purging the trash frees nothing else.
  bool is_nearly_full() const {
    constexpr std::uint64_t kPlentyBytes = std::uint64_t{16} << 30;
    return total > 0 && free <= std::min((used + free) / 10, kPlentyBytes);
  }
};

struct FilePage {
  std::vector<std::string> names;
  std::string next;  ///< The listing continues with this cursor. It is empty after the last page.
};

class Volume {
 public:
  using Sizes = std::vector<std::optional<std::uint64_t>>;

  virtual ~Volume() = default;

  /// The file is durable under its name when this returns; before that a crash leaves it absent. It replaces an
  /// existing one. disk_full: there is no room for this purpose, and nothing has changed.
  virtual awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces,
                                           Room purpose = Room::blocks) = 0;
  /// Returns up to `size` bytes from `offset`. no_block: there is no such file.
  virtual awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) = 0;
  /// Succeeds also if the file is absent. It is not synced, so a power loss may bring the file back.
  virtual awaitable<Result<void>> erase_file(std::string name) = 0;
  /// Lists files in no particular order, beginning with an empty cursor. It removes what a crash left half written.
  virtual awaitable<Result<FilePage>> list_files(std::string cursor) = 0;
  /// Returns nothing in the place of an absent file.
  virtual awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) = 0;
  virtual awaitable<Result<DiskSpace>> space() = 0;
};

struct DeviceKind {
  bool rotates = true;
  bool is_guess = true;  ///< The device is unknown, or virtual and may misreport itself.
};

struct VolumeProbe {
  std::optional<std::string> marker;
  bool is_empty = false;
  std::uint64_t filesystem = 0;
  std::string owner = {};  ///< The second line of the marker. Versions before 0.4 wrote none.
  DeviceKind kind = {};
  bool is_on_root_filesystem = false;
};

/// This is a further disk of a node. It has its own threads, so a disk that hangs stops no other.
class ExtraVolume : public Volume {
 public:
  /// Looks at the directory without changing it. not_found: there is no such directory.
  virtual awaitable<Result<VolumeProbe>> probe() = 0;
  /// Writes the marker unless it is there, and creates the folders. Files can be used afterwards. Once the marker is
  /// gone, as after an unmount, space() fails.
  virtual awaitable<Result<void>> open(std::string marker) = 0;

  /// Replaces the second line of the marker, durably.
  virtual awaitable<Result<void>> set_owner(std::string owner) = 0;

  /// Returns the cursor of the next page, so that a listing can go on past one that cannot be read.
  virtual std::string cursor_after(const std::string& cursor) const = 0;

  /// Closes the files that are kept open for further reads, so that the disk can be unmounted.
  virtual void close_files() = 0;
};

}  // namespace chordfs
