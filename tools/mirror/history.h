#pragma once
// These are the rules for when a mirror commits, what its snapshots are called, and which it keeps (README.md,
// "History"). Pure; any thread.

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "proto/wire/settings.pb.h"

namespace chordfs::mirror {

/// Intervals are aligned to the clock, so that mirrors which are due together share one cut at the primary.
bool is_due(const wire::Mirror& mirror, std::int64_t now);

inline constexpr std::string_view kMirrored = "mirror", kDiverged = "diverged", kUnfinished = "unfinished",
                                  kRecovered = "recovered";
/// A name such as mirror-2026-12-31T06.40.00Z-1f3a9c has the time `at`, three digits with the number of the interval by
/// the other ring's clock, and three random digits. This returns all but the last three.
std::string name_stem(std::string_view kind, const wire::Mirror& mirror, std::int64_t at,
                      std::int64_t at_other_ring = 0);
std::string stem_of(const wire::Snapshot& snapshot);
std::string complete_name(const std::string& stem, std::uint64_t random);
/// Returns true if the mirror may remove the snapshot by itself.
bool is_removable(const wire::Mirror& mirror, const wire::Snapshot& snapshot);

/// `all` has the directory's snapshots, the oldest first. Returns those before the base that are no longer kept.
std::vector<wire::Snapshot> expired_snapshots(const wire::Mirror& mirror, const std::vector<wire::Snapshot>& all);
/// Returns how many of the snapshots are commits.
std::size_t count_commits(const std::vector<wire::Snapshot>& all);

}  // namespace chordfs::mirror
