#pragma once
// Tells from sysfs whether a directory lies on a hard disk. Any thread; it may wait for the directory's filesystem.

#include <filesystem>

#include "daemon/store/volume.h"

namespace chordfs {

/// An unknown device counts as a hard disk, so that nothing is taken for faster than it is.
DeviceKind device_kind_of(const std::filesystem::path& directory);

/// Does the same for a disk or a partition, given its directory in sysfs.
DeviceKind kind_in_sysfs(const std::filesystem::path& device, bool is_virtual_machine);

}  // namespace chordfs
