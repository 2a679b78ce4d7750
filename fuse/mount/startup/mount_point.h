#pragma once
// The directory that is mounted on, and what this machine says about it. No call here waits for a mounted file system
// to answer, except check_mount_point() for whatever is mounted on the way to it.

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/mount/startup/exit.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

/// Returns the uppermost mount on exactly this absolute path.
std::optional<MountEntry> mounted_at(const std::string& path,
                                     const std::vector<MountEntry>& table = read_mount_table());

enum class Contents { must_be_empty, may_be_anything };
/// Makes `path` absolute. A problem if nothing can be mounted there.
Problem check_mount_point(std::string& path, Contents contents);
/// A problem if the disk cache would lie in the mount itself. Other faults of that directory only get a warning.
Problem check_cache_dir(const std::string& cache_dir, const std::string& mount_point);
/// A problem if this machine or this user has no FUSE.
Problem check_fuse(bool root);

/// Gives the ChordFS that is mounted at `path` the flags that these -o options name (mount_options.h), and removes its
/// others. For a person nosuid and nodev stay, because a person names only what is to change; mount(8) names every flag
/// that is to be set.
Problem change_flags(const std::string& path, const std::vector<std::string>& options, StartedBy caller);

/// Root only: lets the kernel read ahead further than its 128 KiB. Quietly does nothing where that is not possible.
void raise_read_ahead(const std::string& device);

enum class Unmounted { clean, detached, not_mounted, failed };
/// Unmounts `path` if `device` is mounted there; otherwise the result is not_mounted. This waits until the kernel has
/// written back its dirty pages, so it must not run on the thread that serves the mount. If programs are using the
/// mount, it is `detached`: dirty pages are written back, no path leads to the mount any more, and it ends when the
/// process that serves it does. `reason` is set for every result but `clean`.
Unmounted unmount(const std::string& path, const std::string& device, std::string& reason);

}  // namespace chordfs::mount
