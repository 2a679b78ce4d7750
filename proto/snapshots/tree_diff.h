#pragma once
// diff_trees() compares a directory at two cuts (compare.h). It asks each arc which names have changed
// (proto/tree/lifetime/changes.h), and reads only those. Directories that are new or were moved in are walked, and so
// is the whole tree if a snapshot is older than the index. Thread: the Runtime's. Errors: bad_handle (a snapshot was
// removed); those of Client. Memory: in proportion to the changes, and to the widest level of the directories that are
// walked.

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "proto/snapshots/tree_view.h"

namespace chordfs {

struct Difference {
  /// `linked` is an unchanged name of a file that is listed under another name.
  enum class Kind : std::uint8_t { added, changed, removed, renamed, linked };

  Kind kind = Kind::changed;
  std::string path;  ///< This is relative to the compared directory, which is "." itself.
  wire::FileType type = wire::FILE_NONE;
  std::string from = {};  ///< A renamed inode had this path.

  friend auto operator<=>(const Difference&, const Difference&) = default;
};

struct DiffOptions {
  std::uint64_t dir = 0;
  std::uint64_t older = 0, newer = 0;  ///< These are cuts of snapshots of `dir`. A `newer` of 0 stands for now.
  /// rsync preserves a hard link only between names that it transfers together, so it needs the `linked` ones.
  bool links = false;
  /// Without this, a renamed inode is removed under one name and added under another. With it, what lies below a
  /// renamed directory is listed only if it differs, under its new path.
  bool renames = false;
  bool walks = false;  ///< The index is not used.
  /// An inode whose ctime has moved is listed only if it differs, or has gained names.
  bool ignores_ctime = false;
  /// If more names than this have changed, the tree is walked.
  std::size_t names_max = SIZE_MAX;
  /// The comparison may end once it has found so many differences. This does not go with `renames` or `links`.
  std::size_t enough = SIZE_MAX;
};

/// The hashes of names, by directory.
using ChangedNames = std::map<std::uint64_t, std::set<std::uint64_t>>;
/// These views of the two cuts learn the paths that come with the names.
struct DiffViews {
  TreeView *older = nullptr, *newer = nullptr;
};
/// Returns the names that may differ in the directories that are inside at both cuts, and perhaps others.
/// not_supported: only a walk can tell, or there are more than `names_max`.
awaitable<Result<ChangedNames>> list_changed_names(Client& client, DiffOptions options, DiffViews views = {});

/// Returns the differences in the order of their paths. Everything below an added directory is listed, and nothing
/// below a removed one.
awaitable<Result<std::vector<Difference>>> diff_trees(Client& client, DiffOptions options);

}  // namespace chordfs
