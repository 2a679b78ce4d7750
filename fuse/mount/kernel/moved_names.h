#pragma once
// MovedNames handles a lookup that finds an inode which the kernel still caches under a name that another mount has
// renamed. Linux assumes that it performs all renames itself, and goes wrong in two ways:
// - vfs_rename() returns 0 without asking the filesystem when source and target are one inode. If another mount renames
//   the file between the kernel's two lookups, both renames succeed. The answer ESTALE to the second lookup makes the
//   kernel repeat the whole call, which then fails with ENOENT; other calls repeat their path walk and succeed.
// - d_splice_alias() must move the dentry of a directory, only tries the rename mutex for that, and fails with ESTALE
//   while another program renames. An old dentry that is invalidated first need not be moved, unless it is in use.
//
// Owner: Session. Thread: the Runtime's. Call stop() while requests are still served.

#include <functional>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/kernel/kernel_inodes.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class MovedNames {
 public:
  using Name = KernelInodes::KnownName;
  /// Invalidates a dentry. This waits for the lock of its directory.
  using Invalidate = std::function<awaitable<void>(Name)>;
  enum class Answer {
    entry,
    entry_without_name,  ///< The kernel revalidates a dentry of another inode, drops it, and looks the name up again.
    stale,
  };

  MovedNames(FileSystem& files, KernelInodes& inodes)
      : files_(files), inodes_(inodes), tasks_(files.client().runtime()) {}

  void start(Invalidate invalidate) { invalidate_ = std::move(invalidate); }
  awaitable<void> stop();

  /// Returns false for nearly all lookups, which need no check().
  bool may_have_moved(const wire::Attr& attr, Ino dir, const std::string& name) const;
  awaitable<Answer> check(wire::Attr attr, Name place);

 private:
  awaitable<std::vector<Name>> old_names(const wire::Attr& attr, const Name& place);
  awaitable<void> invalidate(Name name, OneShot<Nothing> done);

  FileSystem& files_;
  KernelInodes& inodes_;
  Invalidate invalidate_;
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
