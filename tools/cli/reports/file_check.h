#pragma once
// check_files() finds blocks that a file names and no node knows of. Comparing the replicas cannot find them: when all
// holders of a block are lost, the remaining nodes agree. Snapshots and the trash are not searched.
// Thread: main's. Errors: cancelled, not_permitted; another failure ends the search with a finding.

#include <vector>

#include "fuse/fs/filesystem.h"
#include "tools/cli/reports/compare.h"

namespace chordfs::cli {

/// Returns the first lost block of each damaged file.
awaitable<Result<std::vector<Finding>>> check_files(FileSystem& files);

}  // namespace chordfs::cli
