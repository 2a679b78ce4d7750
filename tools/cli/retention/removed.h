#pragma once
// These functions find what was removed at and below a path, for `trash` and `restore`. Paths may lead through
// directories that are in the trash themselves. Thread: the Runtime's. Memory: in proportion to the removals of a few
// directories, and to the number of directories that have any.

#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/whole_ring.h"

namespace chordfs::cli {

/// What was in a removed directory goes into the one that has its path today.
struct Merge {
  std::string path;
  Ino removed = 0, today = 0;
};

/// A name in the trash, or a directory of today in which others may have stood.
struct Item {
  std::string name, path;
  Ino ino = 0;
  bool is_directory = false;
  std::optional<Removed> removed;
  bool name_in_use = false;                ///< Something of today has its name, and they are not both directories.
  std::optional<std::uint64_t> size = {};  ///< This is missing if the inode has left the trash.
  std::int64_t born = 0;                   ///< This is as in wire::Attr.
  std::vector<Removed> through = {};       ///< At the top: these removed directories lie between Way::from and it.
  std::vector<Merge> merges = {};          ///< At the top: these removed directories above it do not come back.
};

/// The way to a path.
struct Way {
  Ino from = 0;            ///< The last directory on it that is there today.
  std::vector<Item> ends;  ///< The removals of the last name, and the directory of today that has it.
};

/// The way also leads through removed directories whose names have been given to others since.
awaitable<Result<Way>> find_way(FileSystem& files, std::string path);

/// Returns true if a user may list or enter the directory of today who could not do so with the removed one.
awaitable<Result<bool>> opens_to_more_users(Client& client, Merge merge);

/// A TrashReader reads the trash one directory at a time.
class TrashReader {
 public:
  enum class Depth : std::uint8_t { one_level, all };
  /// Whether Item::name_in_use is wanted, which costs further requests.
  enum class Names : std::uint8_t { unchecked, checked };
  TrashReader(FileSystem& files, Depth depth, Names names) : files_(files), depth_(depth), names_(names) {}

  /// In a large tree of today, this finds the directories with removals, so that the others are not read.
  awaitable<Result<void>> prepare(const std::vector<Item>& tops);
  /// Returns what was removed from the directory. With Depth::all, subdirectories of today are among the items.
  awaitable<Result<std::vector<Item>>> items_in(Item dir);

 private:
  /// Returns false if there are more than `most`, or if the arcs cannot tell.
  awaitable<Result<bool>> list_directories(std::size_t most, std::set<Ino>& dirs);

  FileSystem& files_;
  const Depth depth_;
  const Names names_;
  /// By parent: the directories that have removals in or below them. Without this, all are read.
  std::optional<std::multimap<Ino, std::pair<std::string, Ino>>> subdirectories_;
};

}  // namespace chordfs::cli
