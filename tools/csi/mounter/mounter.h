#pragma once
// The role `mounter` runs one chordfs-mount for each mount that the role `node` asks for (../README.md). It has one
// thread.

#include <chrono>

#include "tools/csi/mounter/state_directory.h"

namespace chordfs::csi {

/// After SIGTERM each of the two roles waits so long for the other to hold the mounts. The chart adds a minute for an
/// unmount.
inline constexpr std::chrono::seconds kHandOverTimeout{240};

/// Returns after SIGTERM, with an error if mounts have died.
Result<void> run_mounter(const StateDirectory& directory);

}  // namespace chordfs::csi
