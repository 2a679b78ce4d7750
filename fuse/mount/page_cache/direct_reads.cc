#include "fuse/mount/page_cache/direct_reads.h"

#include <fcntl.h>

#include <chrono>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

bool DirectReads::is_recent(const wire::Attr& attr, Duration within) const {
  const auto now = runtime_.wall_now(), window = std::chrono::nanoseconds(within).count();
  // The writer's clock may be ahead.
  return attr.mtime() >= now - window && attr.mtime() <= now + window;
}

void DirectReads::opened(const Opened& file) {
  if (!file.unchanged && is_recent(file.attr)) changing_.put(file.attr.ino(), runtime_.now());
}

bool DirectReads::is_changing(Ino ino) {
  const auto* changed = changing_.find(ino);
  return changed != nullptr && runtime_.now() < *changed + kChangingFor;
}

bool DirectReads::is_follower(const wire::Attr& attr, pid_t thread) {
  return (attr.appended() || attr.size() == 0) && command_of(thread) == "tail";
}

bool DirectReads::is_needed(const wire::Attr& attr, int flags) {
  // After another host's truncation, each local append raises the kernel's size beyond the real one again.
  if (attr.size() == 0 || (attr.appended() && is_recent(attr, kLogInUseFor))) return true;
  // With O_DIRECT alone, the kernel completes a short read through the page cache.
  return (flags & O_DIRECT) != 0 || (is_recent(attr) && is_changing(attr.ino()));
}

}  // namespace chordfs::mount
