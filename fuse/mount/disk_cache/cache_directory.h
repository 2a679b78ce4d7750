#pragma once
// A CacheDirectory holds the files of the disk cache, through blocking system calls.
//
// Each block has a sparse file in one of 256 folders of DIR/chordfs-UID: its bytes, and then a CRC-32C for each chunk.
// The checksums also cover the block's identity and the chunk's place. So nothing is synced or locked: a chunk that is
// missing, torn or damaged is a miss, and several mounts may write the same file at once.
//
// There is no index. A group of folders has its share of the size, and is scanned and trimmed each time that a
// sixteenth of this share has been written. The files that were used least recently go first.
//
// Owner: LocalDiskCache. Thread: read() on any number at once, write() on one.

#include <sys/types.h>

#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/cache/disk_cache.h"
#include "proto/base/descriptor.h"
#include "proto/base/result.h"

namespace chordfs::mount {

class CacheDirectory {
 public:
  /// Touches nothing. `ring` keeps the blocks of different rings apart.
  CacheDirectory(std::filesystem::path parent, std::uint64_t bytes_max, std::string ring);

  /// Creates what is missing of the directory. Only a new mount does that: a restarted worker cannot know whether the
  /// disk has been unmounted since.
  void create();
  /// Opens the directory, and creates it again if it was removed from a disk that is still there.
  /// Errors: io_error, not_permitted (another user could see its files).
  Result<Descriptor> prepare();
  /// `now` is in nanoseconds since 1970.
  std::optional<Bytes> read(const fs::BlockRange& range, std::int64_t now) const;
  /// Errors: those of prepare(), and disk_full.
  Result<void> write(const fs::BlockRange& range, const Bytes& bytes);

 private:
  struct Name {
    unsigned folder = 0;
    std::string path;  ///< It is relative to the private directory.
    std::uint32_t seed = 0;
  };
  struct Allowance {
    std::uint64_t bytes = 0, files = 0;
  };
  Name name_of(const fs::BlockRange& range) const;
  Result<Descriptor> open_private() const;
  /// Deletes files until one of `needed` bytes fits, and returns what may be written before the next call.
  Result<Allowance> trim(int top, unsigned group, std::uint64_t needed) const;

  std::filesystem::path parent_, path_;
  std::uint64_t bytes_max_;
  std::string ring_;
  std::optional<dev_t> device_;  ///< The directory was last seen on this filesystem.
  Result<void> created_;
  std::vector<Allowance> allowances_;  ///< Each group of folders has one.
};

}  // namespace chordfs::mount
