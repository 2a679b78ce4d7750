#pragma once
// Trimming: which old values (history.h) no snapshot needs. An old value of cut n serves the cuts after the key's old
// value before it, up to n; and a snapshot needs it only if its inode lay below the snapshot's directory then. An arc
// sees no more of that than the inode's own directory: the leader follows the way up (daemon/node/snapshots/trimmer.h).
//
// From feature::kVersionIndex on, each old value has pins. It begins with one that marks it as unexamined. The leader
// replaces that by a pin for the newest snapshot of each directory that needs it, and looks again only when that
// snapshot is removed. So trimming costs what has changed and what is freed, as with the deadlists of ZFS.
//
// Once old values are trimmed, a cut is right only below the directories of its snapshots.
// Pure functions over records; any thread. Limits: kTrimmedAtOnce old values, kTrimLooksMax stays in one answer.

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

TUNABLE(std::size_t, kTrimmedAtOnce, 1000, 8);
TUNABLE(std::size_t, kTrimLooksMax, 2000, 8);

wire::QueryAnswer list_history(const Records& records, const wire::ListHistory& query);
/// Returns the parents that the directory has had.
wire::QueryAnswer list_parents(const Records& records, std::uint64_t dir);
wire::Answer trim(const OwnArc& own_arc, MutableRecords& records, const wire::Trim& operation);

}  // namespace chordfs::tree
