#pragma once
// These functions find changes of a secondary that no round has made. Thread: the Runtime's. Errors: those of TreeView.

#include <string>

#include "tools/mirror/sync/tree_sync.h"

namespace chordfs::mirror {

/// Returns a path that differs between the two snapshots although the sync has not touched it, or nothing.
awaitable<Result<std::string>> find_foreign_change(Client& client, wire::Snapshot before, wire::Snapshot after,
                                                   const SyncedNames& synced);
/// Returns true if the directory differs from its snapshot by more than change times.
awaitable<Result<bool>> has_changed_since(Client& client, wire::Snapshot snapshot);

}  // namespace chordfs::mirror
