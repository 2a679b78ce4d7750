#include "fuse/fs/cache/known_contents.h"

#include <algorithm>
#include <utility>

#include "proto/base/bytes.h"
#include "proto/base/reached.h"
#include "proto/tree/data/extents.h"
#include "proto/wire/limits.h"

namespace chordfs::fs {

std::span<const wire::Extent> MapPiece::overlapping(std::uint64_t begin, std::uint64_t end) const {
  const auto first =
      std::ranges::partition_point(extents, [&](const auto& one) { return one.offset() + one.length() <= begin; });
  return {first, std::partition_point(first, extents.end(), [&](const auto& one) { return one.offset() < end; })};
}

void add_to(MapPiece& piece, wire::QueryAnswer answer) {
  piece.size = answer.inode().attr().size();
  if (answer.has_inline())
    piece.record = std::make_shared<const std::string>(std::move(*answer.mutable_inode()->mutable_inline_data()));
  for (auto& extent : *answer.mutable_extents()) {
    if (!extent.block().empty()) piece.used[extent.block()] += extent.length();
    piece.loose += extent.data().size();
    piece.extents.push_back(std::move(extent));
  }
}

void patch(MapPiece& piece, const wire::Extent& extent) {
  const auto end_of = [](const wire::Extent& one) { return one.offset() + one.length(); };
  const auto from = std::max(extent.offset(), piece.from), to = std::min(end_of(extent), piece.to);
  if (from >= to) return;
  auto& extents = piece.extents;
  const auto first = std::ranges::partition_point(extents, [&](const auto& one) { return end_of(one) <= from; });
  const auto last = std::partition_point(first, extents.end(), [&](const auto& one) { return one.offset() < to; });
  std::vector<wire::Extent> instead;
  if (first != last && first->offset() < from) instead.push_back(tree::clipped(*first, 0, from));
  instead.push_back(tree::clipped(extent, from, to));
  if (first != last && end_of(*std::prev(last)) > to) instead.push_back(tree::clipped(*std::prev(last), to, piece.to));
  for (const auto& added : instead) {
    if (!added.block().empty()) piece.used[added.block()] += added.length();
    piece.loose += added.data().size();
  }
  for (const auto& removed : std::span(first, last)) {
    if (const auto used = piece.used.find(removed.block()); used != piece.used.end()) {
      used->second -= removed.length();
      if (used->second == 0) piece.used.erase(used);
    }
    piece.loose -= removed.data().size();
  }
  const auto reused = std::min(last - first, std::ssize(instead));
  const auto rest = std::move(instead.begin(), instead.begin() + reused, first);
  extents.insert(extents.erase(rest, last), std::move_iterator(instead.begin() + reused),
                 std::move_iterator(instead.end()));
}

std::shared_ptr<const MapPiece> KnownContents::piece(std::uint64_t offset, std::uint64_t size) const {
  if (layout_ == Layout::in_record && record_)
    return std::make_shared<const MapPiece>(MapPiece{.size = size, .record = record_});
  const auto after = pieces_.upper_bound(offset);
  auto known = after == pieces_.begin() ? nullptr : std::prev(after)->second.lock();
  return known && offset < known->to ? known : nullptr;
}

KnownContents::Gap KnownContents::gap_from(std::uint64_t offset) const {
  const auto first = offset / kMapPieceBytes * kMapPieceBytes;
  return {is_volatile_ ? offset : first, first + kMapPieceBytes};
}

KnownContents::Gap KnownContents::gap_around(std::uint64_t offset, std::uint64_t length) const {
  // The map of a large fragmented file does not fit into the cache, so a read asks for little more than it needs.
  constexpr std::uint64_t kPagesAround = 4;
  REACHED_IF(is_fragmented_, "map of a fragmented file is read in short pieces");
  const auto unit = is_fragmented_ ? kPagesAround * kPageBytes : kMapPieceBytes;
  const auto extents = is_fragmented_ ? kPagesAround + (length - 1) / kPageBytes : kShortPieceExtents;
  auto from = is_volatile_ ? offset : offset / unit * unit, to = (offset / kMapPieceBytes + 1) * kMapPieceBytes;
  const auto after = pieces_.upper_bound(offset);
  if (after != pieces_.end() && !after->second.expired()) to = std::min(to, after->first);
  if (const auto before = after == pieces_.begin() ? nullptr : std::prev(after)->second.lock())
    from = std::clamp(before->to, from, offset);
  return {from, to, static_cast<std::uint32_t>(std::min<std::uint64_t>(extents, kShortPieceExtents))};
}

void KnownContents::remember(const std::shared_ptr<MapPiece>& piece) {
  constexpr std::size_t kSweepAtLeast = 64;
  layout_ = piece->record ? Layout::in_record : Layout::in_blocks;
  record_ = piece->record;
  if (record_) return;
  is_fragmented_ = is_fragmented_ || piece->extents.size() >= kShortPieceExtents;
  auto first = pieces_.lower_bound(piece->from);
  if (const auto before = first == pieces_.begin() ? nullptr : std::prev(first)->second.lock();
      before && before->to > piece->from)
    --first;
  pieces_.erase(first, pieces_.lower_bound(piece->to));
  pieces_.emplace(piece->from, piece);
  if (pieces_.size() < sweep_at_) return;
  std::erase_if(pieces_, [](const auto& one) { return one.second.expired(); });
  sweep_at_ = kSweepAtLeast + 2 * pieces_.size();
}

std::set<std::shared_ptr<MapPiece>> KnownContents::put_back(Pieces pieces, const wire::Commit& commit,
                                                            std::optional<std::uint64_t> size) {
  pieces_ = std::move(pieces);
  std::set<std::shared_ptr<MapPiece>> changed;
  // A reader that has fragments rewritten would otherwise fetch its long piece again for each range.
  constexpr int kMergedExtentsMax = 32;
  const bool is_merge = commit.copies() > 0 && commit.extents_size() <= kMergedExtentsMax;
  for (const auto& extent : commit.extents()) {
    auto at = pieces_.upper_bound(extent.offset());
    if (at != pieces_.begin()) --at;
    while (at != pieces_.end() && at->first < extent.offset() + extent.length()) {
      const auto piece = at->second.lock();
      if (piece && piece->to <= extent.offset()) {
        ++at;
      } else if (piece && (is_merge || piece->extents.size() < std::size_t{4} * kShortPieceExtents)) {
        REACHED("commit patches the cached map");
        patch(*piece, extent);
        changed.insert(piece);
        ++at;
      } else {
        // Patching a long piece would cost more than asking for short ones.
        REACHED_IF(piece, "commit drops a long piece of the cached map");
        is_fragmented_ = is_fragmented_ || piece;
        at = pieces_.erase(at);
      }
    }
  }
  if (size)
    for (const auto& [from, known] : pieces_)
      if (const auto piece = known.lock()) piece->size = *size;
  return changed;
}

void KnownContents::changed(std::uint64_t allocated) {
  forget_map();
  if (allocated == 0) {
    layout_ = Layout::in_record;
    record_ = std::make_shared<const std::string>();
  } else if (allocated > kInlineBytesMax) {
    layout_ = Layout::in_blocks;
  }
}

void KnownContents::forget_map() {
  record_.reset();
  pieces_.clear();
}

void KnownContents::are(Layout layout) {
  forget_map();
  layout_ = layout;
}

void KnownContents::read_failed(const Error& error, Time now, std::uint64_t from, std::uint64_t to) {
  if (error.code != Errc::unavailable && error.code != Errc::unreachable && error.code != Errc::timed_out) return;
  REACHED("read gets no answer");
  // The requests of one read-ahead fail together.
  std::erase_if(failed_reads_, [&](const FailedRead& read) { return read.at + kUnansweredFor <= now; });
  failed_reads_.push_back({now, from, to});
  unanswered_ = error;
}

const Error* KnownContents::unanswered(Time now, std::uint64_t offset) const {
  for (const auto& read : failed_reads_)
    if (now < read.at + kUnansweredFor && read.from <= offset && offset < read.to) return &unanswered_;
  return nullptr;
}

const Error* KnownContents::unanswered_after(Time time) const {
  return !failed_reads_.empty() && failed_reads_.back().at > time ? &unanswered_ : nullptr;
}

}  // namespace chordfs::fs
