#include "tools/csi/protocol/capability.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>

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
}  // namespace

Result<MountRequest> parse_capability(const v1::VolumeCapability& capability) {
  using Mode = v1::VolumeCapability::AccessMode;
  if (capability.has_block()) return {Errc::invalid, "ChordFS has no block volumes: use volumeMode: Filesystem"};
  const auto mode = capability.access_mode().mode();
  if (!capability.has_mount() || mode == Mode::UNKNOWN)
    return {Errc::invalid, "the volume capability needs an access type and an access mode"};
  // The mounter flushes before it stops, so write-back is as safe as on a host.
  MountRequest request{.options = "hard,nodirsync",
                       .read_only = mode == Mode::SINGLE_NODE_READER_ONLY || mode == Mode::MULTI_NODE_READER_ONLY};
  for (const auto& list : capability.mount().mount_flags()) {
    for (const auto word : std::views::split(list, ',')) {
      const auto option = trimmed({word.begin(), word.end()});
      if (const auto name = option.substr(0, option.find('=')); std::ranges::count(kDriverOptions, name) > 0)
        return {Errc::invalid, fmt::format("the mount option '{}' cannot be set for a volume: remove it", name)};
      // Read-only is a flag of the bind mount, so that readers share a cache with writers.
      if (option == "ro")
        request.read_only = true;
      else if (option != "rw" && !option.empty())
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
