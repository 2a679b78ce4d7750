#pragma once
// These functions give a copy the attributes of its original, and never open it to more users than either version is.
// Quotas and flags are left to the caller, because they can forbid the work that follows.
// Thread: the Runtime's. Errors: those of FileSystem.

#include <cstdint>

#include "fuse/fs/filesystem.h"
#include "proto/snapshots/compare.h"

namespace chordfs::cli {

awaitable<Result<Xattrs>> read_xattrs(FileSystem& files, const wire::Attr& attr);

/// This is what a copy is to get.
struct Original {
  const wire::Attr& attr;
  const Xattrs& xattrs;
};

/// Leaves the copy only the permissions that the original has too. Call it before the copy's contents change.
awaitable<Result<void>> restrict_to(FileSystem& files, const wire::Attr& copy, Original original);
/// Leaves it no permissions.
awaitable<Result<void>> close_to_all(FileSystem& files, const wire::Attr& copy);

/// With `may_differ`, a split directory keeps its mtime even if the leader of a partition has a clock that is ahead.
/// That takes the role admin.
enum class Clocks : std::uint8_t { agree, may_differ };
/// Sets the owner, then the extended attributes, and last the mode and the times.
awaitable<Result<void>> copy_attributes(FileSystem& files, Ino copy, Original original, Clocks clocks = Clocks::agree);

}  // namespace chordfs::cli
