#pragma once
// Transactions over several arcs: two-phase commit whose every step is an entry of some arc's log
// (../README.md). The leaders carry the messages; here is what each arc does on each, however often and
// late it comes.
//
// Participants: prepare, finish. A finished one is remembered until the coordinator's low-water mark has passed it, and
// below that mark nothing is ever prepared again: a late duplicate cannot bring a finished transaction back to life
// (M10 of daemon/arc/DESIGN.md).
// Coordinator: decide, forget. It decides once the others have prepared their parts, and by one entry that checks and
// applies its own: there is no moment in which it is undecided in the log.
//
// A prepared part can always be applied: its locks keep all as its checks saw it. Pure functions; any
// thread.

#include <cstdint>

#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// Where and when an operation is applied.
struct Moment {
  OwnArc own_arc;
  std::int64_t now = 0;
};

/// No error: this arc's vote is yes. The answer tells of the inodes that are to be made.
wire::Answer prepare(const Moment& moment, MutableRecords& records, const wire::Prepare& prepare);
wire::Answer finish(const Moment& moment, MutableRecords& records, const wire::Finish& finish);

/// If this commits the transaction, the answer has a `tx` and no error, and the other arcs are to finish their parts.
/// Otherwise nothing has changed.
wire::Answer decide(const Moment& moment, MutableRecords& records, const wire::Decide& decide, std::uint64_t session);
/// Forgets transactions of which all parts are finished.
wire::Answer forget(const Moment& moment, MutableRecords& records, const wire::Forget& forget);

// ---- What queries tell of it ----

/// COMMITTED, or UNKNOWN, which its leader alone can tell from UNDECIDED.
wire::QueryAnswer::TxState transaction_state(const Records& records, std::uint64_t number);
/// All that are committed here and not forgotten, all that are prepared here and not finished.
void list_transactions(const Records& records, wire::QueryAnswer& answer);

}  // namespace chordfs::tree
