#include "tools/sim/swarm/oracle/changes.h"

#include <spdlog/spdlog.h>

#include <algorithm>
#include <ranges>

namespace chordfs::swarm {

namespace {
/// Two commits take no longer without an incident, even if a leader hands over.
constexpr Duration kWrittenBackWithin = 2s;
/// The manual's 8 s, on a clock that is slow by a fifth.
constexpr Duration kRequestExpiresAfter = 10s;
constexpr Duration kUpdateEvery = 250ms;
}  // namespace

bool Changes::Record::is_acknowledged(std::size_t mount, Moment before) const {
  return change->mount == mount && change->ended < before && change->lost == kNever &&
         change->outcome == Change::Outcome::acknowledged;
}

bool Changes::Record::covers(Ino ino) const {
  return ino == 0 || std::ranges::count(footprint.inodes, ino) > 0;
}

bool Changes::Record::covers_any(const std::set<Ino>& inodes) const {
  return std::ranges::any_of(footprint.inodes, [&](Ino ino) { return inodes.contains(ino); });
}

Changes::Changes(RingWorld& ring, Incidents& incidents) : ring_(ring), incidents_(incidents) {
  tick();
}

ChangePtr Changes::begin(std::size_t mount, Footprint footprint) {
  const auto begun = incidents_.now();
  auto& record = all_[begun] = {std::make_shared<Change>(Change{.mount = mount, .begun = begun}), std::move(footprint)};
  update(*pending_.emplace_back(&record));
  return record.change;
}

void Changes::end(const ChangePtr& change, Errc code, std::initializer_list<Errc> refusals) {
  if (change->outcome != Change::Outcome::acknowledged) return;
  spdlog::debug("mount {}: the change of moment {} ends: {}", change->mount, change->begun, name_of(code));
  if (code == Errc::cancelled) {
    change->outcome = Change::Outcome::failed;
    ring_.world().after(kRequestExpiresAfter,
                        [this, change] { change->ended = std::min(change->ended, incidents_.now()); });
    return;
  }
  change->ended = incidents_.now();
  if (code != Errc::ok) {
    const bool is_refused = code == Errc::over_quota || std::ranges::count(refusals, code) > 0;
    change->outcome = is_refused ? Change::Outcome::refused : Change::Outcome::failed;
    change->delayed = kNever;
    return;
  }
  auto& record = all_.at(change->begun);
  if (record.footprint.cached <= Cached::in_journal) record.closed = change->ended;
  if (record.footprint.cached == Cached::no && !ring_.options().relaxed) change->durable = change->ended;
}

ChangePtr Changes::observed(std::size_t mount, Moment begun) {
  const auto now = incidents_.now();
  return observed_.emplace_back(std::make_shared<Change>(Change{mount, begun, now, now}));
}

// ---- Flushes ----

void Changes::closed(std::size_t mount, Ino ino, Moment begun) {
  for (auto* one : pending_)
    if (one->is_acknowledged(mount, begun) && one->covers(ino)) one->closed = std::min(one->closed, incidents_.now());
}

void Changes::written_through(std::size_t mount, Ino ino, Moment begun) {
  closed(mount, ino, begun);
  if (!ring_.options().relaxed) synced(mount, ino, begun);
}

void Changes::synced(std::size_t mount, Ino ino, Moment begun) {
  for (auto* one : pending_) {
    auto& change = *one->change;
    // The changes of an arc without a majority may be overtaken.
    const bool is_in_order = one->closed < begun && (change.delayed == kNever || change.caught_up < begun);
    if (one->is_acknowledged(mount, begun) && (one->covers(ino) || is_in_order))
      change.durable = std::min(change.durable, incidents_.now());
  }
}

void Changes::orders_after_contents(const Change& rename, Ino ino) {
  for (const auto* one : pending_)
    if (one->is_acknowledged(rename.mount, rename.begun) && one->covers(ino) && one->closed != kNever &&
        one->footprint.cached >= Cached::dirty && !one->change->yields)
      all_.at(rename.begun).earlier.push_back(one->change);
}

void Changes::seen(Change& change) {
  change.durable = incidents_.now();
  for (const auto& one : all_.at(change.begun).earlier) one->durable = std::min(one->durable, change.durable);
}

// ---- Incidents ----

void Changes::tick() {
  update();
  ring_.world().after(kUpdateEvery, [this] { tick(); });
}

void Changes::update() {
  std::erase_if(pending_, [](const Record* one) {
    const auto& change = *one->change;
    return change.outcome != Change::Outcome::acknowledged || std::min(change.durable, change.lost) != kNever;
  });
  for (auto* one : pending_) update(*one);
}

void Changes::update(Record& record) {
  auto& change = *record.change;
  const auto now = ring_.world().now();
  const auto ino = record.footprint.inodes.front();
  // The commit of a page may time out while it waits for another mount.
  const bool is_page = record.footprint.cached == Cached::dirty_page && record.closed == kNever;
  if (const auto* outage = incidents_.outage(is_page ? kAnyMount : change.mount, now)) {
    if (change.delayed == kNever && incidents_.excuse(outage, clause::kUnsent, change.mount, ino))
      change.delayed = incidents_.now();
    change.caught_up = kNever;
  } else if (change.delayed != kNever && change.caught_up == kNever && !is_page) {
    change.caught_up = incidents_.now();
  }
  if (ended_mounts_.contains(change.mount) &&
      (incidents_.excuse(incidents_.find(Cause::death, change.mount), clause::kMachineDies, change.mount, ino) ||
       incidents_.excuse(incidents_.find(Cause::power_cut, kAnyMount, now), clause::kPowerCut, change.mount, ino)))
    change.lost = incidents_.now();
  else if (const auto since = now - kWrittenBackWithin; record.closed != kNever &&
                                                        incidents_.time_of(record.closed) <= since &&
                                                        incidents_.outage(kAnyMount, since) == nullptr)
    change.durable = incidents_.now();
}

void Changes::mount_ended(std::size_t mount) {
  ended_mounts_.insert(mount);
  update();
}

void Changes::reported_lost(std::size_t mount, const std::set<Ino>& inodes) {
  for (auto* one : pending_)
    if (one->change->mount == mount && one->covers_any(inodes))
      one->change->lost = std::min(one->change->lost, incidents_.now());
}

bool Changes::have_conflict(std::size_t mount, const std::set<Ino>& inodes) const {
  const auto records = std::views::values(all_);
  return std::ranges::any_of(records, [&](const Record& own) {
    const auto meets = [&](const Record& other) {
      const auto& change = *other.change;
      const auto& fields = other.footprint.fields;
      return change.mount != mount && change.outcome != Change::Outcome::refused &&
             (change.delayed != kNever ? std::max(change.ended, change.durable) : change.ended) > own.change->begun &&
             std::ranges::find_first_of(fields, own.footprint.fields) != fields.end();
    };
    return own.change->mount == mount && own.change->delayed != kNever && own.change->durable == kNever &&
           own.covers_any(inodes) && std::ranges::any_of(records, meets);
  });
}

void Changes::forget_durability() {
  pending_.clear();
  const auto forget = [this](Change& change) {
    change.ended = std::min(change.ended, incidents_.now());
    change.durable = change.delayed = kNever;
    change.lost = 0;
  };
  for (const auto& [begun, record] : all_) forget(*record.change);
  for (const auto& change : observed_) forget(*change);
}

}  // namespace chordfs::swarm
