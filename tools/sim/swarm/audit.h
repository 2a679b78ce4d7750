#pragma once
// An audit reads a whole tree through one mount, and has the Model check all of it. Thread: the world's.

#include <optional>
#include <vector>

#include "tools/sim/swarm/mount.h"
#include "tools/sim/swarm/oracle/model.h"

namespace chordfs::swarm {

awaitable<Result<std::vector<DirectoryEntry>>> list_entries(Mount& mount, Ino dir, std::size_t page_entries, bool plus);

/// With `taken`, the tree is that of a snapshot, which was taken within this window.
awaitable<Result<void>> audit(Model& model, Mount& mount, Ino dir, std::optional<Window> taken = {});
/// After `chordfs recover`: what can be read must have been written there once, and the Model adopts it. Entries that
/// cannot be read are left alone from then on.
awaitable<Result<void>> salvage(Model& model, Mount& mount, Ino dir);

}  // namespace chordfs::swarm
