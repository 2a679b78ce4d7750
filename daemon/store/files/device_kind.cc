#include "daemon/store/files/device_kind.h"

#include <sys/stat.h>
#include <sys/sysmacros.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <string>
#include <string_view>

#include "proto/base/process/mount_table.h"

namespace chordfs {

namespace {

constexpr std::array<std::string_view, 6> kVirtualDevices{"vd", "xvd", "loop", "nbd", "rbd", "drbd"};

/// Emulated SCSI and SATA disks have the names of real ones.
bool runs_under_hypervisor() {
  std::ifstream cpus("/proc/cpuinfo");
  for (std::string line; std::getline(cpus, line);)
    if (line.starts_with("flags")) return line.contains(" hypervisor");
  return false;
}

}  // namespace

DeviceKind kind_in_sysfs(const std::filesystem::path& device, bool is_virtual_machine) {
  std::error_code error;
  auto disk = std::filesystem::canonical(device, error);
  if (error) return {};
  if (std::filesystem::exists(disk / "partition", error)) disk = disk.parent_path();
  int rotational = 0;
  if (!(std::ifstream(disk / "queue" / "rotational") >> rotational)) return {};
  const auto name = disk.filename().string();
  return {.rotates = rotational != 0,
          .is_guess = is_virtual_machine ||
                      std::ranges::any_of(kVirtualDevices, [&](auto prefix) { return name.starts_with(prefix); })};
}

DeviceKind device_kind_of(const std::filesystem::path& directory) {
  std::error_code error;
  const auto mount = mount_of(std::filesystem::canonical(directory, error));
  if (error || !mount) return {};
  if (mount->type == "tmpfs") return {.rotates = false};
  auto device = mount->device;
  // A btrfs has a number of its own, and names one of its disks as its source.
  if (struct stat source{}; device.starts_with("0:") && mount->source.starts_with("/dev/") &&
                            ::stat(mount->source.c_str(), &source) == 0 && S_ISBLK(source.st_mode))
    device = device_text(major(source.st_rdev), minor(source.st_rdev));
  return kind_in_sysfs("/sys/dev/block/" + device, runs_under_hypervisor());
}

}  // namespace chordfs
