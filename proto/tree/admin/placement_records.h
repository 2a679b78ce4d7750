#pragma once
// Each arc keeps its placement tables, and arc 0 keeps the roster. Leaders compute both, and the arc only makes sure
// that a change replaces what its author has seen. These are pure functions over records; any thread.
// Errors: stale; invalid.

#include "proto/state/state_machine.h"
#include "proto/tree/records/state.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

wire::QueryAnswer get_placement(const Records& records, const wire::GetPlacement& query);
wire::Answer put_placement(const OwnArc& own_arc, MutableRecords& records, const wire::PutPlacement& operation);

wire::QueryAnswer get_roster(const Records& records);
wire::Answer put_roster(const OwnArc& own_arc, MutableRecords& records, const wire::PutRoster& operation);

}  // namespace chordfs::tree
