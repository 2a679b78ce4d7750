#include "fuse/fs/data/defragmenter.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/features.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {
namespace {

constexpr Duration kSkipFor = 1min;

/// Counts as far as the map is cached. Extents that continue each other in one block are one fragment, and loose ones
/// come with the map.
std::size_t count_fragments(const InodeState& inode, RangeSet::Range range) {
  std::size_t fragments = 0;
  for (auto from = range.from; from < range.to;) {
    const auto piece = inode.contents.piece(from, inode.attr.size());
    if (!piece || piece->record) break;
    const wire::Extent* last = nullptr;
    for (const auto& extent : piece->overlapping(from, range.to)) {
      if (extent.block().empty()) continue;
      if (last == nullptr || last->block() != extent.block() ||
          last->block_offset() + last->length() != extent.block_offset())
        ++fragments;
      last = &extent;
    }
    from = piece->to;
  }
  return fragments;
}

}  // namespace

void Defragmenter::note_read(const InodeState& inode, RangeSet::Range read) {
  if (!is_enabled_ || inode.read_only || core_.tasks.stopping()) return;
  // A range counts once it has been read to its end, so the rewrite finds its bytes in the cache.
  const auto step = kDefragmentRangeBytes;
  for (auto from = read.from / step * step; from + step <= read.to; from += step) {
    if (count_fragments(inode, {from, from + step}) <= kFragmentsPerRangeMax) continue;
    if (const auto* until = skipped_until_.find(inode.ino); until != nullptr && core_.runtime().now() < *until) return;
    if (files_.size() >= kFilesMax && !files_.contains(inode.ino)) return;
    auto& file = files_[inode.ino];
    if (file.inode.expired()) file = {std::move(file.ranges), core_.inodes.find(inode.ino), inode.generation};
    if (file.ranges.size() < kRunsMax) file.ranges.add({from, from + step});
  }
  if (!files_.empty() && !std::exchange(is_running_, true)) core_.tasks.spawn("defragment files", run());
}

awaitable<void> Defragmenter::run() {
  const AtEnd end([this] { is_running_ = false; });
  for (Ino ino = 0; !files_.empty();) {
    const auto next = files_.upper_bound(ino);
    ino = (next != files_.end() ? next : files_.begin())->first;
    auto& file = files_.at(ino);
    const auto from = file.ranges.all().front().from;
    const RangeSet::Range range{from, from + kDefragmentRangeBytes};
    const auto done = co_await defragment(ino, range);
    if (!done) spdlog::debug("inode {:x} was not defragmented: {}", ino, done.error().text());
    const bool goes_on = done && *done;
    if (!goes_on) skipped_until_.put(ino, core_.runtime().now() + kSkipFor);
    file.ranges.remove(range);
    if (!goes_on || file.ranges.empty()) files_.erase(ino);
  }
}

awaitable<Result<bool>> Defragmenter::defragment(Ino ino, RangeSet::Range range) {
  CO_TRY(const auto attr, co_await core_.metadata.get_attr(ino));
  const auto& file = files_.at(ino);
  if (const auto inode = file.inode.lock(); inode && inode->generation != file.generation) co_return false;
  if (attr.nlink() == 0 || (attr.flags() & kFlagImmutable) != 0 ||
      (attr.writer() != 0 && attr.writer() != core_.client.last_session()))
    co_return false;
  // At an earlier level, a rewrite would conflict with the dirty data of a mount that is cut off.
  CO_TRY(const auto level, co_await core_.client.level_of(core_.client.arc_of_ino(ino)));
  if (!supports(level, feature::kChangeCounters)) co_return false;
  CO_TRY_VOID(co_await core_.ancestors.check_writable(ino));
  CO_TRY(const bool has_snapshots, co_await core_.ancestors.has_snapshots(ino));
  if (has_snapshots) co_return false;
  CO_TRY(const bool is_rewritten, co_await compactor_.rewrite_range(ino, range));
  REACHED_IF(is_rewritten, "fragmented range is rewritten");
  if (is_rewritten) compactor_.note_dead(attr, range.length());
  co_return is_rewritten;
}

}  // namespace chordfs::fs
