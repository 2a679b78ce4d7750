#include "fuse/fs/cache/unsent.h"

#include <algorithm>

#include "proto/base/check.h"
#include "proto/base/reached.h"

namespace chordfs::fs {

namespace {
/// From here on a growing piece gets room for a whole block at once, so that it is not copied again and again.
constexpr std::size_t kGrowsLargeBytes = 64U << 10;
constexpr std::size_t kSmallWriteBytes = 1024;
constexpr int kContendedForCommits = 32;

/// The last element that starts at or before `offset`, or the first one of all.
template <class Map>
auto at_or_before(Map& map, std::uint64_t offset) {
  auto at = map.upper_bound(offset);
  return at == map.begin() ? at : std::prev(at);
}
}  // namespace

std::uint64_t Unsent::end() const {
  std::uint64_t end = 0;
  if (!dirty_.empty()) end = dirty_.rbegin()->first + dirty_.rbegin()->second.size();
  if (!sealed_.empty()) end = std::max(end, sealed_.rbegin()->second.end());
  return end;
}

void Unsent::check_invariants() const {
  CHECK(dirty_.empty() == (dirty_bytes_ == 0) && sealed_.empty() == (sealed_bytes_ == 0),
        "{} dirty and {} sealed bytes", dirty_bytes_, sealed_bytes_);
  CHECK(owed_ <= last_number_ && flushed_ <= last_number_, "upload {} is the last", last_number_);
  if (!kExpensiveChecks) return;
  std::uint64_t end = 0, sum = 0;
  const auto count = [&](std::uint64_t offset, std::uint64_t length) {
    CHECK(offset >= end && length > 0, "{} bytes at {} follow a piece that ends at {}", length, offset, end);
    end = offset + length;
    sum += length;
  };
  for (const auto& [offset, piece] : dirty_) count(offset, piece.size());
  end = 0;
  for (const auto& [offset, piece] : sealed_) {
    CHECK(offset == piece.offset && piece.block_offset + piece.length <= piece.upload->contents.size(), "at {}",
          offset);
    count(offset, piece.length);
  }
  CHECK(sum == bytes(), "{} bytes are counted as {}", sum, bytes());
}

// ---- Dirty bytes ----

void Unsent::write(std::uint64_t offset, std::string_view bytes, Bytes lent) {
  CHECK(!bytes.empty() && bytes.size() <= kWriteBlockBytes, "{} bytes", bytes.size());
  if (dirty_.empty()) dirty_owed_ = false;
  if (attributes_) attributes_->clear_mtime();
  stream_bytes_ = (offset == stream_end_ ? stream_bytes_ : 0) + bytes.size();
  stream_end_ = offset + bytes.size();
  last_write_bytes_ = bytes.size();
  if (overwrite_in_place(offset, bytes)) return;
  cut_dirty(offset, offset + bytes.size());
  append_or_add(offset, bytes, std::move(lent));
}

bool Unsent::overwrite_in_place(std::uint64_t offset, std::string_view bytes) {
  auto at = at_or_before(dirty_, offset);
  if (at == dirty_.end() || at->first > offset) return false;
  auto within = offset - at->first;
  if (within > at->second.size() || bytes.size() > at->second.size() - within) return false;
  at->second.text().replace(within, bytes.size(), bytes);
  return true;
}

void Unsent::cut_dirty(std::uint64_t from, std::uint64_t to) {
  auto at = at_or_before(dirty_, from);
  while (at != dirty_.end() && at->first < to) {
    auto start = at->first;
    auto end = start + at->second.size();
    if (end <= from) {
      ++at;
      continue;
    }
    auto piece = std::move(at->second.text());
    at = dirty_.erase(at);
    dirty_bytes_ -= std::min(end, to) - std::max(start, from);
    if (end > to) at = dirty_.emplace(to, piece.substr(to - start)).first;
    if (start < from) {
      piece.resize(from - start);
      at = std::next(dirty_.emplace(start, std::move(piece)).first);
    }
  }
}

void Unsent::append_or_add(std::uint64_t offset, std::string_view bytes, Bytes lent) {
  dirty_bytes_ += bytes.size();
  auto at = at_or_before(dirty_, offset);
  const bool is_adjacent = at != dirty_.end() && at->first + at->second.size() == offset;
  const bool overflows = is_adjacent && at->second.size() + bytes.size() > kBlockBytesMax;
  if (!is_adjacent || overflows) at = dirty_.try_emplace(offset).first;
  auto& piece = at->second;
  const auto size = piece.size() + bytes.size();
  const bool is_long_stream = stream_bytes_ > kLongStreamBytes;
  if (is_long_stream && !lent.empty()) {
    REACHED("stream keeps its bytes in their memo");
    piece.borrow(std::move(lent));
  } else {
    // A tail behind borrowed bytes is likely to stay short.
    const bool is_growing = piece.size() == piece.tail().size() && (piece.size() > 0 || is_long_stream);
    if (is_growing && size >= kGrowsLargeBytes && size <= block_bytes()) piece.tail().reserve(block_bytes());
    piece.tail().append(bytes);
  }
  full_ = full_ || overflows || is_full(piece);
}

// ---- Sealing ----

void Unsent::note_contention(bool is_contended) {
  seals_early_for_ = is_contended ? kContendedForCommits : std::max(seals_early_for_ - 1, 0);
}

std::size_t Unsent::block_bytes() const {
  // Small writes would not fill a whole block within a turn at a contended file.
  if (seals_early_for_ > 0 && last_write_bytes_ < kSmallWriteBytes) return stream_block_bytes_ / 8;
  return stream_bytes_ > kLongStreamBytes ? stream_block_bytes_ : std::min(stream_block_bytes_, kWriteBlockBytes);
}

std::vector<std::shared_ptr<Upload>> Unsent::seal_full() {
  std::vector<std::shared_ptr<Upload>> uploads;
  // The flush has to commit the replacement too, and would never end if that were replaced in turn.
  if (was_superseded()) return uploads;
  for (auto at = full_ ? dirty_.begin() : dirty_.end(); at != dirty_.end();) {
    auto piece = at++;
    if (is_full(piece->second)) uploads.push_back(seal(piece, at));
  }
  full_ = false;
  // Scattered small writes: one block for many of them.
  if (dirty_bytes_ >= (seals_early_for_ > 0 ? stream_block_bytes_ : kBlockBytesMax) || dirty_.size() >= kDirtyPiecesMax)
    std::ranges::move(seal_in_groups(), std::back_inserter(uploads));
  return uploads;
}

std::uint64_t Unsent::seal_all() {
  seal_in_groups();
  return last_number_;
}

void Unsent::begin_flush() {
  flushed_ = seal_all();
  superseded_.clear();
}

std::vector<std::shared_ptr<Upload>> Unsent::seal_in_groups() {
  std::vector<std::shared_ptr<Upload>> uploads;
  while (!dirty_.empty()) {
    auto last = dirty_.begin();
    for (std::size_t size = 0; last != dirty_.end() && size + last->second.size() <= kBlockBytesMax; ++last)
      size += last->second.size();
    uploads.push_back(seal(dirty_.begin(), last));
  }
  return uploads;
}

std::shared_ptr<Upload> Unsent::seal(Dirty::iterator first, Dirty::iterator last) {
  auto upload = std::make_shared<Upload>();
  upload->number = ++last_number_;
  if (dirty_owed_) owed_ = last_number_;
  std::string contents;
  bool alone = std::next(first) == last;
  if (!alone) contents.reserve(std::min<std::uint64_t>(dirty_bytes_, kBlockBytesMax));
  std::vector<Piece> pieces;
  for (auto at = first; at != last; ++at) {
    dirty_bytes_ -= at->second.size();
    pieces.push_back({at->first, at->second.size(), upload, static_cast<std::uint32_t>(contents.size())});
    if (!alone) contents.append(at->second.text());
  }
  upload->contents = alone ? std::move(first->second) : Rope(std::move(contents));
  upload->contents.freeze();
  CHECK(upload->contents.size() <= kBlockBytesMax, "{} bytes", upload->contents.size());
  dirty_.erase(first, last);
  for (auto& piece : pieces) add_sealed(std::move(piece));
  return upload;
}

// ---- Sealed bytes ----

void Unsent::add_sealed(Piece piece) {
  cut_sealed(piece.offset, piece.end());
  sealed_bytes_ += piece.length;
  auto offset = piece.offset;
  sealed_.emplace(offset, std::move(piece));
}

void Unsent::cut_sealed(std::uint64_t from, std::uint64_t to) {
  auto at = at_or_before(sealed_, from);
  while (at != sealed_.end() && at->first < to) {
    if (at->second.end() <= from) {
      ++at;
      continue;
    }
    auto piece = std::move(at->second);
    at = sealed_.erase(at);
    const RangeSet::Range cut{std::max(piece.offset, from), std::min(piece.end(), to)};
    sealed_bytes_ -= cut.length();
    if (piece.upload->number <= flushed_) superseded_.add(cut);
    if (piece.upload->number <= owed_) replaced_[piece.upload->number].add(cut);
    if (piece.end() > to) {
      auto rest = piece;
      rest.offset = to;
      rest.length = piece.end() - to;
      rest.block_offset += static_cast<std::uint32_t>(to - piece.offset);
      at = sealed_.emplace(to, std::move(rest)).first;
    }
    if (piece.offset < from) {
      piece.length = from - piece.offset;
      at = std::next(sealed_.emplace(piece.offset, std::move(piece)).first);
    }
  }
}

std::vector<Unsent::Piece> Unsent::sealed(std::uint64_t number_max) const {
  std::vector<Piece> pieces;
  for (const auto& [offset, piece] : sealed_)
    if (piece.upload->number <= number_max) pieces.push_back(piece);
  return pieces;
}

void Unsent::forget(const std::vector<Piece>& pieces) {
  for (const auto& gone : pieces) {
    superseded_.remove({gone.offset, gone.end()});
    settle_replaced({gone.offset, gone.end()}, gone.upload->number);
    // Later writes may have trimmed or split the piece. What is left of it has the same upload, and lies within its
    // range.
    for (auto at = at_or_before(sealed_, gone.offset); at != sealed_.end() && at->first < gone.end();) {
      bool within = at->second.upload == gone.upload && at->first >= gone.offset && at->second.end() <= gone.end();
      if (within) sealed_bytes_ -= at->second.length;
      at = within ? sealed_.erase(at) : std::next(at);
    }
  }
}

void Unsent::upload_again(const std::function<bool(const Upload&)>& is_chosen) {
  std::map<std::uint64_t, std::shared_ptr<Upload>> by_number;
  for (auto& [offset, piece] : sealed_) {
    if (!is_chosen(*piece.upload)) continue;
    auto& fresh = by_number[piece.upload->number];
    if (!fresh) {
      REACHED("upload gets a new block");
      fresh = std::make_shared<Upload>();
      fresh->number = piece.upload->number;
      fresh->contents = piece.upload->contents;
    }
    piece.upload = fresh;
  }
}

void Unsent::truncate(std::uint64_t size) {
  cut_dirty(size, ~std::uint64_t{0});
  cut_sealed(size, ~std::uint64_t{0});
  settle_replaced({size, ~std::uint64_t{0}}, last_number_);
  superseded_.remove({size, ~std::uint64_t{0}});
}

void Unsent::clear() {
  truncate(0);
  attributes_.reset();
}

// ---- Attributes ----

void Unsent::set(const wire::SetAttr& attributes) {
  if (!attributes_) attributes_.emplace();
  attributes_->MergeFrom(attributes);
}

void Unsent::forget(const wire::SetAttr& committed) {
  if (!attributes_) return;
  auto& left = *attributes_;
  if (committed.has_mode() && left.mode() == committed.mode()) left.clear_mode();
  if (committed.has_uid() && left.uid() == committed.uid()) left.clear_uid();
  if (committed.has_gid() && left.gid() == committed.gid()) left.clear_gid();
  if (committed.has_atime() && left.atime() == committed.atime()) left.clear_atime();
  if (committed.has_mtime() && left.mtime() == committed.mtime()) left.clear_mtime();
  if (!left.has_mode() && !left.has_uid() && !left.has_gid() && !left.has_atime() && !left.has_mtime())
    attributes_.reset();
}

// ---- What programs were told ----

void Unsent::acknowledged() {
  owed_ = last_number_;
  dirty_owed_ = !dirty_.empty();
  replaced_.clear();
}

bool Unsent::is_owed(const Piece& piece) const {
  const RangeSet::Range range{piece.offset, piece.end()};
  const auto overlaps = [&](const auto& one) { return one.second.without(range) != std::vector{range}; };
  return piece.upload->number <= owed_ || std::ranges::any_of(replaced_, overlaps);
}

void Unsent::settle_replaced(RangeSet::Range range, std::uint64_t number_max) {
  for (auto one = replaced_.begin(); one != replaced_.end() && one->first <= number_max;) {
    one->second.remove(range);
    one = one->second.empty() ? replaced_.erase(one) : std::next(one);
  }
}

bool Unsent::owes() const {
  return attributes_ || (dirty_owed_ && !dirty_.empty()) ||
         std::ranges::any_of(sealed_, [this](const auto& one) { return is_owed(one.second); });
}

bool Unsent::owes_beside(const std::vector<Piece>& pieces) const {
  if (dirty_owed_ && !dirty_.empty()) return true;
  std::uint64_t number = 0;
  for (const auto& piece : pieces) number = std::max(number, piece.upload->number);
  return std::ranges::any_of(sealed_, [&](const auto& one) {
    const auto sealed = one.second.upload->number;
    return is_owed(one.second) && (sealed > number || (!pieces.empty() && one.first >= pieces.back().end()));
  });
}

// ---- Reading ----

std::vector<Unsent::Patch> Unsent::patches(std::uint64_t from, std::uint64_t to) const {
  std::vector<Patch> patches;
  for (auto at = at_or_before(sealed_, from); at != sealed_.end() && at->first < to; ++at) {
    const auto& piece = at->second;
    if (piece.end() <= from) continue;
    auto start = std::max(from, piece.offset);
    patches.push_back({start, piece.upload->contents.slice(piece.block_offset + start - piece.offset,
                                                           std::min(to, piece.end()) - start)});
  }
  for (auto at = at_or_before(dirty_, from); at != dirty_.end() && at->first < to; ++at) {
    auto end = at->first + at->second.size();
    if (end <= from) continue;
    auto start = std::max(from, at->first);
    // The slice stays as it is if the piece changes while the reader is waiting for what lies under it.
    patches.push_back({start, at->second.slice(start - at->first, std::min(to, end) - start)});
  }
  return patches;
}

bool Unsent::covers(std::uint64_t from, std::uint64_t to) const {
  while (from < to) {
    auto reached = from;
    if (auto at = at_or_before(dirty_, from); at != dirty_.end() && at->first <= from)
      reached = std::max(reached, at->first + at->second.size());
    if (auto at = at_or_before(sealed_, from); at != sealed_.end() && at->first <= from)
      reached = std::max(reached, at->second.end());
    if (reached == from) return false;
    from = reached;
  }
  return true;
}

}  // namespace chordfs::fs
