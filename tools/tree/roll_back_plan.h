#pragma once
// A RollBackPlan lists what has to change until a directory is as in a snapshot. Making it changes nothing, and fails
// if the changes could not be finished. Thread: the Runtime's. Memory: in proportion to the directories and the
// changes.

#include <map>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "tools/tree/paths.h"

namespace chordfs::cli {

/// This directory is to be as in the snapshot. It exists, or else it is to be made at `place`.
struct RollBackTarget {
  std::string path;
  wire::Attr directory = {};
  EntryPlace place = {};
  bool resumes = false;               ///< The directory holds nothing but an interrupted copy of the same snapshot.
  Precondition check_exclusive = {};  ///< It fails once others may be using the directory.

  bool is_in_place() const { return directory.ino() != 0; }
};

struct RollBackPlan {
  struct File {
    std::string name;
    wire::Attr then;
    bool replaces = false;
    bool replaces_link = false;  ///< The file of today has further names.
  };
  struct Directory {
    std::size_t parent = 0;  ///< This is an earlier place in `directories`, except for the first.
    std::string name;
    std::string path;        ///< This is for messages. A very long one lacks its middle.
    wire::Attr then, today;  ///< `today` has no inode number if the directory is to be made.
    bool changes_quota = false;
    std::vector<std::string> removals = {};
    std::vector<File> copies = {};
  };

  std::vector<Directory> directories;
  /// Of the snapshot's files with several names, these are there unchanged, with these inodes of today.
  std::map<Ino, Ino> links;
  /// A quota has no room for a file beside the one that it replaces, so these go first.
  bool is_tight = false;
  /// A quota limits the copying. Replaced hard links then go first, because their charge moves from name to name.
  bool has_quota = false;
  std::uint64_t unchanged = 0;
};

/// Errors: not_permitted (a flag or a snapshot forbids a change), over_quota, disk_full, and those of FileSystem.
awaitable<Result<RollBackPlan>> plan_roll_back(FileSystem& files, wire::Attr then, RollBackTarget target);

}  // namespace chordfs::cli
