#pragma once
// New objects belong to the user of this process, and heed its umask.

#include <cstdint>

#include "fuse/fs/calls.h"

namespace chordfs::cli {

Caller caller();
std::uint32_t umask_now();

}  // namespace chordfs::cli
