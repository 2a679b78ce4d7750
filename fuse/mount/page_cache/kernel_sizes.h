#pragma once
// KernelSizes corrects the kernel's size of open files that other hosts change. The kernel ignores the size in a reply
// that an invalidation has crossed.
//
// - A size that is too small would end a read early, so a larger one is also sent as a notification.
// - No notification lowers a size, and with one that is too large a program gets zeros (fuse_read_update_size). So
//   before a lock is granted, the kernel is made to fetch the attributes until it has the right size. A read cannot do
//   so: the fetch would wait for the read's page, and zero its tail when the program's next write may be using it.
//
// Owner: Operations. Thread: the Runtime's.
// Limits: to lower a size, /proc must show the caller's descriptor, or the mount must be able to enter its mount point.

#include <sys/types.h>

#include <array>
#include <cstdint>
#include <memory>
#include <string>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/caller/descriptors.h"
#include "fuse/mount/kernel/inode_aliases.h"
#include "fuse/mount/page_cache/direct_reads.h"
#include "fuse/mount/page_cache/invalidator.h"

namespace chordfs::mount {

class KernelSizes {
 public:
  /// `is_restarted`: an earlier worker may have seen changes that this one does not know of.
  KernelSizes(FileSystem& files, Invalidator& invalidator, DirectReads& direct_reads, bool is_restarted)
      : files_(files), invalidator_(invalidator), direct_reads_(direct_reads), is_restarted_(is_restarted) {}

  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string device);
  InodeAliases& aliases() { return aliases_; }
  /// Raises the kernel's size of a file that other mounts are changing to the one that this mount knows.
  awaitable<void> raise(Ino ino, bool were_pages_dropped);
  /// Raises or lowers the size for a thread that is about to get a lock. Its call must keep no page locked.
  awaitable<void> correct(Ino ino, pid_t thread, bool were_pages_dropped);
  /// Fails if the kernel could show a lock holder the padding of a short read: the lock could not lower the size, and
  /// a notification since then may have crossed the read.
  Result<void> check_short_read(Ino ino);
  /// The kernel gets these attributes.
  void note_reply(const wire::Attr& attr) { replied_.put(attr.ino(), summary_of(attr)); }
  /// A raise makes the kernel ignore the reply, which it needs for a smaller size and for its permission checks.
  bool has_only_grown(const wire::Attr& attr);
  /// The file has no handle left.
  void closed(Ino ino);

 private:
  static constexpr std::size_t kFilesMax = 1024;
  /// Each takes one of the Invalidator's threads, and the reply that it waits for may need another.
  static constexpr std::size_t kFetchesMax = kInvalidatorThreads / 8;
  struct Probe;
  struct Summary {
    std::uint64_t size = 0;
    std::array<std::uint32_t, 3> permissions{};
  };
  static Summary summary_of(const wire::Attr& attr) { return {attr.size(), {attr.mode(), attr.uid(), attr.gid()}}; }

  bool needs_check(Ino ino, const FileSystem::OpenState& file);
  /// Has the probe find the kernel's size, by a file handle or an alias if no descriptor leads to the file.
  awaitable<Result<void>> fetch(Ino ino, std::shared_ptr<Probe> probe, Freshness freshness);
  /// Returns false if the kernel's size may still be too large.
  awaitable<bool> lower(Ino ino, pid_t thread);

  FileSystem& files_;
  Invalidator& invalidator_;
  DirectReads& direct_reads_;
  const bool is_restarted_;
  std::string device_;
  bool may_open_by_handle_ = false, has_warned_ = false;
  InodeAliases aliases_{files_.client().runtime()};
  /// The second kind also waits for the top directory, and must not hold up the first.
  Semaphore fetches_by_descriptor_{kFetchesMax}, fetches_by_mount_point_{kFetchesMax};
  Lru<Ino, std::uint64_t> size_raised_at_{kFilesMax};  ///< The kernel has got the size of these versions.
  Lru<Ino, Summary> replied_{kFilesMax};
  Lru<Ino, std::uint64_t> checks_{kFilesMax};  ///< The kernel's size was not too large in these generations.
};

}  // namespace chordfs::mount
