#pragma once
// These functions change a tree in all the ways that a mirror must follow, and describe it as programs see it.

#include <array>
#include <string>

#include "fuse/fs/filesystem.h"
#include "tools/sim/world/rng.h"

namespace chordfs::swarm {

/// Makes so many random calls below the two directories, and between them. Many of the calls are refused.
awaitable<Result<void>> change_randomly(FileSystem& files, Rng& rng, std::array<Ino, 2> tops, std::size_t calls);
/// Lifts the flags that keep anything in the directory from being removed.
awaitable<Result<void>> clear_flags(FileSystem& files, Ino top);
/// Returns the first difference between the trees, or nothing.
awaitable<Result<std::string>> compare_trees(FileSystem& files, Ino original, Ino copy);

}  // namespace chordfs::swarm
