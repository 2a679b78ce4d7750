#include "proto/wire/settings.h"

#include <fmt/format.h>

#include <map>
#include <set>

#include "proto/wire/layout.h"
#include "proto/wire/limits.h"
#include "proto/wire/posix/names.h"

namespace chordfs {

Result<void> check_settings(const wire::RingSettings& settings) {
  const auto seconds_max = static_cast<std::uint64_t>(kSettingTimeMax.count());
  if (settings.replicas() != 0 && (settings.replicas() > kReplicasMax || settings.replicas() % 2 == 0))
    return Error{Errc::invalid, fmt::format("the replication factor must be an odd number from 1 to {}", kReplicasMax)};
  const auto layout = Layout::from_number(settings.layout());
  if (!layout) return Error{Errc::invalid, "there is no such erasure code"};
  if (settings.replicas() != 0 && layout->parity >= settings.replicas())
    return Error{Errc::invalid,
                 fmt::format("the erasure code {} needs {} replicas of the metadata: see chordfs coding --help",
                             layout->text(), (layout->parity + 1U) | 1U)};
  if (settings.keep_deleted_seconds() > seconds_max)
    return Error{Errc::invalid, "removed files can be kept for at most ten years"};
  for (const auto seconds : {settings.lock_timeout_seconds(), settings.session_timeout_seconds()})
    if (seconds != 0 && (seconds < static_cast<std::uint64_t>(kLockTimeout.count()) || seconds > seconds_max))
      return Error{Errc::invalid, fmt::format("a timeout must be from {} s to ten years", kLockTimeout.count())};
  if (std::max({settings.snapshots_size(), settings.schedules_size(), settings.marked_size() / 2}) > kSnapshotsMax)
    return Error{
        Errc::invalid,
        fmt::format("a ring can have at most {} snapshots: remove some with chordfs snapshot rm", kSnapshotsMax)};
  for (const auto& snapshot : settings.snapshots())
    if (!is_name(snapshot.name()))
      return Error{Errc::invalid, "a snapshot name must have 1 to 255 bytes, contain no /, and not be . or .."};
  for (const auto& schedule : settings.schedules())
    if (schedule.every_seconds() == 0 || schedule.every_seconds() > seconds_max || schedule.keep() == 0)
      return Error{Errc::invalid,
                   "a snapshot schedule needs an interval of up to ten years, and must keep at least one snapshot"};
  return {};
}

std::chrono::seconds lock_timeout(const wire::RingSettings& settings) {
  return std::max(kLockTimeout, std::chrono::seconds(settings.lock_timeout_seconds()));
}

std::chrono::seconds session_timeout(const wire::RingSettings& settings) {
  const auto set = settings.session_timeout_seconds();
  return std::max(lock_timeout(settings), std::chrono::seconds(set != 0 ? set : kSessionTimeoutSeconds));
}

const wire::Snapshot* find_snapshot(const wire::RingSettings& settings, std::uint64_t dir, std::string_view name) {
  for (const auto& snapshot : settings.snapshots())
    if (snapshot.dir() == dir && snapshot.name() == name) return &snapshot;
  return nullptr;
}

bool has_cut(const wire::RingSettings& settings, std::uint64_t cut) {
  return std::ranges::count(settings.snapshots(), cut, &wire::Snapshot::cut) > 0;
}

Result<void> want_snapshot(wire::RingSettings& settings, const wire::Snapshot& snapshot) {
  if (const auto* there = find_snapshot(settings, snapshot.dir(), snapshot.name())) {
    if (there->id() == snapshot.id()) return {};
    return Error{Errc::exists, "the directory already has a snapshot of this name: choose another, or remove that one"};
  }
  *settings.add_snapshots() = snapshot;
  if (std::ranges::count(settings.marked(), snapshot.dir()) == 0) settings.add_marked(snapshot.dir());
  return {};
}

void drop_surplus(wire::RingSettings& settings, const std::function<std::uint32_t(const wire::Schedule&)>& keeps) {
  std::map<std::uint64_t, std::uint32_t> places;
  for (const auto& schedule : settings.schedules()) places[schedule.dir()] = keeps(schedule);
  std::set<std::uint64_t> surplus;
  for (auto one = settings.snapshots().rbegin(); one != settings.snapshots().rend(); ++one) {
    const auto left = places.find(one->dir());
    if (!one->scheduled() || one->cut() == 0 || left == places.end()) continue;
    if (left->second == 0)
      surplus.insert(one->id());
    else
      --left->second;
  }
  erase_where(*settings.mutable_snapshots(), [&](const auto& one) { return surplus.contains(one.id()); });
}

}  // namespace chordfs
