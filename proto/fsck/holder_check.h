#pragma once
// These functions check the blocks that nodes store. Each request is short, however large a node is.
// Thread: the Runtime's. Errors: those of ends_check(); what else fails becomes a finding.

#include <set>
#include <vector>

#include "proto/fsck/ring_check.h"
#include "proto/wire/placement_table.h"

namespace chordfs::fsck {

/// Has the nodes restore the quarantined blocks that a file names.
awaitable<Result<void>> review_quarantines(RingClient& client, const std::vector<wire::Status>& statuses,
                                           Report& report);

/// Has all nodes of version 0.3 or later read all their blocks, at the same time.
awaitable<Result<std::vector<Finding>>> scrub_nodes(RingClient& client, const Options& options,
                                                    const std::vector<wire::Status>& statuses);

/// Compares the holders of every bucket. A block that is still moving is no finding. `silent` are nodes that are not
/// asked any more, and gains those that do not answer.
awaitable<Result<std::vector<Finding>>> compare_holders(RingClient& client, std::shared_ptr<const PlacementTable> table,
                                                        std::set<std::string>& silent);

/// A node replaces a bad shard as soon as it knows of it. This waits a few seconds for that, and marks the findings
/// whose shards can be read again.
awaitable<Result<void>> confirm_repairs(RingClient& client, std::vector<Finding>& findings);

/// A put that has failed, or a deletion under way, leaves a block on some holders that no file needs. This drops
/// the findings that such a block is missing or bad. Leaders of version 0.2 cannot tell.
awaitable<Result<void>> drop_unnamed(RingClient& client, std::set<Finding>& findings);

}  // namespace chordfs::fsck
