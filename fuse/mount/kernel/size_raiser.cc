#include "fuse/mount/kernel/size_raiser.h"

namespace chordfs::mount {

awaitable<void> SizeRaiser::raise(Ino ino, bool were_pages_dropped) {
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

bool SizeRaiser::has_only_grown(const wire::Attr& attr) {
  const auto* before = replied_.find(attr.ino());
  return before == nullptr || (before->size <= attr.size() && before->permissions == summary_of(attr).permissions);
}

}  // namespace chordfs::mount
