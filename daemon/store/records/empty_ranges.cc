#include "daemon/store/records/empty_ranges.h"

#include <algorithm>

namespace chordfs {

namespace {

/// As a fraction of what can follow the first `shared` bytes.
double position(std::string_view key, std::size_t shared) {
  double value = 0, unit = 1;
  for (std::size_t i = shared; i < std::min(key.size(), shared + sizeof(std::uint64_t)); ++i)
    value += (unit /= 256) * static_cast<unsigned char>(key[i]);
  return value;
}

/// How many of the range's deleted records lie before `key`, if they are spread evenly.
std::uint64_t steps_before(std::string_view key, std::string_view from, std::string_view to, std::uint64_t steps) {
  const auto shared = static_cast<std::size_t>(std::ranges::mismatch(from, to).in1 - from.begin());
  const auto begin = position(from, shared), end = position(to, shared);
  if (begin >= end) return steps / 2;
  const auto part = std::clamp((position(key, shared) - begin) / (end - begin), 0.0, 1.0);
  return static_cast<std::uint64_t>(part * static_cast<double>(steps));
}

}  // namespace

std::uint64_t EmptyRanges::begin_write(std::span<const Batch* const> batches) {
  const auto first = puts_end_;
  under_way_.insert(first);
  for (const auto* batch : batches)
    for (const auto& change : batch->changes) {
      if (!change.value) continue;
      cut_out(change.key);
      puts_.push_back(change.key);
      ++puts_end_;
      if (puts_.size() > kPutsMax) puts_.pop_front();
    }
  return first;
}

void EmptyRanges::end_write(std::uint64_t first) {
  under_way_.erase(under_way_.find(first));
}

std::uint64_t EmptyRanges::puts_written() const {
  return under_way_.empty() ? puts_end_ : *under_way_.begin();
}

void EmptyRanges::add(std::string from, Found range) {
  if (range.steps >= kStepsMin && from < range.to) ranges_.insert_or_assign(std::move(from), std::move(range));
}

void EmptyRanges::cut_out(std::string_view key) {
  auto range = ranges_.upper_bound(key);
  if (range == ranges_.begin() || key >= (--range)->second.to) return;
  const auto old = ranges_.extract(range);
  const auto& [to, since, steps] = old.mapped();
  const auto before = steps_before(key, old.key(), to, steps);
  add(old.key(), {std::string(key), since, before});
  add(std::string(key) + '\0', {to, since, steps - before});
}

void EmptyRanges::note(Range range, const Moment& moment) {
  const auto unseen = puts_end_ - moment.puts;
  if (unseen > puts_.size()) return;
  if (ranges_.size() >= kRangesMax) ranges_.clear();
  // With those that it overlaps or touches it becomes one.
  Found whole{std::move(range.to), moment.sequence, range.steps};
  auto other = ranges_.upper_bound(range.from);
  if (other != ranges_.begin() && std::prev(other)->second.to >= range.from) --other;
  while (other != ranges_.end() && other->first <= whole.to) {
    range.from = std::min(range.from, other->first);
    whole.to = std::max(whole.to, other->second.to);
    whole.since = std::max(whole.since, other->second.since);
    whole.steps = std::max(whole.steps, other->second.steps);
    other = ranges_.erase(other);
  }
  add(std::move(range.from), std::move(whole));
  for (auto put = puts_.end() - static_cast<std::ptrdiff_t>(unseen); put != puts_.end(); ++put) cut_out(*put);
}

std::optional<EmptyRanges::Range> EmptyRanges::next(std::string_view from, std::string_view to,
                                                    const Moment& moment) const {
  auto range = ranges_.upper_bound(from);
  if (range != ranges_.begin() && std::prev(range)->second.to > from) --range;
  for (; range != ranges_.end() && range->first < to; ++range)
    if (range->second.since <= moment.sequence) return Range{range->first, range->second.to, range->second.steps};
  return std::nullopt;
}

}  // namespace chordfs
