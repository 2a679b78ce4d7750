#pragma once
// A mount that was cut off replays its journal although its directory delegations were revoked. A step on an entry
// names the inode that it expects there. A step on an inode conflicts only if the change counters show that another
// session has changed a field that it overwrites.
//
// Steps also carry a checksum of the overwritten values. It decides for an extended attribute, and for the changes that
// an arc has made before feature::kChangeCounters. Pure; any thread.

#include <cstdint>

#include "proto/tree/data/change_counters.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

/// Gives the step what a replay needs. `inode` is the mount's copy before the step.
void prepare_for_replay(wire::Step& step, const wire::Inode& inode, std::uint64_t session);

/// Returns true unless the inode has the values that the step was to overwrite.
bool finds_other_values(const wire::Step& step, const wire::Inode& inode);
/// Decides a step with a base version. Other sessions have `changed` these fields since.
bool has_conflict(const wire::Step& step, const wire::Inode& inode, Fields changed);
/// Removes the mode, owner and group from the commit where other sessions have `changed` them.
void yield_owner_and_mode(wire::Commit& commit, Fields changed);
/// Adapts a commit without a conflict to the present inode: newer attributes stay, and the data fits the file's layout.
void rebase(wire::Commit& commit, const wire::Inode& inode, Fields changed);

}  // namespace chordfs::tree
