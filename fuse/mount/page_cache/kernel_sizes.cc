#include "fuse/mount/page_cache/kernel_sizes.h"

#include <spdlog/spdlog.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <optional>
#include <tuple>
#include <utility>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/caller/system_call.h"
#include "fuse/mount/kernel/attributes.h"
#include "fuse/mount/kernel/threads.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {

namespace {
/// An invalidation may cross the reply with the attributes too.
constexpr int kFetchAttempts = 40;
constexpr Duration kPeekAfterMin = 200us, kPeekAfterMax = 10ms;
/// The holder of the inode's lock may be waiting for the very read or reply that waits for the probe.
constexpr Duration kBlockedReplyMax = 50ms, kReplyWaitMax = 2s, kBlockedLockMax = 1s;
constexpr Duration kLoweringLookEvery = 10ms;
constexpr Duration kTruncationWaitMax = 100ms;
/// A raise may wait for a thread or a drop that in turn waits for the pages of the read.
constexpr Duration kRaiseWaitMax = 500ms;

bool is_own_thread(pid_t thread) {
  return thread > 0 && tgkill(getpid(), thread, 0) == 0;
}
}  // namespace

void KernelSizes::start(std::string device) {
  device_ = std::move(device);
  is_running_ = true;
  may_open_by_handle_ = may_open_by_handle();
}

awaitable<void> KernelSizes::stop() {
  // The tasks are not cancelled, because their threads refer to them.
  is_running_ = false;
  co_await tasks_.join();
}

void KernelSizes::note_write(Ino ino, std::uint64_t end) {
  inodes_.note_size(ino, end);
  invalidator_.note_write(ino);
}

bool KernelSizes::has_changed(Ino ino) const {
  const auto file = files_.open_state(ino);
  return file && (file->has_changed || grown_before_open_.contains(ino));
}

void KernelSizes::closed(Ino ino) {
  invalidator_.unwatch(ino);
  grown_before_open_.erase(ino);
  // The next open counts generations anew.
  if (auto* raised = raised_.find(ino)) raised->generation = 0;
}

// ---- Raising ----

awaitable<void> KernelSizes::raise(Ino ino, bool were_pages_dropped) {
  co_await invalidator_.throttle_raises(ino);
  auto file = files_.open_state(ino);
  if (!file || !(were_pages_dropped || has_changed(ino) || direct_reads_.is_changing(ino))) co_return;
  if (const auto* raised = raised_.find(ino); raised != nullptr && raised->version == file->version) co_return;
  // An outdated last page would show its padding as contents. A size that comes in a reply drops that page instead.
  if (file->has_lapsed_pages && !were_pages_dropped) co_return;
  if (invalidator_.has_background_drop(ino)) co_await invalidator_.drop_pages_if_any(ino);
  file = files_.open_state(ino);
  if (!file || file->size == 0) co_return;
  inodes_.note_size(ino, file->size);
  co_await invalidator_.raise_size(ino, file->size);
  raised_.put(ino, {file->version, file->generation, file->size});
}

bool KernelSizes::may_be_too_small(Ino ino, std::uint64_t end) {
  const auto file = files_.open_state(ino);
  if (!is_running_ || !file || !file->is_writable || !has_changed(ino)) return false;
  // Within a generation, all changes have come through the kernel.
  const auto* raised = raised_.find(ino);
  return raised == nullptr ||
         (raised->version != file->version && (raised->generation != file->generation || raised->size < end));
}

awaitable<std::uint64_t> KernelSizes::raise_for_read(Ino ino) {
  const auto version = files_.open_state(ino).value_or(FileSystem::OpenState()).version;
  const OneShot<Nothing> ended;
  tasks_.spawn("raise the kernel's size of a file", raise_and_tell(ino, ended));
  co_await ended.wait_for(runtime_, kRaiseWaitMax);
  const auto* raised = raised_.find(ino);
  co_return raised != nullptr && raised->version >= version ? raised->size : 0;
}

awaitable<void> KernelSizes::raise_and_tell(Ino ino, OneShot<Nothing> ended) {
  co_await raise(ino, false);
  ended.set({});
}

bool KernelSizes::has_only_grown(const wire::Attr& attr) {
  const auto* before = replied_.find(attr.ino());
  return before == nullptr || (before->size <= attr.size() && has_same_permissions(attr));
}

bool KernelSizes::has_same_permissions(const wire::Attr& attr) {
  const auto* before = replied_.find(attr.ino());
  return before != nullptr && before->permissions == summary_of(attr).permissions;
}

// ---- Lowering ----

bool KernelSizes::may_be_too_large(Ino ino) const {
  const auto file = files_.open_state(ino);
  return file && inodes_.size_max(ino) > file->size;
}

awaitable<void> KernelSizes::correct(Ino ino, pid_t thread, bool were_pages_dropped) {
  const auto file = files_.open_state(ino);
  if (file && file->grants_locks && file->has_changed) std::ignore = co_await files_.get_attributes(ino);
  co_await raise(ino, were_pages_dropped);
  const auto bound = inodes_.size_max(ino);
  const bool is_inherited = inodes_.may_have_inherited_size(ino);
  if (is_inherited) inodes_.note_size(ino, UINT64_MAX);
  // A file that cannot be reached gives errors only if it is known to have shrunk, or was open in an earlier worker.
  if (!co_await wait_until_lowered(ino, thread, {kBlockedLockMax, Duration::max()}) && is_inherited)
    inodes_.set_size_max(ino, bound);
  while (is_truncating(ino)) co_await lowered_.wait();
  if (may_be_too_large(ino))
    invalidator_.watch(ino);
  else
    invalidator_.unwatch(ino);
}

awaitable<bool> KernelSizes::lower_for_read(Ino ino, pid_t thread) {
  return wait_until_lowered(ino, thread, {kBlockedReplyMax, kReplyWaitMax});
}

awaitable<Result<void>> KernelSizes::lower_for_reply(const wire::Attr& attr, pid_t thread, bool names_handle) {
  const auto ino = attr.ino();
  if (is_own_thread(thread)) co_return Result<void>();
  const auto call = names_handle ? system_call_of(thread) : std::nullopt;
  // An unseen caller with a handle may be seeking too. Where nobody writes, a fetch needs no lock in any case.
  const bool may_seek = names_handle && (!call || call->is_lseek());
  if (!files_.is_writable(ino) || (call && may_seek)) {
    if (may_seek) co_await lower_for_seek(ino, thread);
    co_return Result<void>();
  }
  // Other hosts may truncate the file again during a lowering.
  for (int attempt = 0; attempt < kFetchAttempts; ++attempt) {
    if (co_await wait_until_lowered(ino, thread, {kBlockedReplyMax, kReplyWaitMax})) co_return Result<void>();
    if (!may_seek || lowering_.contains(ino) || !reached_.contains(ino)) break;
  }
  if (may_seek && !lowering_.contains(ino)) co_return refuse_lock_holder(ino);
  // A seek would explain a probe that is still waiting for the lock.
  if (may_seek) {
    co_await lower_for_seek(ino, thread);
    co_return Result<void>();
  }
  // The invalidation below would make the kernel ignore the fetches of a seek, too.
  for (const auto until = runtime_.now() + kReplyWaitMax; seeking_.contains(ino) && runtime_.now() < until;)
    co_await lowered_.wait_for(runtime_, until - runtime_.now());
  // A short read can still lower the size, and zeroes no write.
  if (has_same_permissions(attr)) invalidator_.forget_attributes(ino);
  co_return Result<void>();
}

/// lseek(2) returns the kernel's size, also if that has ignored the reply. It holds the inode's lock meanwhile, for
/// which another caller's probe may be waiting.
awaitable<void> KernelSizes::lower_for_seek(Ino ino, pid_t thread) {
  const AtEnd end([this, entry = seeking_.insert(ino)] {
    seeking_.erase(entry);
    lowered_.notify_all();
  });
  for (int attempt = 0; attempt < kFetchAttempts && may_be_too_large(ino); ++attempt) {
    co_await invalidator_.wait_for_raise(ino);
    const auto file = files_.open_state(ino).value_or(FileSystem::OpenState());
    const auto size = co_await fetch_for_lock_holder(ino, thread, file.size);
    if (!size || note_measured(ino, size, file.generation)) co_return;
  }
}

awaitable<void> KernelSizes::refresh(Ino ino, pid_t thread) {
  std::ignore = co_await fetch_for_lock_holder(ino, thread, std::nullopt);
}

awaitable<std::optional<std::uint64_t>> KernelSizes::fetch_for_lock_holder(Ino ino, pid_t thread,
                                                                           std::optional<std::uint64_t> size_max) {
  const auto attr = co_await files_.get_attributes(ino);
  if (!attr || !is_running_) co_return std::nullopt;
  // The lookup of an alias would move a directory's dentry.
  const auto alias = attr->type() == wire::FILE_DIRECTORY ? std::string() : aliases_.add(ino);
  const AtEnd end([&] { aliases_.take(alias); });
  const auto handle = may_open_by_handle_ ? std::optional(FileHandle{ino, generation_of(*attr)}) : std::nullopt;
  const auto probe =
      std::make_shared<SizeProbe>(SizeProbe::Target{{device_, files_.st_ino_of(ino)}, thread, handle, alias, size_max});
  const OneShot<Nothing> ended;
  tasks_.spawn("fetch attributes for the kernel", run(probe, ended));
  // The way to the file may lead through a directory whose holder waits for the caller's lock.
  if (!co_await ended.wait_for(runtime_, kReplyWaitMax)) co_return std::nullopt;
  co_return probe->size();
}

awaitable<void> KernelSizes::lower_for_entry(const wire::Attr& attr, pid_t thread) {
  std::ignore = co_await lower_for_reply(attr, thread, false);
}

awaitable<bool> KernelSizes::wait_until_lowered(Ino ino, pid_t thread, Patience patience) {
  // Another caller's attempt may fail where this thread's descriptor leads to the file.
  bool has_tried = false;
  for (Duration waited{}; may_be_too_large(ino);) {
    if (!has_tried && is_running_ && lowering_.try_emplace(ino).second) {
      has_tried = true;
      tasks_.spawn("lower the kernel's size of a file", lower(ino, thread));
    }
    const auto lowering = lowering_.find(ino);
    if (lowering == lowering_.end() || lowering->second.blocked_for >= patience.blocked || waited >= patience.all)
      co_return false;
    const auto began = runtime_.now();
    const bool is_woken = co_await lowered_.wait_for(runtime_, kLoweringLookEvery);
    waited += runtime_.now() - began;
    // The time for which the kernel's request waits for the ring does not count.
    if (!is_woken && !co_await files_.get_attributes(ino)) co_return false;
  }
  co_return true;
}

Result<void> KernelSizes::check_short_read(Ino ino) {
  return invalidator_.was_notified(ino) ? refuse_lock_holder(ino) : Result<void>();
}

Result<void> KernelSizes::refuse_lock_holder(Ino ino) {
  const auto file = files_.open_state(ino);
  if (is_all_direct_ || !file || !file->has_locks) return {};
  if (!std::exchange(has_warned_, true))
    spdlog::warn(
        "reading the end of inode {:x} under a lock fails: another host may have truncated it, and this process could "
        "not reach it through the mount point to correct the kernel's size. After an outage, lock the file again. "
        "Otherwise let the mount's user enter the mount point, or mount with -o direct_io",
        ino);
  return {Errc::io_error, "the kernel's size of the file may be too large"};
}

awaitable<void> KernelSizes::wait_for_truncation(Ino ino) {
  for (const auto until = runtime_.now() + kTruncationWaitMax; is_truncating(ino) && runtime_.now() < until;)
    co_await lowered_.wait_for(runtime_, until - runtime_.now());
}

awaitable<void> KernelSizes::admit_writer(Ino ino) {
  if (const auto file = files_.open_state(ino); file && inodes_.size_max(ino) < file->size)
    grown_before_open_.put(ino, true);
  while (lowering_.contains(ino) && lowering_.at(ino).is_unlocked) co_await lowered_.wait();
}

awaitable<void> KernelSizes::lower(Ino ino, pid_t thread) {
  const AtEnd end([&] {
    lowering_.erase(ino);
    lowered_.notify_all();
  });
  const auto turn = co_await probes_.acquire();
  std::optional<FileHandle> handle;
  if (may_open_by_handle_)
    if (const auto attr = co_await files_.get_attributes(ino)) handle = FileHandle{ino, generation_of(*attr)};
  for (int attempt = 0; attempt < kFetchAttempts && is_running_ && may_be_too_large(ino); ++attempt) {
    // A raise in flight may have the size from before the truncation.
    co_await invalidator_.wait_for_raise(ino);
    const auto file = files_.open_state(ino).value_or(FileSystem::OpenState());
    // A recall has usually expired the attributes, without which the locked fetch does nothing.
    if (attempt > 0 && file.is_writable) invalidator_.forget_attributes(ino);
    if (std::exchange(lowering_.at(ino).is_unlocked, !file.is_writable)) lowered_.notify_all();
    const auto alias = aliases_.add(ino);
    const auto probe = std::make_shared<SizeProbe>(
        SizeProbe::Target{{device_, files_.st_ino_of(ino)}, thread, handle, alias, file.size, file.is_writable});
    const OneShot<Nothing> ended;
    tasks_.spawn("probe the kernel's size of a file", run(probe, ended));
    co_await follow(ino, *probe, ended);
    aliases_.take(alias);
    if (probe->size())
      reached_.put(ino, true);
    else
      reached_.erase(ino);
    if (!probe->size() || is_truncating(ino) || note_measured(ino, probe->size(), file.generation)) co_return;
  }
}

awaitable<void> KernelSizes::run(std::shared_ptr<SizeProbe> probe, OneShot<Nothing> ended) {
  co_await apart(runtime_, [&] { probe->run(); });
  ended.set({});
}

/// The kernel sets the size first, and then the probe may wait for the pages of the read that waits for it.
awaitable<void> KernelSizes::follow(Ino ino, const SizeProbe& probe, OneShot<Nothing> ended) {
  auto& lowering = lowering_.at(ino);
  for (auto wait = kPeekAfterMin; !co_await ended.wait_for(runtime_, wait); wait = std::min(2 * wait, kPeekAfterMax)) {
    if (lowering.is_truncating) continue;
    // A write that the mount is serving will release the lock.
    const bool is_blocked = probe.waits_for_lock() && !writes_.contains(ino);
    const auto generation = files_.open_state(ino).value_or(FileSystem::OpenState()).generation;
    std::optional<std::uint64_t> size;
    co_await invalidator_.call([&] { size = probe.peek(); });
    lowering.is_truncating = note_measured(ino, size, generation);
    lowering.blocked_for = is_blocked && !lowering.is_truncating ? lowering.blocked_for + wait : 0s;
    if (lowering.is_truncating) lowered_.notify_all();
  }
  lowering.blocked_for = 0s;
}

bool KernelSizes::note_measured(Ino ino, std::optional<std::uint64_t> size, std::uint64_t generation) {
  const auto file = files_.open_state(ino);
  // In a new generation, a reply may have raised the size since the measurement, before another truncation.
  if (!file || !size || *size > file->size || file->generation != generation) return false;
  inodes_.set_size_max(ino, file->size);
  if (*size == file->size) raised_.put(ino, {file->version, generation, *size});
  return true;
}

}  // namespace chordfs::mount
