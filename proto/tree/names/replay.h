#pragma once
// A mount that was cut off replays its journal although its directory delegations were revoked. A step on an entry
// names the inode that it expects there. A step on an inode carries a checksum of the fields that it overwrites, and
// conflicts only if another mount has changed one of these. Pure; any thread.

#include <cstdint>
#include <optional>

#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

/// Returns the checksum for the inode as it is before the step, or nothing if the step conflicts with no change of it.
std::optional<std::uint32_t> overwritten_by(const wire::Step& step, const wire::Inode& inode);

}  // namespace chordfs::tree
