#pragma once
// The pins of old values (trimming.h) also tell what has changed after a snapshot, so no change log is needed.
// Pure; any thread. Limits: kChangesPerPage.

#include "proto/base/tunable.h"
#include "proto/tree/records/state.h"

namespace chordfs::tree {

TUNABLE(std::size_t, kChangesPerPage, 2000, 1);

/// Returns the names whose entry or inode has changed. They may include unchanged ones, and some outside the directory.
wire::QueryAnswer list_changes(const Records& records, const wire::ListChanges& query);

}  // namespace chordfs::tree
