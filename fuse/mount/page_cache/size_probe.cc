#include "fuse/mount/page_cache/size_probe.h"

#include <fmt/format.h>

#include "fuse/mount/page_cache/invalidator.h"
#include "fuse/mount/restart/private_device.h"

namespace chordfs::mount {

void SizeProbe::run() {
  close_inherited_descriptors();
  const auto& [file, caller, handle, alias, size, is_writable] = target_;
  const auto mounts = is_writable ? MountPoints::writable : MountPoints::any;
  if (fetch(KernelFile::by_thread(caller, file))) return;
  if (handle && fetch(KernelFile::by_handle(*handle, file, mounts))) return;
  if (!fetch(KernelFile::by_alias(alias, file, mounts))) size_.reset();
}

bool SizeProbe::fetch(const KernelFile::Ptr& opened) {
  size_ = opened ? opened->cached_size() : std::nullopt;
  if (!size_ || *size_ <= target_.size) return size_.has_value();
  const auto publish = [this](std::string path, pid_t thread) {
    const std::lock_guard lock(mutex_);
    path_ = std::move(path);
    thread_ = thread;
  };
  const auto thread = thread_in_proc();
  publish(fmt::format("/proc/self/task/{}/fd/{}", thread, opened->descriptor()), thread);
  const bool has_fetched = target_.is_writable ? opened->fetch_attributes_locked() : opened->fetch_attributes();
  publish({}, 0);
  size_ = opened->cached_size();
  return has_fetched;
}

std::optional<std::uint64_t> SizeProbe::peek() const {
  std::unique_lock lock(mutex_);
  const auto path = path_;
  lock.unlock();
  const auto opened = KernelFile::by_path(path, target_.file);
  return opened ? opened->cached_size() : std::nullopt;
}

bool SizeProbe::waits_for_lock() const {
  const std::lock_guard lock(mutex_);
  return thread_ != 0 && waits_uninterruptibly(thread_);
}

}  // namespace chordfs::mount
