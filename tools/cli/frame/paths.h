#pragma once
// The paths of files of which only the inodes are known. Where an inode does not know a name yet, the tree is
// searched. Thread: the Runtime's. Limits: kEntriesSearchedMax.

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/filesystem.h"

namespace chordfs::cli {

inline constexpr std::uint64_t kEntriesSearchedMax = 10'000'000;

struct Paths {
  std::map<Ino, std::string> of;  ///< One for each inode that was found.
  bool whole_tree = true;         ///< The others have no name; false: the search was given up.
};
awaitable<Paths> find_paths(FileSystem& files, std::set<Ino> wanted);

}  // namespace chordfs::cli
