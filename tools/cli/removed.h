#pragma once
// What was removed below a path, as `trash` shows it and `restore` chooses from it. Paths may lead through directories
// that are in the trash themselves. Thread: the Runtime's; choose() is pure. Memory: in proportion to what is found.

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"

namespace chordfs::cli {

/// Removals by one user with less than this between them are one run, as those of one `rm -r` are.
inline constexpr Duration kRunGap = 60s;

/// A name in the trash, or a directory of today in which others may have stood.
struct Item {
  static constexpr std::size_t kTop = ~std::size_t{0};
  std::size_t parent = kTop;  ///< Its place in the list, which is an earlier one.
  std::string name, path;
  Ino ino = 0;
  bool is_directory = false;
  std::optional<Removed> removed;
  bool name_in_use = false;  ///< Something of today has its name, and they are not both directories.
};

/// The way to a path.
struct Way {
  Ino from = 0;                  ///< The last directory on it that is there today.
  std::vector<Removed> through;  ///< The removed directories after that, before the last name.
  std::vector<Item> ends;        ///< The removals of the last name, and the directory of today that has it.
};
/// Of several removed directories with one name the way takes the last, or the first that was removed after `at`.
awaitable<Result<Way>> find_way(FileSystem& files, std::string path, std::optional<std::int64_t> at);

enum class Depth { one_level, all };
/// Adds what was removed from the directories among `items`. Depth::all: also from the directories below them.
awaitable<Result<void>> add_removed(FileSystem& files, std::vector<Item>& items, Depth depth);

/// Which of the items come back, one at most for each name. With `at`: the first removal after that time. Without: the
/// last one in the run of removals that ended with the latest.
std::vector<bool> choose(const std::vector<Item>& items, std::optional<std::int64_t> at);

}  // namespace chordfs::cli
