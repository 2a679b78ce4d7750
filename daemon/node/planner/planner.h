#pragma once
// These functions make the next placement table of an arc. They leave its version and epoch to the caller. README.md
// has the rules. Pure; any thread.

#include <vector>

#include "proto/id/id.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

/// Returns the table in which the arc's voters hold every bucket, as they do before the arc has a table.
PlacementTable first_table(TableId id, const std::vector<wire::Peer>& voters);

/// Returns the first table of a class that has no blocks yet. The voters hold it only if the roster has no other nodes.
PlacementTable empty_table(TableId id, const std::vector<wire::Peer>& voters, wire::Roster roster, ArcNumber arcs);

/// Returns the table that the roster calls for, as the table's class sees it (roster_for). Planning again with the same
/// roster changes nothing.
PlacementTable plan(const PlacementTable& table, const wire::Roster& roster, ArcNumber arcs);

/// Returns the table with the changes that a node asks for. A report of another epoch changes nothing.
PlacementTable with_report(PlacementTable table, const wire::PlacementReport& report);

/// Returns true if nodes have to compare their blocks again: a bucket has other holders or another layout, or a node
/// has gone out.
bool needs_new_epoch(const PlacementTable& before, const PlacementTable& after);

/// Returns true if the row changes once its holders are known to have all blocks.
bool awaits_settling(const PlacementTable& table, const BucketRow& row);

}  // namespace chordfs
