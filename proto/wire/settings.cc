#include "proto/wire/settings.h"

#include <fmt/format.h>

#include <utility>

#include "proto/wire/layout.h"
#include "proto/wire/limits.h"
#include "proto/wire/mirrors.h"
#include "proto/wire/posix/names.h"

namespace chordfs {

Result<void> check_replica_count(std::uint32_t replicas) {
  if (replicas <= kReplicasMax && replicas % 2 == 1) return {};
  return {Errc::invalid, fmt::format("the replication factor must be an odd number from 1 to {}", kReplicasMax)};
}

Result<void> check_settings(const wire::RingSettings& settings) {
  const auto seconds_max = static_cast<std::uint64_t>(kSettingTimeMax.count());
  if (settings.replicas() != 0) TRY_VOID(check_replica_count(settings.replicas()));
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
  if (std::max({settings.snapshots_size(), settings.schedules_size(), settings.marked_size() / 2}) >
      kListedSnapshotsMax)
    return Error{
        Errc::invalid,
        fmt::format("a ring can have at most {} snapshots: remove some with chordfs snapshot rm", kListedSnapshotsMax)};
  if (settings.mirrors_size() > kMirrorsMax)
    return Error{Errc::invalid,
                 fmt::format("a ring can have at most {} mirrors: mirror a directory further up", kMirrorsMax)};
  for (const auto& snapshot : settings.snapshots()) TRY_VOID(check_snapshot(snapshot));
  for (const auto& schedule : settings.schedules()) TRY_VOID(check_schedule(schedule));
  return {};
}

Result<void> check_snapshot(const wire::Snapshot& snapshot) {
  if (is_name(snapshot.name())) return {};
  return Error{Errc::invalid, "a snapshot name must have 1 to 255 bytes, contain no /, and not be . or .."};
}

Result<void> check_schedule(const wire::Schedule& schedule) {
  const auto seconds = schedule.every_seconds();
  if (seconds > 0 && std::cmp_less_equal(seconds, kSettingTimeMax.count()) && schedule.keep() > 0) return {};
  return Error{Errc::invalid,
               "a snapshot schedule needs an interval of up to ten years, and must keep at least one snapshot"};
}

std::chrono::seconds lock_timeout(const wire::RingSettings& settings) {
  return std::max(kLockTimeout, std::chrono::seconds(settings.lock_timeout_seconds()));
}

std::chrono::seconds session_timeout(const wire::RingSettings& settings) {
  const auto set = settings.session_timeout_seconds();
  return std::max(lock_timeout(settings), std::chrono::seconds(set != 0 ? set : kSessionTimeoutSeconds));
}

bool lists_snapshots(const wire::RingSettings& settings) {
  return !settings.snapshots().empty() || !settings.schedules().empty() || !settings.marked().empty();
}

bool has_due_schedule(const wire::SnapshotTotals& totals, std::int64_t now) {
  return totals.schedules() > 0 && (now >= totals.next_due() || now <= totals.due_before());
}

std::chrono::seconds overdue_by(const wire::SnapshotTotals& totals, std::int64_t now) {
  if (totals.owed_since() <= 0 || now < totals.owed_since()) return {};
  const auto late = std::chrono::floor<std::chrono::seconds>(std::chrono::nanoseconds(now - totals.owed_since()));
  return late > kSnapshotOverdueAfter ? late : std::chrono::seconds();
}

}  // namespace chordfs
