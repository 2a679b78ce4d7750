#pragma once
// These functions decide for the keeper of the roster which silent nodes are out, and whether the ring is short of
// space. Pure; any thread.

#include <map>
#include <set>
#include <string>

#include "proto/cluster/cluster_map.h"

namespace chordfs {

/// A node that has been silent for so long is away, and not merely restarting.
inline constexpr Duration kAwayAfter = std::chrono::seconds(10);

/// Returns the nodes whose replicas are to be rebuilt. `silences` has those that have missed several heartbeats.
///
/// Maintenance holds that off as far as may_wait_for() allows. A
/// failure during a maintenance that takes the last spare shard is not given `evict_after` to end.
std::set<std::string> nodes_to_evict(const ClusterMap& map, const std::map<std::string, Duration>& silences,
                                     Duration evict_after);

/// Returns true if the ring keeps most of its usable space without these nodes.
bool has_space_without(const ClusterMap& map, const std::set<std::string>& nodes);

}  // namespace chordfs
