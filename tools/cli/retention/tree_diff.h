#pragma once
// diff_trees() compares a snapshot with a later one, or with the live directory, by metadata alone.
// Thread: the Runtime's. Memory: in proportion to the changes and to the widest level of directories.

#include <cstdint>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"

namespace chordfs::cli {

struct Difference {
  enum class Kind : std::uint8_t { added, changed, removed };

  Kind kind = Kind::changed;
  std::string path;  ///< This is relative to the compared directory, which is "." itself.
  wire::FileType type = wire::FILE_NONE;
};

/// Returns the differences in the order of their paths. Everything below an added directory is listed, and nothing
/// below a removed one. A renamed file is removed under one name and added under another.
awaitable<Result<std::vector<Difference>>> diff_trees(FileSystem& files, wire::Attr older, wire::Attr newer);

}  // namespace chordfs::cli
