#pragma once
// A removal that stops half-way would leave a volume with some of its files, so the whole tree is checked first.

#include <filesystem>
#include <string>

#include "proto/base/result.h"

namespace chordfs::cli {

/// Fails for snapshots, mount points, and immutable or append-only inodes, the parent of `top` among them.
Result<void> check_removable(const std::string& volume, const std::filesystem::path& top);

}  // namespace chordfs::cli
