#pragma once
// What the ring's settings (wire::RingSettings) may be. Pure; any thread.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <string_view>

#include "proto/base/result.h"
#include "proto/base/tunable.h"
#include "proto/wire/settings.pb.h"

namespace chordfs {

inline constexpr std::chrono::seconds kKeepDeleted = std::chrono::hours(24);
/// A mount that is silent for so long loses a lock that another one wants. This is also the least that can be set,
/// because mounts rely on it.
inline constexpr std::chrono::seconds kLockTimeout{12};
/// A mount that is silent for so long loses its session, and with it all its locks and its journal.
TUNABLE(std::uint64_t, kSessionTimeoutSeconds, 86'400, 12);
/// A node that is away for longer has missed deletions of which no tombstone is left.
inline constexpr std::chrono::seconds kMaintenanceMax = std::chrono::days(7);
/// Of the time that names stay in the trash, and of the time between two snapshots of a schedule.
inline constexpr std::chrono::seconds kSettingTimeMax = std::chrono::days(3660);
/// These are for the whole ring.
TUNABLE(std::uint64_t, kSnapshotsMax, 200'000, 64);
inline constexpr std::uint64_t kSchedulesMax = 10'000;
/// Before feature::kSnapshotCatalog every node fetches the whole list after each change.
inline constexpr int kListedSnapshotsMax = 4096;
/// Stands for every directory that has snapshots.
inline constexpr std::uint64_t kAnyDirectory = ~std::uint64_t{0};
/// A snapshot that was asked for is given up after so long.
inline constexpr std::chrono::seconds kSnapshotWithin{60};
/// A schedule is overdue once its snapshot is so late.
inline constexpr std::chrono::seconds kSnapshotOverdueAfter = 2 * kSnapshotWithin;
/// The name under which a directory shows its snapshots.
inline constexpr std::string_view kSnapshotsName = ".snapshots";

/// The error says what is wrong, to the person who asked for it.
Result<void> check_settings(const wire::RingSettings& settings);
Result<void> check_replica_count(std::uint32_t replicas);

std::chrono::seconds lock_timeout(const wire::RingSettings& settings);
/// This is never less than the lock timeout.
std::chrono::seconds session_timeout(const wire::RingSettings& settings);

Result<void> check_snapshot(const wire::Snapshot& snapshot);
Result<void> check_schedule(const wire::Schedule& schedule);
/// Returns true if the settings have snapshots in themselves, as before feature::kSnapshotCatalog.
bool lists_snapshots(const wire::RingSettings& settings);
bool has_due_schedule(const wire::SnapshotTotals& totals, std::int64_t now);
/// Returns by how much the latest schedule is late, if it is overdue, and else zero.
std::chrono::seconds overdue_by(const wire::SnapshotTotals& totals, std::int64_t now);

/// Removes the elements of a repeated field for which `goes` holds.
template <class Field, class Goes>
void erase_where(Field& field, Goes goes) {
  field.erase(std::remove_if(field.begin(), field.end(), goes), field.end());
}

}  // namespace chordfs
