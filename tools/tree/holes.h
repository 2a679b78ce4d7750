#pragma once
// The first bytes of a file without extents go into its inode, where holes count in quotas. force_extents() keeps the
// copy of a sparse file from counting more than its original. Thread: the Runtime's. Errors: those of FileSystem.

#include <algorithm>
#include <cstdint>
#include <string>

#include "fuse/fs/filesystem.h"
#include "proto/wire/limits.h"

namespace chordfs::cli {

/// Gives the file an extent by a byte at or past `end`. The caller cuts it off once the data has an extent of its own.
inline awaitable<Result<void>> force_extents(FileSystem& files, Handle file, std::uint64_t end) {
  if (end >= kFileBytesMax) co_return Result<void>();
  const auto offset = std::max<std::uint64_t>(end, kInlineBytesMax);
  CO_TRY_VOID(co_await files.write(file, offset, Bytes::take(std::string(1, '\0'))));
  co_return co_await files.flush(file);
}

}  // namespace chordfs::cli
