#include "daemon/arc/raft/log.h"

#include <algorithm>
#include <utility>

#include "proto/base/check.h"

namespace chordfs {

namespace {
constexpr std::size_t kEntryOverhead = 64;
/// Mounts verify their writes within seconds, so only one that is cut off meets a forgotten term.
constexpr std::size_t kTermEndsMax = 64;

void add_term_end(TermEnds& ends, LogPosition end) {
  if (ends.size() >= kTermEndsMax) ends.erase(ends.begin());
  ends.push_back(end);
}
}  // namespace

WireTermEnds to_wire(const TermEnds& ends) {
  WireTermEnds sent;
  for (const auto& end : ends) {
    auto& one = *sent.Add();
    one.set_term(end.term);
    one.set_index(end.index);
  }
  return sent;
}

TermEnds term_ends_from(const WireTermEnds& ends) {
  TermEnds taken;
  for (const auto& end : ends) add_term_end(taken, {.term = end.term(), .index = end.index()});
  return taken;
}

RaftLog::RaftLog(std::uint64_t index, std::uint64_t term, ArcView view, std::uint64_t view_index, TermEnds term_ends)
    : base_(index), base_term_(term), term_ends_(std::move(term_ends)), views_{{view_index, std::move(view)}} {}

std::uint64_t RaftLog::end_of_term(std::uint64_t term) const {
  if (term < base_term_) {
    const auto end = std::ranges::find(term_ends_, term, &LogPosition::term);
    return end == term_ends_.end() ? 0 : end->index;
  }
  const auto later = std::ranges::upper_bound(entries_, term, {}, [](const Slot& slot) { return slot.entry.term; });
  const auto index = base_ + static_cast<std::uint64_t>(later - entries_.begin());
  return matches(index, term) ? index : 0;
}

TermEnds RaftLog::term_ends_before(std::uint64_t term) const {
  auto ends = term_ends_;
  for (auto ended = base_term_; ended < std::min(term, last_term()); ended = at(ends.back().index + 1).term)
    add_term_end(ends, {.term = ended, .index = end_of_term(ended)});
  return ends;
}

std::optional<std::uint64_t> RaftLog::term_at(std::uint64_t index) const {
  if (index == base_) return base_term_;
  if (index < base_ || index > last()) return std::nullopt;
  return at(index).term;
}

bool RaftLog::append(LogEntry entry) {
  if (entry.kind == EntryKind::view) {
    auto view = view_from(entry.payload);
    if (!view) return false;
    views_.push_back({last() + 1, std::move(*view)});
  }
  const auto bytes = entry.payload.size() + kEntryOverhead;
  bytes_ += bytes;
  entries_.push_back({std::move(entry), bytes});
  return true;
}

void RaftLog::truncate(std::uint64_t index) {
  CHECK(index > base_, "entries that are in the records cannot be taken back");
  while (last() >= index) {
    bytes_ -= entries_.back().bytes;
    entries_.pop_back();
  }
  evicted_ = std::min(evicted_, last());
  while (views_.size() > 1 && views_.back().index >= index) views_.pop_back();
}

void RaftLog::cut(std::uint64_t index) {
  CHECK(index <= last());
  while (base_ < index) {
    if (entries_.front().entry.term != base_term_) add_term_end(term_ends_, {.term = base_term_, .index = base_});
    base_term_ = entries_.front().entry.term;
    bytes_ -= entries_.front().bytes;
    entries_.pop_front();
    ++base_;
  }
  while (views_.size() > 1 && views_[1].index <= index) views_.erase(views_.begin());
}

void RaftLog::evict(std::uint64_t index) {
  CHECK(index <= last());
  for (evicted_ = evicted(); evicted_ < index; ++evicted_) std::string().swap(entries_[evicted_ - base_].entry.payload);
}

void RaftLog::restore(std::vector<LogEntry> entries) {
  for (; !entries.empty() && evicted_ > base_; entries.pop_back()) {
    auto& entry = entries_[--evicted_ - base_].entry;
    CHECK(entry.term == entries.back().term, "the log on disk differs from the one in memory");
    entry.payload = std::move(entries.back().payload);
  }
}

const RaftLog::Made& RaftLog::made_at(std::uint64_t index) const {
  for (auto made = views_.rbegin(); made != views_.rend(); ++made)
    if (made->index <= index) return *made;
  return views_.front();
}

}  // namespace chordfs
