#include "fuse/mount/page_cache/kernel_sizes.h"

#include <spdlog/spdlog.h>

#include <memory>
#include <optional>
#include <tuple>
#include <utility>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/kernel/attributes.h"
#include "proto/base/at_end.h"

namespace chordfs::mount {

namespace {
/// An invalidation may cross the reply with the attributes too.
constexpr int kFetchAttempts = 40;
}  // namespace

struct KernelSizes::Probe {
  FileId file;
  pid_t thread = 0;
  std::string descriptor = {};
  bool has_no_descriptor = false;
  std::optional<std::uint64_t> size = {};
};

void KernelSizes::start(std::string device) {
  device_ = std::move(device);
  may_open_by_handle_ = may_open_by_handle();
}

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
  co_await invalidator_.raise_size(ino, file->size);
  size_raised_at_.put(ino, file->version);
}

bool KernelSizes::has_only_grown(const wire::Attr& attr) {
  const auto* before = replied_.find(attr.ino());
  return before == nullptr || (before->size <= attr.size() && before->permissions == summary_of(attr).permissions);
}

awaitable<void> KernelSizes::correct(Ino ino, pid_t thread, bool were_pages_dropped) {
  auto file = files_.open_state(ino);
  if (file && file->grants_locks && file->has_changed) std::ignore = co_await files_.get_attributes(ino);
  co_await raise(ino, were_pages_dropped);
  file = files_.open_state(ino);
  if (!file || !(were_pages_dropped || file->has_changed || is_restarted_) || !needs_check(ino, *file)) co_return;
  if (co_await lower(ino, thread) || !files_.open_state(ino))
    invalidator_.unwatch(ino);
  else
    invalidator_.watch(ino);
}

Result<void> KernelSizes::check_short_read(Ino ino) {
  const auto file = invalidator_.was_notified(ino) ? files_.open_state(ino) : std::nullopt;
  if (!file || !file->has_locks) return {};
  if (const auto* checked = checks_.find(ino); file->shrunk_in <= (checked != nullptr ? *checked : 0)) return {};
  if (!std::exchange(has_warned_, true))
    spdlog::warn(
        "reading the end of inode {:x} under a lock fails: another host may have truncated it, and this process could "
        "not reach it through the mount point to correct the kernel's size. After an outage, lock the file again. "
        "Otherwise let the mount's user enter the mount point, or mount with -o direct_io",
        ino);
  return {Errc::io_error, "the kernel's size of the file may be too large"};
}

void KernelSizes::closed(Ino ino) {
  checks_.erase(ino);
  invalidator_.unwatch(ino);
}

bool KernelSizes::needs_check(Ino ino, const FileSystem::OpenState& file) {
  const auto* checked = checks_.find(ino);
  return !device_.empty() && (checked == nullptr || *checked != file.generation);
}

awaitable<Result<void>> KernelSizes::fetch(Ino ino, std::shared_ptr<Probe> probe, Freshness freshness) {
  if (!probe->has_no_descriptor) {
    const auto turn = co_await fetches_by_descriptor_.acquire();
    co_await invalidator_.call([=] {
      if (probe->descriptor.empty()) probe->descriptor = find_descriptor(probe->thread, probe->file);
      probe->size = kernel_size(probe->descriptor, probe->file, freshness);
    });
    if (probe->size) co_return Result<void>();
    probe->has_no_descriptor = true;
  }
  const auto turn = co_await fetches_by_mount_point_.acquire();
  if (may_open_by_handle_) {
    CO_TRY(const auto attr, co_await files_.get_attributes(ino));
    const FileHandle handle{ino, generation_of(attr)};
    co_await invalidator_.call([=] { probe->size = kernel_size(handle, probe->file, freshness); });
    if (probe->size) co_return Result<void>();
  }
  const auto alias = aliases_.add(ino);
  const AtEnd end([&] { aliases_.take(alias); });
  co_await invalidator_.call([=] { probe->size = kernel_size_by_alias(alias, probe->file, freshness); });
  co_return Result<void>();
}

awaitable<bool> KernelSizes::lower(Ino ino, pid_t thread) {
  // A raise in flight may have the size from before the truncation.
  co_await invalidator_.wait_for_raise(ino);
  auto file = files_.open_state(ino);
  if (!file || !needs_check(ino, *file)) co_return true;
  // The other thread shares this, because the call may be cancelled.
  const auto probe = std::make_shared<Probe>(FileId{device_, files_.st_ino_of(ino)}, thread);
  for (int attempt = 0; attempt <= kFetchAttempts; ++attempt) {
    const auto generation = file->generation;
    if (!co_await fetch(ino, probe, attempt == 0 ? Freshness::cached : Freshness::revalidated)) break;
    file = files_.open_state(ino);
    const auto size = probe->size;
    if (!file || !size) break;
    if (*size > file->size) continue;
    checks_.put(ino, generation);
    co_return true;
  }
  co_return false;
}

}  // namespace chordfs::mount
