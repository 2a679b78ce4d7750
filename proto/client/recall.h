#pragma once
// What a leader may ask back from a mount, and how that is written in wire::Leases. Pure.

#include <compare>
#include <cstdint>
#include <initializer_list>

namespace chordfs {

enum class RecallKind : std::uint8_t {
  lease,         ///< The mount forgets what it has cached of the inode.
  writes,        ///< It also flushes the inode's dirty data and journal, and returns all delegations of it.
  locks,         ///< This arrives as `writes`. The mount may answer before the arc has its locks.
  all_dirty,     ///< The mount flushes everything, as before a snapshot.
  releases,      ///< It releases the locks of all files that its programs have closed.
  quota_grants,  ///< A quota has changed, or another mount needs some of what this one was granted.
};

struct Recall {
  RecallKind kind = RecallKind::lease;
  std::uint64_t ino = 0;

  constexpr bool is_of_delegation() const { return kind == RecallKind::writes || kind == RecallKind::locks; }
  constexpr bool flushes() const { return is_of_delegation() || kind == RecallKind::all_dirty; }

  /// Messages name a recall by its inode, and the kinds without one by numbers that no inode has.
  constexpr std::uint64_t subject() const {
    if (kind == RecallKind::all_dirty) return 0;
    if (kind == RecallKind::quota_grants) return ~std::uint64_t{0};
    return kind == RecallKind::releases ? ~std::uint64_t{1} : ino;
  }
  static constexpr Recall parse(std::uint64_t subject, bool flushes) {
    for (const auto kind : {RecallKind::all_dirty, RecallKind::releases, RecallKind::quota_grants})
      if (Recall{kind}.subject() == subject) return {kind};
    return {flushes ? RecallKind::writes : RecallKind::lease, subject};
  }

  friend auto operator<=>(const Recall&, const Recall&) = default;
};

}  // namespace chordfs
