#pragma once
// These functions check the blocks of a ring for `chordfs verify`. Each request is short, however large a node is.
// Thread: main's. Errors: cancelled, not_permitted; what else fails becomes a finding.

#include <set>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/wire/placement_table.h"
#include "tools/cli/reports/compare.h"

namespace chordfs::cli {

/// Has all nodes of version 0.3 or later read all their blocks, at the same time, and shows the progress.
awaitable<Result<std::vector<Finding>>> scrub_nodes(RingClient& client, const std::vector<wire::Status>& statuses);

/// Compares the holders of every bucket. A block that is still moving is no finding. `silent` are nodes that are not
/// asked any more, and gains those that do not answer.
awaitable<Result<std::vector<Finding>>> compare_holders(RingClient& client, std::shared_ptr<const PlacementTable> table,
                                                        std::set<std::string>& silent);

}  // namespace chordfs::cli
