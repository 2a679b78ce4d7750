#pragma once
// The feature levels of a ring, and the first level of each feature (FORMAT.md, "Versions").
//
// Replicas that run different versions must do the same with one log entry. Whatever an operation does differently from
// an earlier version is therefore a feature, and stays off until the arc's own log has reached the feature's level.

#include <cstdint>

namespace chordfs {

/// A level has the number of the first protocol version whose programs know it.
inline constexpr std::uint32_t kLevelFirst = 5;
/// New rings begin with this level. Code must ask supports() instead of comparing with it, because it grows with
/// releases.
inline constexpr std::uint32_t kLevelCurrent = 9;

struct Feature {
  std::uint32_t first_level = 0;
};

namespace feature {

// Version 0.2 released level 6.
inline constexpr Feature kDelegations{6};  ///< Mounts hold directories, and send their changes in timed batches.
inline constexpr Feature kAccounting{6};   ///< Arcs keep back links, recursive usage, quotas, trash and settings.
inline constexpr Feature kSnapshots{6};    ///< A directory with snapshots cannot be removed.
inline constexpr Feature kMemberKeys{6};   ///< Arc 0 lists credentials, and a session belongs to one.
inline constexpr Feature kSeparateInlineData{6};  ///< Larger inline data has a record of its own.
inline constexpr Feature kLockPages{6};           ///< One record holds many file locks.
inline constexpr Feature kBatchedCleanup{6};      ///< Large truncations and ends of sessions take several log entries.
inline constexpr Feature kLargeXattrs{6};      ///< An inode takes a value of 64 KiB beside other extended attributes.
inline constexpr Feature kSessionRecovery{6};  ///< A new session may commit the dirty data of an expired one.

// Version 0.3 released level 7.
inline constexpr Feature kFileRecall{7};     ///< A change of a file waits for the delegations of its directories.
inline constexpr Feature kPreallocation{7};  ///< Ranges from fallocate(2) are recorded and count as used.
inline constexpr Feature kMappedLocks{7};  ///< Only one session at a time locks a file that is written through mmap(2).
inline constexpr Feature kRemovalOrigin{7};  ///< Inodes have a birth time, and removals name their process.
inline constexpr Feature kUnnamedFiles{7};  ///< A file that was created without a name can get one, as after O_TMPFILE.
inline constexpr Feature kTokenWithdrawal{7};  ///< A token can be ended before its time.
inline constexpr Feature kAnyDelegation{7};    ///< Directories with entries are delegated, unless mounts share them.
inline constexpr Feature kPlacement{7};        ///< Tables place blocks by weight, and nodes keep a block index.
inline constexpr Feature kErasureCoding{7};    ///< Tables may give large blocks an erasure code.

// Version 0.4 released level 8.
inline constexpr Feature kFinalBlockDeath{8};  ///< A block that an arc has given up is never named again.
inline constexpr Feature kAppendOnce{8};  ///< An append that is committed again is recognized, whoever wrote since.
inline constexpr Feature kCopyKeepsPreallocation{8};  ///< The holes of a copy leave preallocated ranges as they are.
inline constexpr Feature kRevokedAttributes{8};  ///< Attributes from a revoked write delegation do not undo later ones.
inline constexpr Feature kAnswersWithoutText{8};  ///< A remembered refusal has only its code, so texts may change.
inline constexpr Feature kCourtesy{8};     ///< A silent session stays open, and loses only what another one needs.
inline constexpr Feature kReplay{8};       ///< Changes from a revoked directory delegation apply unless they conflict.
inline constexpr Feature kMaintenance{8};  ///< No node is evicted while the roster has it in maintenance.
inline constexpr Feature kSharedLockDelegation{8};     ///< Several sessions may each grant shared locks of one file.
inline constexpr Feature kLockWithWriteDelegation{8};  ///< A lock can bring one, and each has a version of its own.
inline constexpr Feature kLeaderNews{8};  ///< Leaders announce orphans and ended sessions, so nobody polls for them.
inline constexpr Feature kSessionWatermark{8};  ///< One record for each home arc replaces the fences of its sessions.
inline constexpr Feature kSnapshotCatalog{8};   ///< Each snapshot has a record of its own, outside the ring's settings.
inline constexpr Feature kVersionIndex{8};      ///< Old values are indexed by the snapshots that need them.
inline constexpr Feature kSetMtimeStays{8};  ///< A late note from a partition does not undo utimes(2) of its directory.
inline constexpr Feature kPartitionFlags{8};  ///< A split directory can be immutable or append-only.
inline constexpr Feature kRecordChecks{8};    ///< Every leader can check its own records for `chordfs verify`.
inline constexpr Feature kMirrors{8};  ///< Snapshots can be held, directories made read-only, and keys tied to one.

// Version 0.5 has level 9.
inline constexpr Feature kChangeCounters{9};  ///< Counters decide a replay's conflicts, and it may span several arcs.
inline constexpr Feature kCrossChecks{9};     ///< A majority confirms from its own records what a deletion rests on.
inline constexpr Feature kQuarantine{9};      ///< Nodes keep the files of garbage while they have space.
inline constexpr Feature kOpenAppenders{9};   ///< An inode keeps the last append of each open session.
inline constexpr Feature kAppendedMark{9};    ///< A file's attributes say whether it has been appended to.

inline constexpr Feature kRosterPlacement{9};  ///< The roster alone decides where arcs are, and who is evicted.
inline constexpr Feature kRingTime{9};         ///< One wrong clock ends nothing early.
inline constexpr Feature kSessionEpochs{
    9};                                     ///< Sessions after a recovery have higher numbers, whatever the clocks did.
inline constexpr Feature kMirrorKeys{9};    ///< A mirror retires its own keys, and releases only its own failback.
inline constexpr Feature kUsageRecount{9};  ///< Arcs can tell each other their recursive usage afresh.
inline constexpr Feature kUnscheduling{9};  ///< A snapshot can leave its schedule, and return to it.
inline constexpr Feature kLinkRepairs{9};   ///< A repair of a link passes inode flags, and applies only once.
inline constexpr Feature kRevokedTokens{9};   ///< A revocation withdraws the tokens that the member has created.
inline constexpr Feature kStorageClasses{9};  ///< Inodes and blocks have a class, and arcs a table for each.
inline constexpr Feature kHeldTrash{9};       ///< The trash counts which of its bytes snapshots may have too.
}  // namespace feature

constexpr bool supports(std::uint32_t level, Feature feature) {
  return level >= feature.first_level;
}

/// Returns false for the levels of later versions.
constexpr bool is_known_level(std::uint32_t level) {
  return level <= kLevelCurrent;
}

}  // namespace chordfs
