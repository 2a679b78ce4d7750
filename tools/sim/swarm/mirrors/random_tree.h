#pragma once
// These functions change a tree in all the ways that a mirror must follow, and describe it as programs see it.

#include <array>
#include <map>
#include <string>

#include "fuse/fs/filesystem.h"
#include "tools/sim/world/rng.h"

namespace chordfs::swarm {

/// After `chordfs recover`, names without an inode are expected, and left out.
enum class Damage : bool { none, expected };

/// Makes so many random calls below the two directories, and between them. Many of the calls are refused.
awaitable<Result<void>> change_randomly(FileSystem& files, Rng& rng, std::array<Ino, 2> tops, std::size_t calls,
                                        Damage damage = Damage::none);
/// Lifts the flags that keep anything in the directory from being removed.
awaitable<Result<void>> clear_flags(FileSystem& files, Ino top);
/// Removes what cannot be read, as an administrator does after `chordfs recover`.
awaitable<Result<void>> remove_unreadable(FileSystem& files, Ino top);

/// Every random access control list names this user.
inline constexpr char kUserInAcls = 7;

struct ImageEntry {
  wire::Attr attr;
  Ino origin = 0;  ///< This is the inode's number outside of snapshots.
  std::string attributes, contents, acl;
};
/// The top has the empty path, and all others begin with a slash.
using TreeImage = std::map<std::string, ImageEntry>;
awaitable<Result<TreeImage>> read_image(FileSystem& files, Ino top, Damage damage = Damage::none);
awaitable<Result<Ino>> snapshot_top(FileSystem& files, Ino dir, std::string name);

/// These return the first difference between two trees, or nothing.
enum class Links : bool { ignored, compared };
std::string first_difference(const TreeImage& original, const TreeImage& copy, Links links = Links::compared);
awaitable<Result<std::string>> compare_trees(FileSystem& files, Ino original, Ino copy);

}  // namespace chordfs::swarm
