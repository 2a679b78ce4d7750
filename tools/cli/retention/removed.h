#pragma once
// These functions find what was removed at and below a path, for `trash` and `restore`. Paths may lead through
// directories that are in the trash themselves. Thread: the Runtime's. Memory: in proportion to what is found.

#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/whole_ring.h"

namespace chordfs::cli {

/// A name in the trash, or a directory of today in which others may have stood.
struct Item {
  static constexpr std::size_t kTop = ~std::size_t{0};
  std::size_t parent = kTop;  ///< Its place in the list, which is an earlier one.
  std::string name, path;
  Ino ino = 0;
  bool is_directory = false;
  std::optional<Removed> removed;
  bool name_in_use = false;                ///< Something of today has its name, and they are not both directories.
  std::optional<std::uint64_t> size = {};  ///< This is missing if the inode has left the trash.
  std::int64_t born = 0;                   ///< This is as in wire::Attr.
  std::vector<Removed> through = {};       ///< At the top: these removed directories lie between Way::from and it.
};

/// The way to a path.
struct Way {
  Ino from = 0;            ///< The last directory on it that is there today.
  std::vector<Item> ends;  ///< The removals of the last name, and the directory of today that has it.
};

/// The way also leads through removed directories whose names have been given to others since.
awaitable<Result<Way>> find_way(FileSystem& files, std::string path);

enum class Depth { one_level, all };
/// Adds what was removed from the directories among `items`. Depth::all: also from the directories below them.
awaitable<Result<void>> add_removed(FileSystem& files, std::vector<Item>& items, Depth depth);

}  // namespace chordfs::cli
