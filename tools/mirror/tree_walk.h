#pragma once
// A TreeWalk goes through two trees side by side, with many requests in flight. Its memory follows the depth of the
// trees, and neither their size nor that of a directory. Thread: the Runtime's.

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>

#include "proto/snapshots/tree_view.h"
#include "tools/mirror/transfer.h"

namespace chordfs::mirror {

/// An inode that the snapshot has listed can be missing only because the snapshot was removed.
awaitable<Result<wire::QueryAnswer>> ask_existing(TreeView& view, std::uint64_t ino, wire::Query query);
/// These are the parts of an inode that a listing does not bring.
struct Details {
  std::string target;
  std::map<std::string, std::string> xattrs;
};
awaitable<Result<Details>> read_details(TreeView& view, const wire::Attr& attr, Transfer& transfer);
/// Compares one inode at two cuts of the local ring. Its ctime does not count, because a change of its names moves
/// that.
awaitable<Result<bool>> was_modified(Runtime& runtime, TreeView& then, const wire::Attr& older, TreeView& now,
                                     const wire::Attr& newer);

class TreeWalk {
 public:
  /// A side that lacks the name has empty attributes.
  struct Pair {
    std::string name, path;
    wire::Attr left, right;
  };
  using Visit = std::function<awaitable<Result<void>>(const Pair&)>;

  TreeWalk(Runtime& runtime, TreeView& left, TreeView& right, Transfer& transfer)
      : runtime_(runtime), left_(left), right_(right), transfer_(transfer) {}

  /// Visits the names of a directory, or only those with these hashes. A visit calls this again to go deeper, if the
  /// right side is a directory. The first error gets its path, and aborts the Transfer.
  awaitable<Result<void>> for_each_name(const Pair& dir, const std::set<std::uint64_t>* only, Visit visit);

 private:
  static constexpr std::size_t kFilesAtOnce = 64, kDirectoriesAtOnce = 32;

  awaitable<Result<void>> visit_page(const Pair& dir, TreeView::Entries left, TreeView::Entries right,
                                     const Visit& visit);

  Runtime& runtime_;
  TreeView &left_, &right_;
  Transfer& transfer_;
  Semaphore files_{kFilesAtOnce};
  /// A directory takes what is free of these without waiting, because its parent waits for it.
  std::size_t spare_tasks_ = kDirectoriesAtOnce;
};

}  // namespace chordfs::mirror
