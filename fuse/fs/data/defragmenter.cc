#include "fuse/fs/data/defragmenter.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/client/whole_ring.h"
#include "proto/cluster/cluster_map.h"
#include "proto/wire/features.h"
#include "proto/wire/posix/inode_flags.h"

namespace chordfs::fs {
namespace {

constexpr Duration kSkipFor = 1min;
constexpr int kConflictsMax = 3;
constexpr Duration kCheckSpaceEvery = 5s;
/// These are twice the thresholds at which a node is nearly full.
constexpr std::uint64_t kSpareDivisor = 5, kPlentyBytes = std::uint64_t{32} << 30;

/// Extents that continue each other in one block are one fragment, and loose ones come with the map.
std::size_t count_fragments(const auto& extents) {
  std::size_t fragments = 0;
  const wire::Extent* last = nullptr;
  for (const auto& extent : extents) {
    if (extent.block().empty()) continue;
    if (last == nullptr || last->block() != extent.block() ||
        last->block_offset() + last->length() != extent.block_offset())
      ++fragments;
    last = &extent;
  }
  return fragments;
}

/// Counts from the end, which has just been read. The map before the start of a stream need not be cached.
std::size_t count_cached_fragments(const InodeState& inode, RangeSet::Range range) {
  std::size_t fragments = 0;
  for (auto to = range.to; to > range.from;) {
    const auto piece = inode.contents.piece(to - 1, inode.attr.size());
    if (!piece || piece->record) break;
    fragments += count_fragments(piece->overlapping(range.from, to));
    to = piece->from;
  }
  return fragments;
}

}  // namespace

void Defragmenter::note_read(const InodeState& inode, RangeSet::Range read) {
  if (!is_enabled_ || inode.read_only || core_.tasks.stopping()) return;
  // A range counts once it has been read to its end, so the rewrite finds its bytes in the cache.
  const auto step = kDefragmentRangeBytes;
  for (auto from = read.from / step * step; from + step <= read.to; from += step) {
    if (count_cached_fragments(inode, {from, from + step}) <= kFragmentsPerRangeMax) continue;
    if (const auto* until = skipped_until_.find(inode.ino); until != nullptr && core_.runtime().now() < *until) return;
    if (files_.size() >= kFilesMax && !files_.contains(inode.ino)) return;
    auto& file = files_.try_emplace(inode.ino, RangeSet(), inode.attr.ctime()).first->second;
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
    const auto done = co_await defragment(ino, file);
    if (!done) spdlog::debug("inode {:x} was not defragmented: {}", ino, done.error().text());
    const bool goes_on = done && *done;
    if (!goes_on) skipped_until_.put(ino, core_.runtime().now() + kSkipFor);
    if (!goes_on || file.ranges.empty()) co_await finish(ino);
  }
}

/// An earlier compaction would copy blocks that are about to die.
awaitable<void> Defragmenter::finish(Ino ino) {
  const auto rewritten = files_.extract(ino).mapped().rewritten;
  if (rewritten == 0) co_return;
  if (const auto attr = co_await core_.metadata.get_attr(ino)) compactor_.note_dead(*attr, rewritten);
}

awaitable<Result<bool>> Defragmenter::defragment(Ino ino, File& file) {
  const auto from = file.ranges.all().front().from;
  const RangeSet::Range range{from, from + kDefragmentRangeBytes};
  MapPages pages(ino, {range.from, range.to});
  CO_TRY(const auto map, co_await compactor_.read_page(pages));
  const auto& attr = map.inode().attr();
  if (std::exchange(file.ctime, attr.ctime()) != attr.ctime() && attr.writer() != core_.client.last_session())
    co_return false;
  if (!map.end() || count_fragments(map.extents()) > kFragmentsPerRangeMax) {
    CO_TRY(const bool is_allowed, co_await may_rewrite(attr));
    if (!is_allowed) co_return false;
    // In the journal, a lost rewrite would be reported as a loss.
    if (core_.delegations.covers_contents(ino)) core_.delegations.release_file(ino);
    CO_TRY(const bool is_rewritten, co_await compactor_.rewrite_range(ino, range));
    if (!is_rewritten) co_return ++file.conflicts < kConflictsMax;
    REACHED("fragmented range is rewritten");
    file.rewritten += range.length();
  }
  file.conflicts = 0;
  file.ranges.remove(range);
  co_return true;
}

awaitable<Result<bool>> Defragmenter::may_rewrite(wire::Attr attr) {
  const auto ino = attr.ino();
  // Only the first name of a file leads to its snapshots.
  if (attr.nlink() != 1 || (attr.flags() & kFlagImmutable) != 0 ||
      (attr.writer() != 0 && attr.writer() != core_.client.last_session()))
    co_return false;
  // At an earlier level, a rewrite would conflict with the dirty data of a mount that is cut off.
  CO_TRY(const auto level, co_await core_.client.level_of(core_.client.arc_of_ino(ino)));
  if (!supports(level, feature::kChangeCounters)) co_return false;
  CO_TRY_VOID(co_await core_.ancestors.check_writable(ino));
  CO_TRY(const bool has_snapshots, co_await core_.ancestors.has_snapshots(ino));
  if (has_snapshots) co_return false;
  co_return co_await has_spare_space(class_of(attr));
}

/// The ring's free space would count the trash as free, and hide one full node.
awaitable<Result<bool>> Defragmenter::has_spare_space(ClassNumber number) {
  if (core_.runtime().now() < space_checked_.first + kCheckSpaceEvery && space_checked_.second == number)
    co_return true;
  CO_TRY(const auto statuses, co_await core_.client.walk());
  for (const auto map = ClusterMap::of(statuses).for_class(number); const auto& node : map.nodes)
    if (node.answers && node.free < std::min(node.total / kSpareDivisor, kPlentyBytes)) co_return false;
  space_checked_ = {core_.runtime().now(), number};
  co_return true;
}

}  // namespace chordfs::fs
