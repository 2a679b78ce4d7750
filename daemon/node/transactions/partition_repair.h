#pragma once
// `chordfs recover` may roll arcs back to different moments. A range of a split directory's names may then lie in no
// arc, or in one that the directory's inode does not list, and could be neither listed nor used.
// Thread: the Runtime's.

#include <cstdint>
#include <optional>

#include "proto/client/client.h"

namespace chordfs {

/// Returns the next transaction towards a partition for this name hash, which is an empty one if the names are lost, or
/// nothing if it has one. The directory's arc coordinates it. Splits that run meanwhile are never taken for a gap.
awaitable<Result<std::optional<wire::Transaction>>> plan_partition_repair(Client& client, std::uint64_t dir,
                                                                          std::uint64_t hash);

/// Fails if another arc has a part of the range as well. One of the two has stale entries, which a split would revive.
awaitable<Result<void>> check_split(Client& client, wire::SplitPartition split);

}  // namespace chordfs
