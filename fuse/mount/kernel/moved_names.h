#pragma once
// MovedNames handles a lookup that finds an inode which the kernel still caches under a name that another mount has
// renamed. Linux assumes that it performs all renames itself, and goes wrong in two ways:
// - vfs_rename() returns 0 without asking the filesystem when source and target are one inode. If another mount renames
//   the file between the kernel's two lookups, both renames succeed. The answer ESTALE makes the kernel repeat the
//   whole call with fresh lookups. It does so only once, so if the race recurs, the target is said to be absent: the
//   kernel then sends the rename, which finds no source. An exchange gets the other of its two inodes instead. Calls
//   other than rename(2) just get the entry.
// - d_splice_alias() must move the dentry of a directory, only tries the rename mutex for that, and fails with ESTALE
//   while another program renames. An old dentry that is invalidated first need not be moved, unless it is in use.
//
// Owner: Session. Thread: the Runtime's. Call stop() while requests are still served.

#include <sys/types.h>

#include <functional>
#include <optional>
#include <utility>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/kernel_inodes.h"
#include "proto/base/lru.h"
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
    other_entry,         ///< Reply with other_of_exchange(), which the kernel must not cache.
    stale,
    absent,
  };

  MovedNames(FileSystem& files, KernelInodes& inodes)
      : files_(files), inodes_(inodes), tasks_(files.client().runtime()) {}

  void start(Invalidate invalidate) { invalidate_ = std::move(invalidate); }
  awaitable<void> stop();

  /// Returns false for nearly all lookups, which need no check().
  bool may_have_moved(const wire::Attr& attr, Ino dir, const std::string& name, pid_t thread);
  awaitable<Answer> check(wire::Attr attr, Name place, pid_t thread);
  /// Call this for each lookup that the kernel gets an entry for.
  void found(pid_t thread, Ino ino, Ino dir, const std::string& name);
  /// The thread has found this inode under both names of an exchange. Returns the inode with which it has changed
  /// places.
  awaitable<Result<wire::Attr>> other_of_exchange(wire::Attr attr, Name target, pid_t thread);
  /// A request of the thread has taken so long. On a slow ring a retry must not pass for a new call, because the
  /// program would get the second ESTALE.
  void waited(pid_t thread, Duration time) {
    if (auto* retry = retries_.find(thread)) retry->since += time;
  }
  /// The thread's rename has got past its lookups, or has ended.
  void passed(pid_t thread) { retries_.erase(thread); }

 private:
  struct Found {
    Ino ino = 0;
    Name place;
  };
  /// A thread repeats a call after ESTALE.
  struct Retry {
    Time since;
    /// These are its last two names. A failed revalidation has the kernel look one up twice.
    Found last = {}, before = {};
  };
  static constexpr std::size_t kRetriesMax = 1024;

  /// Returns the name under which the thread's retry has just found this inode too. In a retry no lookup comes from the
  /// cache, so that is the source if `place` is the target of a rename.
  std::optional<Name> found_before(Ino ino, const Name& place, pid_t thread);
  /// Decides about a lookup that may be the second one of a rename.
  Answer guard_rename(Ino ino, const Name& place, pid_t thread, Time old_name_at);
  awaitable<bool> is_hard_link(Ino ino, Name name, Name place, SystemCall call);
  awaitable<std::vector<std::pair<Name, Time>>> old_names(const wire::Attr& attr, const Name& place, pid_t thread);
  awaitable<void> invalidate(Name name, OneShot<Nothing> done);

  FileSystem& files_;
  KernelInodes& inodes_;
  Invalidate invalidate_;
  Lru<pid_t, Retry> retries_{kRetriesMax};
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
