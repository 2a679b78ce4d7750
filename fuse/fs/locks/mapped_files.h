#pragma once
// FUSE does not tell of mappings, so the filesystem asks its mount which files a process has mapped.

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/task.h"

namespace chordfs {

/// These files of the mount have shared, writable mappings.
struct MappedFiles {
  std::set<Ino> inodes = {};
  bool is_complete = true;  ///< It is false if a process could not be examined.
};
using FindMappedFiles = std::function<awaitable<MappedFiles>(std::vector<std::uint32_t> processes)>;

}  // namespace chordfs
