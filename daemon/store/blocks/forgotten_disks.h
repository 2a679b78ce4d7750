#pragma once
// A new metadata database learns which disks to do without. It is defined in disks.cc, which owns the list of disks.

#include <string>
#include <vector>

#include "daemon/store/disk.h"

namespace chordfs {

/// Lists these paths as forgotten, unless there is a list of disks. If the node's options name one, Disks::load() then
/// leaves it out with a warning, except for a new, empty disk other than the root filesystem.
awaitable<Result<void>> begin_with_forgotten_disks(Runtime& runtime, Disk& records, std::vector<std::string> paths);

}  // namespace chordfs
