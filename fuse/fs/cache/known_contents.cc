#include "fuse/fs/cache/known_contents.h"

#include <utility>

#include "proto/wire/limits.h"

namespace chordfs::fs {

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

std::shared_ptr<const MapPiece> KnownContents::piece(std::uint64_t index, std::uint64_t size) const {
  if (layout_ == Layout::in_record && record_)
    return std::make_shared<const MapPiece>(MapPiece{.size = size, .record = record_});
  const auto known = pieces_.find(index);
  return known == pieces_.end() ? nullptr : known->second.lock();
}

void KnownContents::remember(std::uint64_t index, std::shared_ptr<const MapPiece> piece) {
  layout_ = piece->record ? Layout::in_record : Layout::in_blocks;
  record_ = piece->record;
  if (record_) return;
  if (pieces_.size() >= kMapPiecesMax) pieces_.clear();
  pieces_.insert_or_assign(index, std::move(piece));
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

void KnownContents::read_failed(const Error& error, Time now) {
  if (error.code != Errc::unavailable && error.code != Errc::unreachable && error.code != Errc::timed_out) return;
  unanswered_ = error;
  unanswered_at_ = now;
}

const Error* KnownContents::unanswered(Time now) const {
  return unanswered_ && now - unanswered_at_ < kUnansweredFor ? &*unanswered_ : nullptr;
}

}  // namespace chordfs::fs
