#pragma once
// FUSE does not tell of mappings, so the filesystem asks its mount to find them.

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

struct MappingHooks {
  /// Unless `repeated_for` is 0, the answer may be that of a recent call for the same file. The processes
  /// must then be waiting for the mount.
  std::function<awaitable<MappedFiles>(std::vector<std::uint32_t> processes, Ino repeated_for)> of_processes = {};
  /// Drops the pages from byte `first` to byte `last`. The kernel writes the dirty ones back, whoever has mapped them.
  std::function<awaitable<void>(Ino ino, std::uint64_t first, std::uint64_t last)> by_drop = {};
  /// Returns true if a drop of the file's pages is asleep in the kernel, as it is at a dirty page.
  std::function<bool(Ino ino)> is_drop_blocked = [](Ino) { return false; };
};

}  // namespace chordfs
