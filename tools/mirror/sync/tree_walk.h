#pragma once
// A TreeWalk goes through two trees side by side, with many requests in flight. Its memory follows the depth of the
// trees, and neither their size nor that of a directory. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <set>
#include <string>
#include <string_view>

#include "proto/snapshots/tree_view.h"
#include "tools/mirror/sync/transfer.h"

namespace chordfs::mirror {

/// Removed directories that have snapshots are moved into this one in the secondary's root. It is no part of any
/// mirror.
inline constexpr std::string_view kRemovedName = ".chordfs-removed";

class TreeWalk {
 public:
  /// A side that lacks the name has empty attributes.
  struct Pair {
    std::string name, path;
    wire::Attr left, right;
    bool is_passed = false;
    const Pair* above = nullptr;
  };
  /// These are the names of a directory that matter.
  struct Selection {
    std::set<std::uint64_t> hashes;
    /// These directories only lead to others, so they are not read. Their attributes have just the number and the type.
    TreeView::Entries passed;
  };
  using Visit = std::function<awaitable<Result<void>>(const Pair&)>;

  /// These are the mirror's directories in the two rings.
  struct Tops {
    std::uint64_t copy = 0, source = 0;
  };
  TreeWalk(TreeView& left, TreeView& right, Transfer& transfer, Tops tops)
      : left_(left), right_(right), transfer_(transfer), has_root_(tops.copy == kRootIno || tops.source == kRootIno) {}

  /// Returns true if the path is no part of the mirror. That is the same in both directions, so that the snapshots of
  /// a failback are equal.
  bool leaves_out(std::string_view path) const;

  /// Visits the names of a directory, or only the selected ones. A visit calls this again to go deeper, if the
  /// right side is a directory. The first error gets its path, and aborts the Transfer.
  awaitable<Result<void>> for_each_name(const Pair& dir, const Selection* only, Visit visit);

 private:
  static constexpr std::size_t kFilesAtOnce = 64, kDirectoriesAtOnce = 32;

  awaitable<Result<void>> visit_page(const Pair& dir, TreeView::Entries left, TreeView::Entries right,
                                     const TreeView::Entries& passed, const Visit& visit);

  TreeView &left_, &right_;
  Runtime& runtime_ = left_.client().runtime();
  Transfer& transfer_;
  const bool has_root_;
  Semaphore files_{kFilesAtOnce};
  /// A directory takes what is free of these without waiting, because its parent waits for it.
  std::size_t spare_tasks_ = kDirectoriesAtOnce;
};

}  // namespace chordfs::mirror
