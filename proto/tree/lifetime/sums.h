#pragma once
// Sums: how much lies below each directory. Every arc knows what its own inodes add to their directories (shares.h).
// A directory's total is part of its own share, so carrying it up one level is a change of that inode. Where the next
// directory is of another arc, the leader passes on a note (daemon/node/background/usage_propagator.h). A note has the
// whole amount and a version, never a difference: if it comes twice or late, nothing changes.
//
// A directory has news (the record j) until its note is known to have reached the root.
// Pure functions over records; any thread. Limits: kCarriedAtOnce directories with news, kCarryVisitsMax with those
// above them, in one log entry.

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

TUNABLE(std::size_t, kCarriedAtOnce, 256, 2);
TUNABLE(std::size_t, kCarryVisitsMax, 2048, 2);

wire::Answer carry(State& state, const wire::Carry& operation);
wire::Answer note_sums(State& state, const wire::NoteSums& operation);
wire::Answer recount_sums(MutableRecords& records, const wire::RecountSums& operation);
/// The directory's inode is purged.
void forget_sums(MutableRecords& records, std::uint64_t dir);
bool has_sum_news(const Records& records);

}  // namespace chordfs::tree
