#pragma once
// The system calls of the role `node`. Those that need the ring have a timeout, and then fail with `unavailable`.
// Thread: any. Errors: bad_handle for a mount whose processes have died.

#include <sys/statvfs.h>

#include <optional>
#include <string>

#include "proto/base/process/mount_table.h"
#include "proto/base/result.h"

namespace chordfs::csi {

/// Returns what is mounted on this path, without asking that filesystem.
std::optional<MountEntry> mount_on(const std::string& target);
/// Returns the path in the ring that the kernel last knew for a bind mount's directory.
std::string directory_of(const MountEntry& bound);
bool has_bind_mounts(const std::string& mount_point);

/// Shows the directory `path` of the ring at `target`. The path must have no symbolic link.
Result<void> bind_volume(const std::string& mount_point, const std::string& path, const std::string& target,
                         bool read_only);
/// Removes the bind mount and its directory, if they exist.
Result<void> unbind_volume(const std::string& target);

Result<void> flush(const std::string& directory);
/// Errors: not_found for a volume that was deleted.
Result<struct statvfs> volume_usage(const std::string& target);
/// Errors: read_only for a volume in a mirror or a demoted directory.
Result<void> check_writable(const std::string& target);
/// Does what chordfs-mount --replace does, unless the mount runs this program already.
Result<void> upgrade_mount(const std::string& mount_point, const std::string& program);

}  // namespace chordfs::csi
