#pragma once
// These are the rules about mirrors and held snapshots that nodes and commands share. Pure; any thread.

#include <chrono>
#include <cstdint>
#include <string_view>

#include "proto/wire/rpc.pb.h"
#include "proto/wire/settings.pb.h"

namespace chordfs {

/// Both lists are part of the ring's settings, which every node fetches after each change.
inline constexpr int kMirrorsMax = 100, kHoldsMax = 1000;
/// A mirror needs up to three, so this bounds what one key can pin.
inline constexpr int kHoldsPerDirectoryMax = 24;
/// In a secondary's .snapshots, this name stands for the last committed snapshot.
inline constexpr std::string_view kLatestName = "latest";

/// Returns null if the directory has no such record.
const wire::Mirror* find_mirror(const wire::RingSettings& settings, std::uint64_t dir);
const wire::Hold* find_hold(const wire::RingSettings& settings, std::uint64_t snapshot);
bool is_held(const wire::RingSettings& settings, const wire::Snapshot& snapshot);
std::uint64_t owner_of_holds(std::string_view secret);

inline bool has_commit(const wire::Mirror& mirror) {
  return mirror.committed().at() != 0;
}
/// Returns the age of the last committed snapshot, or of the mirror if it has none yet.
std::chrono::seconds lag_of(const wire::Mirror& mirror, std::int64_t now);
/// A mirror is late once its lag exceeds this.
std::chrono::seconds lag_allowed(const wire::Mirror& mirror);
/// Returns by how much the hold's owner is late, or zero.
std::chrono::seconds late_by(const wire::RingSettings& settings, const wire::Hold& hold, std::int64_t now);
wire::MirrorLag worst_lag(const wire::RingSettings& settings, std::int64_t now);

/// Removes what would let a member act as one of the ring's mirrors, or as its former primary.
void hide_mirror_secrets(wire::RingSettings& settings);

}  // namespace chordfs
