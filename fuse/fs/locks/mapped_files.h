#pragma once
// FUSE does not tell of mappings, so the filesystem asks its mount which files a process has mapped.

#include <cstdint>
#include <functional>
#include <set>
#include <vector>

#include "fuse/fs/ino.h"
#include "proto/base/task.h"

namespace chordfs {

struct MappedFiles {
  std::set<Ino> shared = {};    ///< These files of the mount have shared mappings, which may have been writable.
  std::set<Ino> writable = {};  ///< Those of these files still are.
  bool is_complete = true;      ///< It is false if a running process could not be examined.
};
/// Unless `repeated_for` is 0, the answer may be that of a recent call for the same file. The processes
/// must then be waiting for the mount.
using FindMappedFiles = std::function<awaitable<MappedFiles>(std::vector<std::uint32_t> processes, Ino repeated_for)>;

}  // namespace chordfs
