#include "tools/csi/protocol/capability.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <vector>

#include "fuse/mount/startup/mount_options.h"
#include "fuse/mount/startup/options.h"
#include "proto/base/text/words.h"

namespace chordfs::csi {

namespace {
constexpr std::size_t kOptionBytesMax = 1000;
/// These would change what is mounted, write into the driver's container, or keep the mount from outliving the driver.
constexpr auto kDriverOptions =
    std::to_array<std::string_view>({"allow_root", "auto_unmount", "cache-dir", "cache-dir-size", "fsname", "log-file",
                                     "plain", "remount", "ring", "subdir", "subtype", "wait"});
/// Volumes share a mount, which has only one SELinux label. So these are accepted, and have no effect.
constexpr auto kLabelOptions = std::to_array<std::string_view>({"context", "defcontext", "fscontext", "rootcontext"});

/// As with mount(8), a comma between double quotes belongs to the value.
Result<std::vector<std::string_view>> split_options(std::string_view list) {
  std::vector<std::string_view> options;
  bool is_quoted = false;
  std::size_t begin = 0;
  for (std::size_t at = 0; at <= list.size(); ++at) {
    if (at == list.size() || (list[at] == ',' && !is_quoted)) {
      options.push_back(trimmed(list.substr(begin, at - begin)));
      begin = at + 1;
    } else if (list[at] == '"') {
      is_quoted = !is_quoted;
    }
  }
  if (is_quoted) return {Errc::invalid, fmt::format("the mount option '{}' lacks a closing quote", options.back())};
  return options;
}
}  // namespace

bool is_reader_only(const v1::VolumeCapability& capability) {
  using Mode = v1::VolumeCapability::AccessMode;
  const auto mode = capability.access_mode().mode();
  return mode == Mode::SINGLE_NODE_READER_ONLY || mode == Mode::MULTI_NODE_READER_ONLY;
}

Result<MountRequest> parse_capability(const v1::VolumeCapability& capability) {
  if (capability.has_block()) return {Errc::invalid, "ChordFS has no block volumes: use volumeMode: Filesystem"};
  if (!capability.has_mount() || capability.access_mode().mode() == v1::VolumeCapability::AccessMode::UNKNOWN)
    return {Errc::invalid, "the volume capability needs an access type and an access mode"};
  // The mounter flushes before it stops, so write-back is as safe as on a host.
  MountRequest request{.options = "hard,nodirsync"};
  for (const auto& list : capability.mount().mount_flags()) {
    TRY(const auto options, split_options(list));
    for (const auto option : options) {
      const auto name = option.substr(0, option.find('='));
      if (std::ranges::count(kDriverOptions, name) > 0)
        return {Errc::invalid, fmt::format("the mount option '{}' cannot be set for a volume: remove it", name)};
      // Read-only is a flag of the bind mount, so that readers share a cache with writers.
      if (option == "ro")
        request.read_only = true;
      else if (option != "rw" && !option.empty() && std::ranges::count(kLabelOptions, name) == 0)
        request.options.append(",").append(option);
    }
  }
  if (request.options.size() > kOptionBytesMax)
    return {Errc::invalid, fmt::format("the mount options are longer than {} bytes", kOptionBytesMax)};
  mount::Options parsed;
  TRY_VOID(mount::add_mount_options(request.options, mount::Unknown::refused, parsed));
  return request;
}

}  // namespace chordfs::csi
