#include "fuse/mount/page_cache/kernel_sizes.h"

#include <spdlog/spdlog.h>

#include <memory>
#include <optional>
#include <utility>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/kernel/attributes.h"

namespace chordfs::mount {

namespace {
/// An invalidation may cross the reply with the attributes too.
constexpr int kFetchAttempts = 40;
}  // namespace

struct KernelSizes::Probe {
  FileId file;
  pid_t thread = 0;
  std::string descriptor = {};
  std::optional<FileHandle> handle = {};  ///< It is used if no descriptor leads to the file.
  std::optional<std::uint64_t> size = {};

  void look(Freshness freshness) {
    if (!handle && descriptor.empty()) descriptor = find_descriptor(thread, file);
    size = handle ? kernel_size(*handle, file, freshness) : kernel_size(descriptor, file, freshness);
  }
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
  co_await raise(ino, were_pages_dropped);
  const auto file = files_.open_state(ino);
  if (file && (were_pages_dropped || file->has_changed || is_restarted_) && needs_check(ino, *file, thread))
    co_await lower(ino, thread);
}

bool KernelSizes::needs_check(Ino ino, const FileSystem::OpenState& file, pid_t thread) {
  if (device_.empty()) return false;
  const auto* last = checks_.find(ino);
  return last == nullptr || last->generation != file.generation || last->failed_for.value_or(thread) != thread;
}

void KernelSizes::warn_of_unreachable(Ino ino) {
  if (std::exchange(has_warned_, true)) return;
  spdlog::warn(
      "cannot correct the kernel's size of inode {:x} for a lock holder that /proc does not show, so it may read zeros "
      "after another host's truncation. Give the mount CAP_DAC_READ_SEARCH, or mount with -o direct_io",
      ino);
}

awaitable<Result<void>> KernelSizes::fetch(Ino ino, std::shared_ptr<Probe> probe, Freshness freshness) {
  const auto look = [=] { probe->look(freshness); };
  co_await invalidator_.call(look);
  if (probe->size || probe->handle || !may_open_by_handle_) co_return Result<void>();
  CO_TRY(const auto attr, co_await files_.get_attributes(ino));
  probe->handle = {ino, generation_of(attr)};
  co_await invalidator_.call(look);
  co_return Result<void>();
}

awaitable<void> KernelSizes::lower(Ino ino, pid_t thread) {
  const auto turn = co_await fetches_.acquire();
  // A raise in flight may have the size from before the truncation.
  co_await invalidator_.wait_for_raise(ino);
  auto file = files_.open_state(ino);
  if (!file || !needs_check(ino, *file, thread)) co_return;
  // The other thread shares this, because the call may be cancelled.
  const auto probe = std::make_shared<Probe>(FileId{device_, files_.st_ino_of(ino)}, thread);
  for (int attempt = 0; file && attempt <= kFetchAttempts; ++attempt) {
    const auto generation = file->generation;
    if (!co_await fetch(ino, probe, attempt == 0 ? Freshness::cached : Freshness::revalidated)) co_return;
    file = files_.open_state(ino);
    const auto size = probe->size;
    if (file && !size && probe->descriptor.empty()) {
      warn_of_unreachable(ino);
      // With a handle a request may have failed, which may succeed at the next lock.
      if (!probe->handle) checks_.put(ino, {generation, thread});
    }
    if (!file || !size) co_return;
    if (*size > file->size) continue;
    checks_.put(ino, {generation});
    co_return;
  }
}

}  // namespace chordfs::mount
