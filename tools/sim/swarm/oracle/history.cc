#include "tools/sim/swarm/oracle/history.h"

#include <algorithm>

namespace chordfs::swarm {

namespace {
/// Of the versions of one position, returns those that no other hides.
std::vector<History::Version> unhidden(const std::vector<const History::Version*>& versions, const Reader& reader) {
  Moment latest = 0;
  for (const auto* one : versions)
    if (one->change->must_be_seen(reader)) latest = std::max(latest, one->change->begun);
  std::vector<History::Version> left;
  std::vector<const History::Version*> replayed;
  for (const auto* one : versions) {
    const auto& change = *one->change;
    // Only its own mount orders later changes after a delayed one, until that is known to be durable.
    const auto follows = [&](const History::Version* later) {
      return later->change->begun > (later->change->mount == change.mount ? change.ended : change.durable) &&
             later->change->must_be_seen(reader);
    };
    const auto prevails = [&](const History::Version* later) {
      return later->change->begun > change.ended && later->change->must_be_seen(reader) &&
             (!later->change->yields || later->change->delayed == kNever);
    };
    const bool is_latest = change.ended >= latest;
    if (!is_latest && (change.delayed == kNever || std::ranges::any_of(versions, follows))) continue;
    if (is_latest || change.ignores_conflicts || std::ranges::none_of(versions, prevails))
      left.push_back(*one);
    else if (!one->replaces.empty())
      replayed.push_back(one);
  }
  for (const auto* one : replayed)
    if (std::ranges::find_first_of(left, one->replaces, {}, &History::Version::value) != left.end())
      left.push_back(*one);
  return left;
}
}  // namespace

History::History() {
  add(0, kNoEnd, 0, std::make_shared<Change>(Change{.ended = 0, .durable = 0}));
}

void History::add(std::uint64_t from, std::uint64_t to, Value value, ChangePtr change) {
  // A rename or a copy adds every version of its source. With duplicates their number would double each time.
  for (auto last = entries_.rbegin(); last != entries_.rend() && last->version.change == change; ++last)
    if (last->from == from && last->to == to && last->version.value == value) return;
  if (from >= to) return;
  std::vector<Value> replaces;
  if (change->is_replayed)
    for (const auto runs = possible(from, to, {change->mount, {change->begun, change->begun}});
         const auto& one : runs.front().versions)
      replaces.push_back(one.value);
  entries_.push_back({from, to, {value, std::move(change), std::move(replaces)}});
}

void History::retract(const ChangePtr& change) {
  std::erase_if(entries_, [&](const Entry& entry) { return entry.version.change == change; });
}

std::vector<History::Run> History::possible(std::uint64_t from, std::uint64_t to, const Reader& reader) const {
  if (from >= to) return {};
  std::vector<const Entry*> overlapping;
  std::vector<std::uint64_t> bounds{from, to};
  for (const auto& entry : entries_) {
    if (entry.to <= from || entry.from >= to || !entry.version.change->may_be_seen(reader.window)) continue;
    overlapping.push_back(&entry);
    if (entry.from > from) bounds.push_back(entry.from);
    if (entry.to < to) bounds.push_back(entry.to);
  }
  std::ranges::sort(bounds);
  bounds.erase(std::ranges::unique(bounds).begin(), bounds.end());

  const auto is_same = [](const Version& a, const Version& b) { return a.value == b.value && a.change == b.change; };
  std::vector<Run> runs;
  std::vector<const Version*> here;
  for (std::size_t i = 0; i + 1 < bounds.size(); ++i) {
    here.clear();
    for (const auto* entry : overlapping)
      if (entry->from <= bounds[i] && bounds[i] < entry->to) here.push_back(&entry->version);
    auto versions = unhidden(here, reader);
    if (!runs.empty() && std::ranges::equal(runs.back().versions, versions, is_same))
      runs.back().to = bounds[i + 1];
    else
      runs.push_back({bounds[i], bounds[i + 1], std::move(versions)});
  }
  return runs;
}

bool History::may_have(std::uint64_t position, Value value, const Reader& reader) const {
  return std::ranges::any_of(possible(position, position + 1, reader).front().versions,
                             [&](const Version& one) { return one.value == value || one.value == kAny; });
}

}  // namespace chordfs::swarm
