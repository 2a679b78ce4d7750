#pragma once
// What chordfs-node does about a damaged metadata database while no Node runs (daemon/node/cluster/store_watch.h).
// Thread: the Runtime's; blocks on the disk.

#include <optional>
#include <string>
#include <vector>

#include "daemon/main/identity_note.h"
#include "daemon/main/options.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// Sets the database aside if the ring can do without it. `served` is what is known of that ring.
/// Errors: corrupt, with the damage, the obstacle and the remedies.
awaitable<Result<void>> replace_store(Runtime& runtime, Transport& transport, const NodeOptions& options,
                                      std::optional<Served> served, Error damage);

/// After replace_store(), this makes the new node join the same ring with the same disks. Returns the paths
/// of those that it cannot take over.
std::vector<std::string> inherit_from_replaced_store(NodeOptions& options);

}  // namespace chordfs
