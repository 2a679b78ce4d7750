#include "fuse/fs/cache/kernel_cache.h"

#include "proto/state/defects.h"

namespace chordfs::fs {

bool KernelCache::is_uncached(const Entries& entries, Ino ino) const {
  auto told = entries.find(ino);
  return told != entries.end() && client_.runtime().now() < told->second.uncached_until;
}

Duration KernelCache::grant(const wire::Attr& attr, Ino dir, const std::string& name) {
  const auto ino = attr.ino();
  const bool is_file = attr.type() != wire::FILE_DIRECTORY;
  if (is_uncached(entries_, ino) || is_uncached(entries_, dir) || (is_file && (dir == 0 || is_uncached(files_, dir))))
    return {};
  if (!answers_.will_know(attr, kEntryLifetimeMax) ||
      (dir != 0 && !answers_.will_know({dir, name}, ino, kEntryLifetimeMax)))
    return {};
  const auto until = client_.runtime().now() + kEntryLifetimeMax;
  entries_[ino] = {.until = until, .file_of = is_file ? dir : 0};
  if (dir != 0) entries_[dir].until = until;
  return kEntryTimeout;
}

Time KernelCache::until(Ino ino) const {
  const auto told = entries_.find(ino);
  return told == entries_.end() || planted(Defect::kernel_not_waited_for) ? Time() : told->second.until;
}

bool KernelCache::holds(Ino ino) const {
  return client_.runtime().now() < until(ino) && !is_uncached(entries_, ino);
}

bool KernelCache::recalled(Ino ino) {
  auto told = entries_.find(ino);
  if (told == entries_.end()) return true;
  const auto now = client_.runtime().now();
  told->second.uncached_until = now + kUncachedFor;
  if (now >= until(ino)) return true;
  // The other mount is likely to change the next file, too.
  if (told->second.file_of != 0) files_[told->second.file_of].uncached_until = now + kUncachedFor;
  return false;
}

awaitable<void> KernelCache::wait_for(Ino ino) {
  const auto left = until(ino) - client_.runtime().now();
  if (left > Duration()) co_await client_.runtime().sleep(left);
}

bool KernelCache::follow_move(Ino ino, const EntryPlace& to) {
  const auto end = until(ino);
  const auto left = end - client_.runtime().now();
  if (left <= Duration()) return true;
  if (!answers_.will_know(to, ino, left)) return false;
  auto& directory = entries_[to.dir];
  directory.until = std::max(directory.until, end);
  return true;
}

awaitable<void> KernelCache::wait_after_move(Ino ino, Ino from) {
  files_[from].uncached_until = client_.runtime().now() + kUncachedFor;
  co_await wait_for(ino);
}

void KernelCache::tidy() {
  const auto is_over = [now = client_.runtime().now()](const auto& one) {
    return now >= one.second.until && now >= one.second.uncached_until;
  };
  erase_if(entries_, is_over);
  erase_if(files_, is_over);
}

}  // namespace chordfs::fs
