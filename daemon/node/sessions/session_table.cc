#include "daemon/node/sessions/session_table.h"

#include <algorithm>
#include <utility>

namespace chordfs {

namespace {
/// A delayed renewal must not take back what a newer one has said.
constexpr Duration kOpenArcKeptFor = kSessionRenewEvery * 3 / 2;
}  // namespace

void SessionEntry::Renewals::note(Time now, std::span<const ArcNumber> named) {
  if (last != kNever && now >= last + kAbsentAfter) returned = now;
  last = std::max(last, now);
  for (const auto arc : named) open_arcs[arc] = last;
  std::erase_if(open_arcs, [this](const auto& one) { return one.second + kOpenArcKeptFor <= last; });
}

Duration SessionEntry::Renewals::silence(Time listening_since, Time now) const {
  const auto since = std::max(listening_since, last);
  return since < now ? now - since : Duration();
}

void SessionEntry::InArc::note_list_of_opens(Time now) {
  // Old lists arrive in a burst when a link comes back, and count as one.
  if (now >= opens_listed + kSessionRenewEvery / 2) opens_listed_before = std::exchange(opens_listed, now);
}

wire::QueryAnswer::Drain SessionEntry::Drains::ask(std::uint64_t number) {
  constexpr std::size_t kRememberedMax = 128;
  if (!can_drain_) return wire::QueryAnswer::CANNOT_DRAIN;
  if (const auto known = std::ranges::find(asked_, number); known != asked_.end())
    return std::cmp_less(known - asked_.begin(), done_) ? wire::QueryAnswer::DRAINED : wire::QueryAnswer::DRAINING;
  if (asked_.size() == kRememberedMax) *this = {};
  asked_.push_back(number);
  return wire::QueryAnswer::DRAINING;
}

void SessionEntry::Drains::note_renewal(std::optional<std::uint64_t> drained) {
  can_drain_ = drained.has_value();
  if (const auto known = std::ranges::find(asked_, drained.value_or(0)); known != asked_.end())
    done_ = std::max(done_, static_cast<std::size_t>(known - asked_.begin()) + 1);
}

SessionEntry::InArc SessionEntry::in(ArcNumber arc) const {
  const auto found = arcs.find(arc);
  return found == arcs.end() ? InArc() : found->second;
}

bool SessionEntry::has_closed(ArcNumber arc, Time named, Time now) const {
  if (now < named + kSessionTtl) return false;
  // Two lists must lack the file, because one may have been made before it was opened.
  if (in(arc).opens_listed_before >= named + kSessionRenewEvery) return true;
  // A mount sends no list to an arc in which it has nothing open.
  return report.asked >= named + kSessionTtl && report.denies_opens(arc);
}

SessionEntry& SessionTable::update(Session session) {
  auto& slot = slots_[session];
  slot.updated = Time::max();
  return slot.entry;
}

const SessionEntry& SessionTable::of(Session session) const {
  static const SessionEntry unknown;
  const auto found = slots_.find(session);
  return found == slots_.end() ? unknown : found->second.entry;
}

std::size_t SessionTable::renewed_lately(Time now) const {
  return static_cast<std::size_t>(std::ranges::count_if(
      slots_, [now](const auto& one) { return now < one.second.entry.renewals.last + kSessionTtl; }));
}

void SessionTable::drop(ArcNumber arc) {
  for (auto& [session, slot] : slots_) slot.entry.arcs.erase(arc);
}

void SessionTable::expire(Time now, Retention retention) {
  const auto has_renewals = [](const SessionEntry& entry) {
    const auto has_locks = [](const auto& arc) { return arc.second.locks_renewed != SessionEntry::kNever; };
    return (entry.renewals.last != SessionEntry::kNever && !entry.renewals.is_transient) ||
           std::ranges::any_of(entry.arcs, has_locks);
  };
  for (auto& [session, slot] : slots_) slot.updated = std::min(slot.updated, now);
  std::erase_if(slots_, [&](const auto& one) {
    const auto idle = now - one.second.updated;
    return idle >= retention.other && (idle >= retention.renewed || !has_renewals(one.second.entry));
  });
}

}  // namespace chordfs
