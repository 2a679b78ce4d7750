#pragma once
// What the ring's settings (wire::RingSettings) may be, and how snapshots come and go in them. Pure; any thread.

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <functional>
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
/// Of the whole ring: every node keeps their list in memory, and fetches it after each change.
inline constexpr int kSnapshotsMax = 4096;
/// A snapshot that was asked for is given up after so long.
inline constexpr std::chrono::seconds kSnapshotWithin{60};
/// The name under which a directory shows its snapshots.
inline constexpr std::string_view kSnapshotsName = ".snapshots";

/// The error says what is wrong, to the person who asked for it.
Result<void> check_settings(const wire::RingSettings& settings);

std::chrono::seconds lock_timeout(const wire::RingSettings& settings);
/// This is never less than the lock timeout.
std::chrono::seconds session_timeout(const wire::RingSettings& settings);

/// Null: there is none. It may not be taken yet.
const wire::Snapshot* find_snapshot(const wire::RingSettings& settings, std::uint64_t dir, std::string_view name);
bool has_cut(const wire::RingSettings& settings, std::uint64_t cut);
/// Asks arc 0's leader to take it. Nothing happens if one with this `id` is there. Errors: exists.
Result<void> want_snapshot(wire::RingSettings& settings, const wire::Snapshot& snapshot);
/// Removes the oldest snapshots that a schedule has taken and does not keep.
void drop_surplus(wire::RingSettings& settings,
                  const std::function<std::uint32_t(const wire::Schedule&)>& keeps = &wire::Schedule::keep);

/// Removes the elements of a repeated field for which `goes` holds.
template <class Field, class Goes>
void erase_where(Field& field, Goes goes) {
  field.erase(std::remove_if(field.begin(), field.end(), goes), field.end());
}

}  // namespace chordfs
