#pragma once
// apply_classes() walks a tree, gives each inode the storage class of the nearest directory that was set, and moves the
// blocks of other classes. It can be ended at any moment, and repeated.
//
// Thread: the Runtime's. Errors: those of the ring; a file that cannot be moved is only reported.
// Limits: memory for the directories that are still to be entered, and for kLeftListedMax paths.

#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"
#include "proto/wire/storage_class.h"

namespace chordfs::cli {

inline constexpr std::size_t kLeftListedMax = 1000;

struct ClassSource {
  ClassNumber number = kDefaultClass;
  Ino root = 0;                       ///< The directory that was set, or 0.
  std::set<Ino> with_snapshots = {};  ///< These are among all directories up to the ring's root.
};
/// Looks at `dir` and at the directories above it.
awaitable<Result<ClassSource>> class_source_of(FileSystem& files, Ino dir);

struct ApplyRequest {
  enum class Scope : std::uint8_t {
    all,
    directories,  ///< Only new files get the class.
    ageing,       ///< Only files move, and only between the classes that their directory's class ages through.
  };
  Ino dir = 0;
  std::string path;
  Scope scope = Scope::all;
  bool is_dry_run = false;
  std::optional<ClassNumber> as_if = {};                  ///< This is taken for the class of `dir`.
  bool ignores_health = false;                            ///< Otherwise no block moves into a class that is degraded.
  std::function<void(std::uint64_t bytes)> reached = {};  ///< Files of so many bytes are done.
  std::function<void(const std::string& class_name)> paused = {};
};

struct Applied {
  struct Left {
    std::string path, why;
  };
  std::uint64_t files = 0, files_moved = 0, bytes_moved = 0, files_left = 0;
  BytesByClass bytes_into = {};
  std::vector<Left> left = {};
  std::vector<std::string> mirrors = {};  ///< These read-only directories were left out.
  std::set<Ino> with_snapshots = {};      ///< These directories have moved files below them.
};
awaitable<Result<Applied>> apply_classes(RingClient& client, FileSystem& files, ApplyRequest request);

/// Unless `is_own`, the directory follows its parent from now on. Nothing below it changes.
awaitable<Result<void>> set_directory_class(FileSystem& files, Ino dir, ClassNumber number, bool is_own);

}  // namespace chordfs::cli
