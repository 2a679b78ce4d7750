#pragma once
// A FUSE request does not say through which mount it has come. These functions look at all that its caller can see.

#include <sys/types.h>

#include <string>
#include <vector>

#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

/// Returns nothing for a thread of another PID namespace.
std::vector<MountEntry> mounts_seen_by(pid_t thread);
bool has_idmapped_ring(const std::vector<MountEntry>& mounts);
/// Returns true if something is mounted at or below an entry of this name in a ring.
bool leads_to_mount(const std::vector<MountEntry>& mounts, const std::string& name);

}  // namespace chordfs::mount
