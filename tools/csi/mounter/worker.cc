#include "tools/csi/mounter/worker.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <charconv>
#include <filesystem>
#include <set>
#include <vector>

#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/caller/rights.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::csi {

namespace {
using Path = std::filesystem::path;

/// A process may end at any moment, so this cannot fail.
std::vector<Path> entries_of(const Path& directory) {
  std::vector<Path> entries;
  std::error_code gone;
  for (std::filesystem::directory_iterator one(directory, gone), end; one != end; one.increment(gone))
    entries.push_back(one->path());
  return entries;
}

std::string mount_namespace_of(const Path& process) {
  std::error_code gone;
  return std::filesystem::read_symlink(process / "ns/mnt", gone);
}

bool sees_host_processes() {
  const auto first = mount_namespace_of("/proc/1");
  return mount::sees_all_processes() || (!first.empty() && first != mount_namespace_of("/proc/self"));
}

std::vector<std::string> mount_points_of(const std::string& device, const std::vector<MountEntry>& table) {
  std::vector<std::string> points;
  for (const auto& entry : table)
    if (entry.device == device) points.push_back(entry.point);
  return points;
}

bool has_file_on(const std::string& device, const Path& process) {
  auto links = entries_of(process / "fd");
  for (const char* name : {"cwd", "root", "exe"}) links.push_back(process / name);
  return std::ranges::any_of(links, [&](const Path& link) {
    struct statx status{};
    return ::statx(AT_FDCWD, link.c_str(), AT_STATX_DONT_SYNC, 0, &status) == 0 &&
           device_text(status.stx_dev_major, status.stx_dev_minor) == device;
  });
}
}  // namespace

bool is_kubelet_running() {
  // Every kubelet listens there, also one that is part of another program, as in k3s.
  return mount::text_of("/proc/net/unix").contains("/device-plugins/kubelet.sock\n");
}

bool is_in_use(const std::string& device, pid_t ignored) {
  if (device.empty() || !sees_host_processes()) return true;
  auto on_host = mount_points_of(device, mount::mounts_seen_by(1));
  std::ranges::copy(mount_points_of(device, read_mount_table()), std::back_inserter(on_host));
  // Sandboxed services and monitoring pods have copies of the host's mounts, and do not use them.
  const auto is_volume = [&](const std::string& point) {
    return std::ranges::none_of(on_host, [&](const std::string& original) { return point.ends_with(original); });
  };
  std::set<std::string> namespaces;
  return std::ranges::any_of(entries_of("/proc"), [&](const Path& process) {
    const std::string name = process.filename();
    pid_t pid = 0;
    std::from_chars(name.data(), name.data() + name.size(), pid);
    if (pid == 0 || pid == ignored) return false;
    return (namespaces.insert(mount_namespace_of(process)).second &&
            std::ranges::any_of(mount_points_of(device, mount::mounts_seen_by(pid)), is_volume)) ||
           has_file_on(device, process);
  });
}

}  // namespace chordfs::csi
