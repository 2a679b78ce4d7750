#pragma once
// A Subtree is the directory of the ring that a mount shows as its top.
//
// The kernel calls the top of every FUSE mount node 1, which is also the number of the ring's root. All other inodes
// have their own number as node ID. The top stays the same inode when somebody renames it, as with NFS.
// Owner: serve(). Thread: any, once it is made.

#include <string>

#include "fuse/fs/filesystem.h"
#include "fuse/fs/handoff/memos.h"
#include "proto/wire/limits.h"

namespace chordfs::mount {

class Subtree {
 public:
  explicit Subtree(Ino top) : top_(top) {}

  Ino top() const { return top_; }
  Ino inode_of(std::uint64_t node) const { return node == kRootIno ? top_ : node; }
  std::uint64_t node_of(Ino ino) const { return ino == top_ ? kRootIno : ino; }

 private:
  Ino top_;
};

/// Looks the path up, and leaves the result in `memo` for a restarted worker.
/// Errors: not_found and not_directory, which say what to do; those of FileSystem.
awaitable<Result<Subtree>> find_subtree(FileSystem& files, fs::Memos& memos, std::string path, fs::Memo& memo);

/// Returns the Subtree of the earlier worker.
Subtree inherit_subtree(fs::Memos& memos, fs::Memo& memo);

}  // namespace chordfs::mount
