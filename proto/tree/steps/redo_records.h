#pragma once
// Redo records keep a mount's changes in order across arcs. Where changes for several arcs alternate, the mount makes a
// batch for each arc, and these form a group. The first one carries its siblings, so one log entry commits the whole
// group. Only then does the mount send the siblings to their arcs.
//
// A redo record is exactly that later request. If the mount dies, the leader sends it instead
// (daemon/node/transactions/redo.h), and its sequence number makes it happen once. Pure; any thread.

#include <string_view>

#include "proto/tree/records/outcome.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

/// Refuses siblings that their arcs could never answer, because their records would stay for good.
Outcome check_siblings(const OwnArc& own_arc, const wire::Operation& operation);
/// The operation's own part has been applied.
void put_redo_records(MutableRecords& records, const wire::Operation& operation);
wire::Answer forget_redo(MutableRecords& records, const wire::ForgetRedo& forget);

bool has_redo_records(const Records& records);
wire::QueryAnswer list_redo(const Records& records);
wire::QueryAnswer get_redo(const Records& records, const wire::RedoKey& key);
wire::QueryAnswer check_redo(const OwnArc& own_arc, const Records& records, const wire::RedoKey& key);

bool is_redo_record(std::string_view key, std::string_view value);

}  // namespace chordfs::tree
