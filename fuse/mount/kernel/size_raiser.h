#pragma once
// The kernel ignores the size in a reply that an invalidation has overtaken. Programs would then see a file end early
// while another host appends to it. So the SizeRaiser also sends a larger size as a notification.
// Owner: Operations. Thread: the Runtime's.

#include <array>
#include <cstdint>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/kernel/direct_reads.h"
#include "fuse/mount/kernel/invalidator.h"

namespace chordfs::mount {

class SizeRaiser {
 public:
  SizeRaiser(FileSystem& files, Invalidator& invalidator, DirectReads& direct_reads)
      : files_(files), invalidator_(invalidator), direct_reads_(direct_reads) {}

  /// Raises the kernel's size of a file that other mounts are changing to the one that this mount knows.
  awaitable<void> raise(Ino ino, bool were_pages_dropped);
  /// The kernel gets these attributes.
  void note_reply(const wire::Attr& attr) { replied_.put(attr.ino(), summary_of(attr)); }
  /// A raise makes the kernel ignore the reply, which it needs for a smaller size and for its permission checks.
  bool has_only_grown(const wire::Attr& attr);

 private:
  static constexpr std::size_t kFilesMax = 1024;
  struct Summary {
    std::uint64_t size = 0;
    std::array<std::uint32_t, 3> permissions{};
  };
  static Summary summary_of(const wire::Attr& attr) { return {attr.size(), {attr.mode(), attr.uid(), attr.gid()}}; }

  FileSystem& files_;
  Invalidator& invalidator_;
  DirectReads& direct_reads_;
  Lru<Ino, std::uint64_t> size_raised_at_{kFilesMax};  ///< The kernel has got the size of these versions.
  Lru<Ino, Summary> replied_{kFilesMax};
};

}  // namespace chordfs::mount
