#pragma once
// KernelSizes corrects the kernel's size of open files that other hosts change. The kernel ignores the size in a reply
// that an invalidation, a write or another reply has crossed.
//
// - A size that is too small would end a read early, so a larger one is also sent as a notification.
// - An extending write zeroes the cached page from the kernel's size on (fuse_perform_write, since Linux 7.3 and in
//   stable kernels). So the size of a file that is open for writing is raised before a page gets bytes beyond it.
// - No notification lowers a size, and with one that is too large a program gets zeros (fuse_read_update_size). So
//   before a lock is granted or a short read is answered, the kernel is made to fetch the attributes until it has the
//   right size. KernelInodes knows when that may be needed.
// - The kernel truncates its page cache some time after it has lowered a size, and zeroes what a program has written
//   meanwhile, even before the mount gets it. So a file that is open for writing is lowered under its inode's lock.
//
// Owner: Operations. stop() before the Invalidator's. Thread: the Runtime's.
// Limits: to lower a size, /proc must show the caller's descriptor, or the mount must be able to enter its mount point.

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/kernel/inode_aliases.h"
#include "fuse/mount/kernel/kernel_inodes.h"
#include "fuse/mount/page_cache/direct_reads.h"
#include "fuse/mount/page_cache/invalidator.h"
#include "fuse/mount/page_cache/size_probe.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {

class KernelSizes {
 public:
  KernelSizes(FileSystem& files, Invalidator& invalidator, KernelInodes& inodes, DirectReads& direct_reads,
              bool is_all_direct)
      : files_(files),
        invalidator_(invalidator),
        inodes_(inodes),
        direct_reads_(direct_reads),
        is_all_direct_(is_all_direct) {}

  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string device);
  awaitable<void> stop();
  InodeAliases& aliases() { return aliases_; }
  /// Raises the kernel's size of a file that other mounts are changing to the one that this mount knows.
  awaitable<void> raise(Ino ino, bool were_pages_dropped);
  /// Returns true if the kernel may have missed a change that another mount has made to an open file.
  bool has_changed(Ino ino) const;
  /// Returns true if the file is open for writing, and the kernel's size may be less than `end`.
  bool may_be_too_small(Ino ino, std::uint64_t end);
  /// Raises the size for a read whose pages are locked. Returns the new size, or 0 if that has failed.
  awaitable<std::uint64_t> raise_for_read(Ino ino);
  /// Returns the kernel's size, if the file can be reached. The thread's call may hold the inode's lock.
  awaitable<std::optional<std::uint64_t>> measure(Ino ino, pid_t thread) {
    return fetch_for_lock_holder(ino, thread, UINT64_MAX);
  }
  /// Raises or lowers the size for a thread that is about to get a lock. Its call must keep no page locked.
  awaitable<void> correct(Ino ino, pid_t thread, bool were_pages_dropped);
  bool may_be_too_large(Ino ino) const;
  /// Lowers the size for a short read, whose pages are locked. Returns false if the size may still be too large.
  awaitable<bool> lower_for_read(Ino ino, pid_t thread);
  /// Lowers the size of a file that is open for writing, before a reply with its attributes would. If that fails, it
  /// has the kernel ignore the reply where it can, and else fails for a file with locks.
  awaitable<Result<void>> lower_for_reply(const wire::Attr& attr, pid_t thread, bool names_handle);
  /// Does the same before a reply that names the file. link(2) needs none, because it holds the inode's lock.
  awaitable<void> lower_for_entry(const wire::Attr& attr, pid_t thread);
  /// Has the kernel fetch all attributes, while the thread's call holds the inode's lock.
  awaitable<void> refresh(Ino ino, pid_t thread);
  /// Call this after lower_for_read() has failed. It fails if the kernel could show a lock holder the padding.
  Result<void> check_short_read(Ino ino);
  /// After it has lowered the size for a read, the kernel truncates its page cache, and would also zero the bytes of a
  /// file that has grown again. So a recall waits for that, but not for long: it needs all pages.
  awaitable<void> wait_for_truncation(Ino ino);
  /// Call this before the reply to an open for writing. It waits for a probe that has begun without the inode's lock.
  awaitable<void> admit_writer(Ino ino);
  /// The kernel gets these attributes.
  void note_reply(const wire::Attr& attr) { replied_.put(attr.ino(), summary_of(attr)); }
  /// The result lasts while a write is served.
  [[nodiscard]] auto writing(Ino ino) {
    return AtEnd([this, entry = writes_.insert(ino)] { writes_.erase(entry); });
  }
  /// The kernel is told that a program has written up to this byte.
  void note_write(Ino ino, std::uint64_t end);
  /// A raise makes the kernel ignore the reply, which it needs for a smaller size and for its permission checks.
  bool has_only_grown(const wire::Attr& attr);
  /// The file has no handle left.
  void closed(Ino ino);

 private:
  static constexpr std::size_t kFilesMax = 1024;
  /// Each takes a thread.
  static constexpr std::size_t kProbesMax = 256;
  struct Lowering {
    Duration blocked_for{};      ///< For so long the probe has been waiting for a lock.
    bool is_truncating = false;  ///< The size is right.
    bool is_unlocked = false;    ///< The probe does without the inode's lock.
  };
  struct Patience {
    Duration blocked, all;
  };
  /// The kernel has got this size of the file.
  struct Raised {
    std::uint64_t version = 0, generation = 0, size = 0;
  };
  struct Summary {
    std::uint64_t size = 0;
    std::array<std::uint32_t, 3> permissions{};
  };
  static Summary summary_of(const wire::Attr& attr) { return {attr.size(), {attr.mode(), attr.uid(), attr.gid()}}; }

  /// Fails if the file has locks, and its reads go through the page cache.
  Result<void> refuse_lock_holder(Ino ino);
  bool has_same_permissions(const wire::Attr& attr);
  bool is_truncating(Ino ino) const { return lowering_.contains(ino) && lowering_.at(ino).is_truncating; }
  awaitable<void> raise_and_tell(Ino ino, OneShot<Nothing> ended);
  awaitable<void> lower_for_seek(Ino ino, pid_t thread);
  /// Returns the kernel's size after the fetch, which is left out for a size up to `size_max`.
  awaitable<std::optional<std::uint64_t>> fetch_for_lock_holder(Ino ino, pid_t thread,
                                                                std::optional<std::uint64_t> size_max);
  awaitable<bool> wait_until_lowered(Ino ino, pid_t thread, Patience patience);
  awaitable<void> lower(Ino ino, pid_t thread);
  awaitable<void> run(std::shared_ptr<SizeProbe> probe, OneShot<Nothing> ended);
  awaitable<void> follow(Ino ino, const SizeProbe& probe, OneShot<Nothing> ended);
  /// Returns true if the kernel's size is small enough. `generation` is the file's before the measurement.
  bool note_measured(Ino ino, std::optional<std::uint64_t> size, std::uint64_t generation);

  FileSystem& files_;
  Invalidator& invalidator_;
  KernelInodes& inodes_;
  DirectReads& direct_reads_;
  const bool is_all_direct_;
  Runtime& runtime_ = files_.client().runtime();
  std::string device_;
  bool is_running_ = false, may_open_by_handle_ = false, has_warned_ = false;
  InodeAliases aliases_{runtime_};
  Semaphore probes_{kProbesMax};
  Lru<Ino, Raised> raised_{kFilesMax};
  Lru<Ino, bool> grown_before_open_{kFilesMax};  ///< These have grown between the kernel's lookup and its open.
  Lru<Ino, bool> reached_{kFilesMax};            ///< The last probe has found a way to these files.
  Lru<Ino, Summary> replied_{kFilesMax};
  std::map<Ino, Lowering> lowering_;
  std::multiset<Ino> seeking_;  ///< An entry for each lower_for_seek() that is running.
  std::multiset<Ino> writes_;
  Signal lowered_;
  TaskGroup tasks_{runtime_};
};

}  // namespace chordfs::mount
