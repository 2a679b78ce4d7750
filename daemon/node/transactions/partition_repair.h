#pragma once
// `chordfs recover` may roll arcs back to different moments. A range of a split directory's names may then lie in no
// arc, or in one that the directory's inode does not list, and could be neither listed nor used.
// Thread: the Runtime's.

#include <cstdint>
#include <optional>

#include "proto/client/client.h"

namespace chordfs {

/// Returns the transaction that closes the first such gap, with an empty partition if the names are lost. The
/// directory's arc coordinates it. Splits that run meanwhile are never taken for a gap.
awaitable<Result<std::optional<wire::Transaction>>> plan_partition_repair(Client& client, std::uint64_t dir);

}  // namespace chordfs
