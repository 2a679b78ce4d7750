#pragma once
// walk_tree() reads the whole tree through one mount, and checks its link counts. Thread: the world's.

#include <map>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"

namespace chordfs {

/// The tree as it was found.
struct FoundTree {
  struct Node {
    wire::Attr attr;
    std::set<std::pair<Ino, std::string>> names;
    std::string contents;
    std::size_t directories = 0;  ///< How many stand directly in it.
  };
  std::map<Ino, Node> nodes;
  std::vector<std::string> violations;  ///< Names without an inode, wrong counts of links.
};

awaitable<Result<FoundTree>> walk_tree(FileSystem& files);

}  // namespace chordfs
