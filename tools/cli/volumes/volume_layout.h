#pragma once
// The rules for a directory of volumes, which the Docker plugin and the CSI driver both follow. Pure; any thread.
//
// A volume is a sub-directory. It is built under unfinished_name() and then renamed, so that nobody finds it without
// its quota. Whoever creates or removes it locks its byte of kVolumeLockFile.

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "proto/base/result.h"

namespace chordfs::cli {

inline constexpr const char* kVolumeLockFile = ".lock";
inline constexpr std::uint32_t kVolumeModeDefault = 0755;

struct VolumeOptions {
  std::uint64_t bytes = 0, files = 0;  ///< Zero is no limit.
  std::optional<std::uint32_t> uid, gid, mode;
  std::string storage_class = {};  ///< Without one the volume has the class of the directory of all volumes.
};

/// Reads size, files, class, uid, gid and mode.
Result<VolumeOptions> parse_volume_options(const std::map<std::string, std::string>& typed);

/// Docker has the same rule. It keeps names from leaving the directory, and away from its dot-files.
Result<void> check_volume_name(const std::string& name);
std::string unfinished_name(const std::string& volume);
std::uint64_t lock_offset(const std::string& volume);

}  // namespace chordfs::cli
