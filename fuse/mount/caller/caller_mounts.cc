#include "fuse/mount/caller/caller_mounts.h"

#include <algorithm>

#include "fuse/mount/caller/rights.h"

namespace chordfs::mount {

std::vector<MountEntry> mounts_seen_by(pid_t thread) {
  return parse_mount_table(text_of(proc_path(thread, "mountinfo")));
}

bool has_idmapped_ring(const std::vector<MountEntry>& mounts) {
  return std::ranges::any_of(mounts,
                             [](const auto& one) { return one.type == kMountType && one.flags.contains("idmapped"); });
}

bool leads_to_mount(const std::vector<MountEntry>& mounts, const std::string& name) {
  const auto component = "/" + name + "/";
  for (const auto& outer : mounts) {
    if (outer.type != kMountType) continue;
    const auto top = outer.point == "/" ? outer.point : outer.point + "/";
    for (const auto& inner : mounts)
      if (inner.point.starts_with(top) && (inner.point + "/").find(component, top.size() - 1) != std::string::npos)
        return true;
  }
  return false;
}

}  // namespace chordfs::mount
