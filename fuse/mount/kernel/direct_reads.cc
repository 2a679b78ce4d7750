#include "fuse/mount/kernel/direct_reads.h"

#include <fcntl.h>

#include <chrono>

namespace chordfs::mount {

bool DirectReads::is_needed(const Opened& opened, int flags) {
  // With O_DIRECT alone, the kernel completes a short read through the page cache.
  if ((flags & O_DIRECT) != 0) return true;
  const auto now = runtime_.wall_now(), window = std::chrono::nanoseconds(kChangingFor).count();
  // The writer's clock may be ahead.
  if (opened.attr.mtime() < now - window || opened.attr.mtime() > now + window) return false;
  if (!opened.unchanged) changing_.put(opened.attr.ino(), runtime_.now());
  const auto* changed = changing_.find(opened.attr.ino());
  return changed != nullptr && runtime_.now() < *changed + kChangingFor;
}

}  // namespace chordfs::mount
