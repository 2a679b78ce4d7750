#include "fuse/mount/page_cache/kernel_sizes.h"

#include <spdlog/spdlog.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <memory>
#include <mutex>
#include <optional>
#include <tuple>
#include <utility>

#include "fuse/mount/caller/kernel_file.h"
#include "fuse/mount/caller/rights.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/attributes.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {

namespace {
/// An invalidation may cross the reply with the attributes too.
constexpr int kFetchAttempts = 40;
constexpr Duration kPeekAfterMin = 200us, kPeekAfterMax = 20ms;
/// Waits are bounded, because the holder of the inode's lock may be waiting for the read's page or for the reply.
constexpr int kReadLooksMax = 50, kReplyLooksMax = 10;
constexpr Duration kLoweringLookEvery = 10ms;
constexpr Duration kTruncationWaitMax = 100ms;

bool is_own_thread(pid_t thread) {
  return thread > 0 && tgkill(getpid(), thread, 0) == 0;
}
}  // namespace

/// One attempt to lower a size. The Invalidator's threads share it with the event loop.
class KernelSizes::Probe {
 public:
  Probe(FileId file, const FileSystem::OpenState& state)
      : file_(std::move(file)), size_max_(state.size), is_writable_(state.is_writable) {}

  const FileId& file() const { return file_; }
  /// Has a value after a fetch() that has reached the file.
  std::optional<std::uint64_t> size() const { return size_; }

  void fetch(const KernelFile::Ptr& opened) {
    size_ = opened ? opened->cached_size() : std::nullopt;
    if (!size_ || *size_ <= size_max_) return;
    {
      const std::lock_guard lock(mutex_);
      path_ = opened->path();
    }
    if (!is_writable_ || !opened->fetch_attributes_locked()) opened->fetch_attributes();
    size_ = opened->cached_size();
  }
  /// Returns the kernel's size while another thread is in fetch().
  std::optional<std::uint64_t> peek() const {
    const std::lock_guard lock(mutex_);
    const auto opened = KernelFile::by_path(path_, file_);
    return opened ? opened->cached_size() : std::nullopt;
  }

 private:
  const FileId file_;
  const std::uint64_t size_max_;
  const bool is_writable_;
  mutable std::mutex mutex_;
  std::string path_;  ///< Guarded by `mutex_`.
  std::optional<std::uint64_t> size_;
};

void KernelSizes::start(std::string device) {
  device_ = std::move(device);
  may_open_by_handle_ = may_open_by_handle();
}

awaitable<void> KernelSizes::stop() {
  device_.clear();
  co_await tasks_.join();
}

void KernelSizes::note_write(Ino ino, std::uint64_t end) {
  inodes_.note_size(ino, end);
  invalidator_.note_write(ino);
}

// ---- Raising ----

awaitable<void> KernelSizes::raise(Ino ino, bool were_pages_dropped) {
  co_await invalidator_.throttle_raises(ino);
  auto file = files_.open_state(ino);
  if (!file || !(were_pages_dropped || file->has_changed || direct_reads_.is_changing(ino))) co_return;
  if (const auto* raised = size_raised_at_.find(ino); raised != nullptr && *raised == file->version) co_return;
  // An outdated last page would show its padding as contents. A size that comes in a reply drops that page instead.
  if (file->has_lapsed_pages && !were_pages_dropped) co_return;
  if (invalidator_.has_background_drop(ino)) co_await invalidator_.drop_pages_if_any(ino);
  file = files_.open_state(ino);
  if (!file || file->size == 0) co_return;
  inodes_.note_size(ino, file->size);
  co_await invalidator_.raise_size(ino, file->size);
  size_raised_at_.put(ino, file->version);
}

bool KernelSizes::has_only_grown(const wire::Attr& attr) {
  const auto* before = replied_.find(attr.ino());
  return before == nullptr || (before->size <= attr.size() && before->permissions == summary_of(attr).permissions);
}

// ---- Lowering ----

bool KernelSizes::may_be_too_large(Ino ino) const {
  const auto file = files_.open_state(ino);
  return file && !device_.empty() && inodes_.size_max(ino) > file->size;
}

awaitable<void> KernelSizes::correct(Ino ino, pid_t thread, bool were_pages_dropped) {
  const auto file = files_.open_state(ino);
  if (file && file->grants_locks && file->has_changed) std::ignore = co_await files_.get_attributes(ino);
  co_await raise(ino, were_pages_dropped);
  if (inodes_.may_have_inherited_size(ino)) inodes_.note_size(ino, UINT64_MAX);
  // Another caller's attempt may fail where this thread's descriptor leads to the file.
  for (bool has_tried = false; !has_tried && may_be_too_large(ino);) {
    has_tried = begin_lowering(ino, thread);
    while (lowering_.contains(ino)) co_await lowered_.wait();
  }
  if (may_be_too_large(ino))
    invalidator_.watch(ino);
  else
    invalidator_.unwatch(ino);
}

awaitable<bool> KernelSizes::lower_for_read(Ino ino, pid_t thread) {
  return wait_until_lowered(ino, thread, kReadLooksMax);
}

awaitable<void> KernelSizes::lower_for_reply(Ino ino, pid_t thread, bool names_handle) {
  if (!files_.is_writable(ino) || is_own_thread(thread)) co_return;
  // lseek(2) holds the inode's lock itself.
  if (const auto call = system_call_of(thread); names_handle && (!call || call->number == SYS_lseek)) co_return;
  co_await wait_until_lowered(ino, thread, kReplyLooksMax);
}

awaitable<bool> KernelSizes::wait_until_lowered(Ino ino, pid_t thread, int looks_max) {
  bool has_tried = false;
  for (int look = 0; may_be_too_large(ino);) {
    has_tried = has_tried || begin_lowering(ino, thread);
    if (!lowering_.contains(ino) || look == looks_max) co_return false;
    if (co_await lowered_.wait_for(runtime_, kLoweringLookEvery)) continue;
    // The time for which the kernel's request waits for the ring does not count.
    if (!co_await files_.get_attributes(ino)) co_return false;
    ++look;
  }
  co_return true;
}

Result<void> KernelSizes::check_short_read(Ino ino) {
  const auto file = invalidator_.was_notified(ino) ? files_.open_state(ino) : std::nullopt;
  if (!file || !file->has_locks) return {};
  if (!std::exchange(has_warned_, true))
    spdlog::warn(
        "reading the end of inode {:x} under a lock fails: another host may have truncated it, and this process could "
        "not reach it through the mount point to correct the kernel's size. After an outage, lock the file again. "
        "Otherwise let the mount's user enter the mount point, or mount with -o direct_io",
        ino);
  return {Errc::io_error, "the kernel's size of the file may be too large"};
}

awaitable<void> KernelSizes::wait_for_truncation(Ino ino) {
  const auto is_truncating = [&] { return lowering_.contains(ino) && lowering_.at(ino) == Phase::truncating; };
  for (const auto until = runtime_.now() + kTruncationWaitMax; is_truncating() && runtime_.now() < until;)
    co_await lowered_.wait_for(runtime_, until - runtime_.now());
}

bool KernelSizes::begin_lowering(Ino ino, pid_t thread) {
  if (!lowering_.try_emplace(ino, Phase::fetching).second) return false;
  tasks_.spawn("lower the kernel's size of a file", lower(ino, thread));
  return true;
}

awaitable<void> KernelSizes::lower(Ino ino, pid_t thread) {
  const AtEnd end([&] {
    lowering_.erase(ino);
    lowered_.notify_all();
  });
  for (int attempt = 0; attempt < kFetchAttempts && may_be_too_large(ino); ++attempt) {
    // A raise in flight may have the size from before the truncation.
    co_await invalidator_.wait_for_raise(ino);
    const auto file = files_.open_state(ino).value_or(FileSystem::OpenState());
    const auto probe = std::make_shared<Probe>(FileId{device_, files_.st_ino_of(ino)}, file);
    // A recall has usually expired the attributes, without which the locked fetch does nothing.
    if (attempt > 0 && file.is_writable) invalidator_.forget_attributes(ino);
    const OneShot<Nothing> fetched;
    tasks_.spawn("have the kernel fetch a file's size", fetch(ino, thread, probe, fetched));
    // The kernel sets the size first, and then the fetch may wait for the pages of the read that waits here.
    for (auto wait = kPeekAfterMin; !co_await fetched.wait_for(runtime_, wait);
         wait = std::min(2 * wait, kPeekAfterMax))
      if (lowering_.at(ino) == Phase::fetching && co_await peek(ino, probe)) {
        lowering_.at(ino) = Phase::truncating;
        lowered_.notify_all();
      }
    if (!probe->size() || lowering_.at(ino) == Phase::truncating) co_return;
    if (note_measured(ino, probe->size(), file.generation)) co_return;
  }
}

awaitable<void> KernelSizes::fetch(Ino ino, pid_t thread, std::shared_ptr<Probe> probe, OneShot<Nothing> fetched) {
  const AtEnd end([&] { fetched.set({}); });
  {
    const auto turn = co_await fetches_by_descriptor_.acquire();
    co_await invalidator_.call([=] { probe->fetch(KernelFile::by_thread(thread, probe->file())); });
  }
  if (probe->size()) co_return;
  const auto turn = co_await fetches_by_mount_point_.acquire();
  if (may_open_by_handle_) {
    const auto attr = co_await files_.get_attributes(ino);
    if (!attr) co_return;
    const FileHandle handle{ino, generation_of(*attr)};
    co_await invalidator_.call([=] { probe->fetch(KernelFile::by_handle(handle, probe->file())); });
    if (probe->size()) co_return;
  }
  const auto alias = aliases_.add(ino);
  const AtEnd taken([&] { aliases_.take(alias); });
  co_await invalidator_.call([=] { probe->fetch(KernelFile::by_alias(alias, probe->file())); });
}

awaitable<bool> KernelSizes::peek(Ino ino, std::shared_ptr<Probe> probe) {
  const auto generation = files_.open_state(ino).value_or(FileSystem::OpenState()).generation;
  const auto size = std::make_shared<std::optional<std::uint64_t>>();
  co_await invalidator_.call([=] { *size = probe->peek(); });
  co_return note_measured(ino, *size, generation);
}

bool KernelSizes::note_measured(Ino ino, std::optional<std::uint64_t> size, std::uint64_t generation) {
  const auto file = files_.open_state(ino);
  // In a new generation, a reply may have raised the size since the measurement, before another truncation.
  if (!file || !size || *size > file->size || file->generation != generation) return false;
  inodes_.set_size_max(ino, file->size);
  return true;
}

}  // namespace chordfs::mount
