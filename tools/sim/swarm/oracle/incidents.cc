#include "tools/sim/swarm/oracle/incidents.h"

#include <spdlog/spdlog.h>

#include <algorithm>

namespace chordfs::swarm {

namespace {
/// A ring has its leaders back within this time (I29), and a mount has renewed its session and sent its changes.
constexpr Duration kRingRecovery = 10s, kMountRecovery = 4s;
/// A clock that is fast by a quarter counts 12 s in 9.6 s, and the last renewal may be 3.3 s older than the outage.
constexpr Duration kSilenceMin = 6s, kUntilNextRenewal = 3300ms;

bool strikes(const Incident& incident, std::optional<std::size_t> mount) {
  return !incident.mount || !mount || incident.mount == mount;
}

bool is_outage(const Incident& incident) {
  return incident.cause <= Cause::power_cut;
}
}  // namespace

Moment Incidents::now() {
  times_.push_back(world_.now());
  return times_.size() - 1;
}

void Incidents::add(Cause cause, std::optional<std::size_t> mount, Duration lasts) {
  const auto until = world_.now() + lasts;
  all_.push_back({cause, mount, world_.now(), until, until + (mount ? kMountRecovery : kRingRecovery)});
}

void Incidents::calm() {
  for (auto& one : all_) {
    one.until = std::min(one.until, world_.now());
    one.recovered = std::min(one.recovered, world_.now());
  }
}

const Incident* Incidents::find(Cause cause, std::optional<std::size_t> mount, Time since) const {
  for (const auto& one : all_)
    if (one.cause == cause && strikes(one, mount) && one.recovered > since) return &one;
  return nullptr;
}

const Incident* Incidents::outage(std::optional<std::size_t> mount, Time since) const {
  for (const auto& one : all_)
    if (is_outage(one) && strikes(one, mount) && one.recovered > since) return &one;
  return nullptr;
}

const Incident* Incidents::silence(std::size_t mount, Time since) const {
  const Incident* first = nullptr;
  Time until, recovered;
  for (const auto& one : all_) {
    if (!is_outage(one) || !strikes(one, mount)) continue;
    if (first == nullptr || one.from > recovered) first = &one;
    until = std::max(until, one.until);
    recovered = std::max(recovered, one.recovered);
    const bool is_relayed = first == &one && one.cause == Cause::one_link;
    if (!is_relayed && recovered > since &&
        std::min(until + kUntilNextRenewal, world_.now()) >=
            std::max(first->from, since - kUntilNextRenewal) + kSilenceMin)
      return first;
  }
  return nullptr;
}

bool Incidents::have_struck_nodes() const {
  return std::ranges::any_of(all_, [](const Incident& one) { return !one.mount; });
}

bool Incidents::excuse(const Incident* incident, const Clause& clause, std::size_t mount, Ino ino) {
  if (incident != nullptr) excuse(clause, mount, ino, incident->from);
  return incident != nullptr;
}

void Incidents::excuse(const Clause& clause, std::size_t mount, Ino ino, Time since) {
  ++excuses_[clause.name];
  spdlog::debug("excuse for mount {}, inode {:x}, since {} ms: \"{}\"", mount, ino, since.time_since_epoch() / 1ms,
                clause.words);
}

}  // namespace chordfs::swarm
