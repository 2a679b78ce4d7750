#pragma once
// Makes a directory of today what a directory of a snapshot is: names, contents, owners, modes, times, extended
// attributes, flags and hard links. A file that has not changed stays; another is copied beside its place, within the
// ring, and renamed over it. What goes or is replaced goes into the trash. After an interruption it can be done again.
// Thread: the Runtime's. Errors: those of FileSystem, with the path.

#include <cstdint>
#include <string>

#include "fuse/fs/filesystem.h"

namespace chordfs::cli {

struct RolledBack {
  std::uint64_t copied = 0, removed = 0, unchanged = 0;
};
awaitable<Result<RolledBack>> roll_back(FileSystem& files, wire::Attr then, wire::Attr today, std::string path);

}  // namespace chordfs::cli
