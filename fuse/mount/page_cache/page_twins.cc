#include "fuse/mount/page_cache/page_twins.h"

#include <unistd.h>

#include <algorithm>
#include <iterator>
#include <limits>

namespace chordfs::mount {

namespace {
constexpr std::size_t kTwinOverheadBytes = 160;
constexpr RangeSet::Range kAllBytes{0, std::numeric_limits<std::uint64_t>::max()};

memo::Head lock_end_head(std::pair<Ino, std::uint64_t> place) {
  memo::Head head;
  head.mutable_lock_end()->set_ino(place.first);
  head.mutable_lock_end()->set_offset(place.second);
  return head;
}
}  // namespace

PageTwins::PageTwins(fs::Memos& memos, std::size_t bytes_max)
    : memos_(memos), bytes_max_(bytes_max), zeros_(static_cast<std::size_t>(getpagesize()), '\0') {
  for (auto& memo : memos_.inherit(memo::Head::kLockEnd)) {
    const auto end = memo.head().lock_end();
    if (end.has_owner()) {
      owners_[{end.ino(), end.owner()}].ends[end.offset()].memo = std::move(memo);
      lock_ends_.emplace(end.ino(), end.offset());
    } else {
      auto& twin = twins_[{end.ino(), end.offset()}];
      twin.bytes = memo.text();
      twin.memo = std::move(memo);
    }
  }
  for (auto& [key, owner] : owners_)
    for (bool begins = true; auto& [offset, end] : owner.ends) end.begins = std::exchange(begins, !begins);
}

// ---- Twins ----

void PageTwins::update(Key page) {
  const auto found = twins_.find(page);
  if (found == twins_.end()) return;
  auto& twin = found->second;
  twin.key = page;
  twin.unlink();
  unpinned_bytes_ -= std::exchange(twin.cost, 0);
  if (is_pinned(page)) return memos_.replace(twin.memo, lock_end_head(page), std::string_view(twin.bytes));
  twin.memo = {};
  unpinned_.push_back(twin);
  unpinned_bytes_ += twin.cost = kTwinOverheadBytes + twin.bytes.capacity();
}

void PageTwins::evict() {
  while (unpinned_bytes_ > bytes_max_) {
    unpinned_bytes_ -= unpinned_.front().cost;
    twins_.erase(Key(unpinned_.front().key));
  }
}

void PageTwins::filled(Ino ino, Range pages, std::string_view bytes, std::uint64_t generation) {
  for (auto page = pages.from; page < pages.to; page += zeros_.size()) {
    const auto part = bytes.substr(std::min(page - pages.from, bytes.size()), zeros_.size());
    auto& twin = twins_[{ino, page}];
    twin.bytes = zeros_.starts_with(part) ? "" : part;
    if (!twin.bytes.empty()) twin.bytes.resize(zeros_.size());
    twin.generation = generation;
    update({ino, page});
  }
  evict();
}

void PageTwins::written(Ino ino, std::uint64_t offset, std::string_view bytes) {
  while (!bytes.empty()) {
    const Key page{ino, page_of(offset)};
    const auto part = bytes.substr(0, page.second + zeros_.size() - offset);
    // The kernel does not read a page that it overwrites completely.
    if (twins_.contains(page) || (part.size() == zeros_.size() && is_pinned(page))) {
      auto& twin = twins_[page].bytes;
      twin.resize(zeros_.size());
      twin.replace(offset - page.second, part.size(), part);
      update(page);
    }
    offset += part.size();
    bytes.remove_prefix(part.size());
  }
  evict();
}

/// The kernel drops the pages that lie completely in the range.
void PageTwins::zeroed(Ino ino, Range range) {
  for (const auto page : {page_of(range.from), page_of(range.to)})
    if (const auto from = std::max(page, range.from), to = std::min(page + zeros_.size(), range.to);
        to - from < zeros_.size())
      written(ino, from, std::string_view(zeros_).substr(0, to - from));
}

PageChanges PageTwins::changes_in(Ino ino, std::uint64_t offset, std::string_view pages) const {
  PageChanges changes{.ranges = {}, .generation = std::numeric_limits<std::uint64_t>::max()};
  auto& ranges = changes.ranges;
  const auto add = [&](std::uint64_t from, std::uint64_t to) {
    const auto last = ranges.empty() ? 0 : ranges.back().to;
    if (!ranges.empty() && (from == last || (from - last < kUnchangedRunMin && !has_lock_end(ino, {last, from + 1}))))
      ranges.back().to = to;
    else
      ranges.push_back({from, to});
  };
  for (auto at = offset; at < offset + pages.size(); at += zeros_.size()) {
    const auto page = pages.substr(at - offset, zeros_.size());
    const auto twin = twins_.find({ino, at});
    if (twin == twins_.end()) {
      add(at, at + page.size());
      continue;
    }
    changes.generation = std::min(changes.generation, twin->second.generation);
    const auto& old = twin->second.bytes.empty() ? zeros_ : twin->second.bytes;
    for (std::size_t i = 0; i < page.size(); ++i) {
      const auto from = i;
      while (i < page.size() && page[i] != old[i]) ++i;
      if (i > from) add(at + from, at + i);
    }
  }
  return changes;
}

void PageTwins::forget(Ino ino) {
  for (auto twin = twins_.lower_bound({ino, 0}); twin != twins_.end() && twin->first.first == ino;
       twin = twins_.erase(twin))
    unpinned_bytes_ -= twin->second.cost;
  const fs::Memos::Together together(memos_);
  owners_.erase(owners_.lower_bound({ino, 0}), owners_.upper_bound({ino, kAllBytes.to}));
  lock_ends_.erase(lock_ends_.lower_bound({ino, 0}), lock_ends_.upper_bound({ino, kAllBytes.to}));
}

// ---- Locks ----

bool PageTwins::has_lock_end(Ino ino, Range offsets) const {
  const auto next = lock_ends_.lower_bound({ino, offsets.from});
  return next != lock_ends_.end() && *next < Key(ino, offsets.to);
}

void PageTwins::set_locked(Key owner, Range range, bool is_locked) {
  if (!is_locked && !owners_.contains(owner)) return;
  const auto ino = owner.first;
  const fs::Memos::Together together(memos_);
  auto& ends = owners_[owner].ends;
  const auto is_locked_before = [&](auto end) { return end != ends.begin() && std::prev(end)->second.begins; };
  auto first = ends.lower_bound(range.from);
  const auto last = ends.upper_bound(range.to);
  const bool before = is_locked_before(first), after = is_locked_before(last);
  for (; first != last; first = ends.erase(first)) {
    lock_ends_.erase(lock_ends_.find({ino, first->first}));
    update({ino, page_of(first->first)});
  }
  const auto add = [&](std::uint64_t offset, bool begins) {
    auto head = lock_end_head({ino, offset});
    head.mutable_lock_end()->set_owner(owner.second);
    ends[offset] = {begins, memos_.put(head)};
    lock_ends_.emplace(ino, offset);
    update({ino, page_of(offset)});
  };
  if (before != is_locked) add(range.from, is_locked);
  if (after != is_locked) add(range.to, after);
  if (ends.empty()) owners_.erase(owner);
  evict();
}

bool PageTwins::locked(Ino ino, Handle handle, const wire::FileLock& lock, std::uint64_t file_size) {
  if (lock.kind() != wire::FileLock::RECORD) return true;
  const Range range{lock.start(), lock.end() + 1};
  set_locked({ino, lock.owner()}, range, lock.type() == wire::FileLock::EXCLUSIVE);
  if (const auto owner = owners_.find({ino, lock.owner()}); owner != owners_.end()) owner->second.handle = handle;
  const auto lacks_twin = [&](std::uint64_t offset) {
    const Key page{ino, page_of(offset)};
    return page.second < file_size && is_pinned(page) && !twins_.contains(page);
  };
  return !lacks_twin(range.from) && !lacks_twin(range.to);
}

void PageTwins::unlocked_all(Ino ino, std::uint64_t owner) {
  set_locked({ino, owner}, kAllBytes, false);
}

void PageTwins::released(Ino ino, Handle handle) {
  for (auto next = owners_.lower_bound({ino, 0}); next != owners_.end() && next->first.first == ino;)
    if (const auto owner = next++; owner->second.handle == handle) set_locked(owner->first, kAllBytes, false);
}

}  // namespace chordfs::mount
