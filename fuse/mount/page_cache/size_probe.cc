#include "fuse/mount/page_cache/size_probe.h"

#include <fmt/format.h>

#include "fuse/mount/kernel/private_device.h"
#include "fuse/mount/page_cache/invalidator.h"

namespace chordfs::mount {

void SizeProbe::run() {
  close_inherited_descriptors();
  thread_ = thread_in_proc();
  const auto& [file, caller, handle, alias, size, takes_lock] = target_;
  const auto mounts = takes_lock ? MountPoints::writable : MountPoints::any;
  if (fetch(KernelFile::by_thread(caller, file))) return;
  if (handle && fetch(KernelFile::by_handle(*handle, file, mounts))) return;
  if (alias.empty() || !fetch(KernelFile::by_alias(alias, file, mounts))) size_.reset();
}

bool SizeProbe::fetch(const KernelFile::Ptr& opened) {
  size_ = opened ? opened->cached_size() : std::nullopt;
  if (!size_ || size_ <= target_.size) return size_.has_value();
  descriptor_ = opened->descriptor();
  const bool has_fetched = target_.takes_lock ? opened->fetch_attributes_locked() : opened->fetch_attributes();
  descriptor_ = -1;
  size_ = opened->cached_size();
  return has_fetched;
}

std::optional<std::uint64_t> SizeProbe::peek() const {
  const auto opened =
      KernelFile::by_path(fmt::format("/proc/self/task/{}/fd/{}", thread_.load(), descriptor_.load()), target_.file);
  return opened ? opened->cached_size() : std::nullopt;
}

bool SizeProbe::waits_for_lock() const {
  return thread_ != 0 && waits_uninterruptibly(thread_);
}

}  // namespace chordfs::mount
