#pragma once
// The verbs of `chordfs class`. Each prints its result, and returns the exit code. Thread: main's.

#include <optional>
#include <string>

#include "tools/tree/class_definitions.h"
#include "tools/tree/class_walk.h"

namespace chordfs::cli {

struct ClassFlags {
  bool json = false, force = false, no_wait = false;
  bool new_only = false, dry_run = false, ageing = false;
};

// definitions.cc
awaitable<Result<int>> list_classes(RingClient& client, ClassFlags flags);
awaitable<Result<int>> change_class(RingClient& client, ClassChange change, ClassFlags flags);

// directories.cc
awaitable<Result<int>> get_class(FileSystem& files, std::string path, ClassFlags flags);
/// Without a name the directory follows its parent again.
awaitable<Result<int>> set_class(FileSystem& files, std::string path, std::optional<std::string> name,
                                 ClassFlags flags);
awaitable<Result<int>> apply_class(FileSystem& files, std::string path, ClassFlags flags);

}  // namespace chordfs::cli
