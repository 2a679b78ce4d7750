#include "daemon/store/files/recent_files.h"

#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <utility>

namespace chordfs {

namespace {
bool has_name(const Descriptor& file) {
  struct stat status{};
  return ::fstat(file.number(), &status) == 0 && status.st_nlink > 0;
}
}  // namespace

std::size_t RecentFiles::open_max() {
  rlimit files{};
  ::getrlimit(RLIMIT_NOFILE, &files);
  return std::clamp<std::size_t>(files.rlim_cur / 64, 128, 4096);
}

bool RecentFiles::note_whole_read(std::string_view name) {
  const auto hash = std::hash<std::string_view>()(name);
  const std::lock_guard lock(mutex_);
  if (read_whole_.find(hash) != nullptr) return true;
  read_whole_.put(hash, true);
  return false;
}

void RecentFiles::keep(const std::string& name, Descriptor file) {
  const std::lock_guard lock(mutex_);
  // Another thread may have erased the file, and called forget(), since it was opened.
  if (!open_.contains(name) && has_name(file)) open_.put(name, std::make_shared<const Descriptor>(std::move(file)));
}

void RecentFiles::forget(const std::string& name) {
  // The last close of an erased file waits for the disk: that happens outside the lock.
  std::shared_ptr<const Descriptor> file;
  const std::lock_guard lock(mutex_);
  if (auto* found = open_.find(name)) file = std::move(*found);
  open_.erase(name);
}

void RecentFiles::forget_all() {
  decltype(open_) closing(open_max());
  const std::lock_guard lock(mutex_);
  std::swap(open_, closing);
}

std::shared_ptr<const Descriptor> RecentFiles::find(const std::string& name) {
  std::shared_ptr<const Descriptor> file;
  {
    const std::lock_guard lock(mutex_);
    if (const auto* found = open_.find(name)) file = *found;
  }
  return file && has_name(*file) ? file : nullptr;
}

std::optional<Bytes> RecentFiles::read_at_once(const std::string& name, std::uint64_t offset, std::size_t size) {
  const auto file = find(name);
  if (!file) return std::nullopt;
  Buffer buffer(size);
  const iovec into{.iov_base = buffer.data(), .iov_len = size};
  // Fewer bytes need not mean the end of the file: some are not cached, and Linux 5.10 may give none (readv(2), BUGS).
  if (::preadv2(file->number(), &into, 1, static_cast<off_t>(offset), RWF_NOWAIT) != static_cast<ssize_t>(size))
    return std::nullopt;
  return std::move(buffer).freeze();
}

}  // namespace chordfs
