#pragma once
// How a parent process moves a running mount from one keeper to another (KEEPER.md).

#include <fcntl.h>

#include <csignal>
#include <cstdlib>
#include <string>

namespace chordfs::mount {

/// A keeper that finds these two descriptor numbers in its environment resumes that mount, and mounts nothing.
inline constexpr const char* kMemoryVariable = "CHORDFS_KEEPER_MEMORY";
inline constexpr const char* kDeviceVariable = "CHORDFS_KEEPER_DEVICE";
/// This names a socket to the parent. Once a new mount serves, the keeper sends its memory file and device there.
inline constexpr const char* kParentVariable = "CHORDFS_KEEPER_PARENT";
/// Such a keeper then exits with kHandedOver and leaves the mount in place. Before version 0.5 the signal may
/// have to be repeated.
inline constexpr int kHandOverSignal = SIGUSR2;
inline constexpr int kHandedOver = 75;

/// Only that parent's SIGTERM then ends the mount. In a reboot systemd sends one to every process, while programs still
/// need the mount to save their state.
inline bool has_parent() {
  return std::getenv(kParentVariable) != nullptr;
}

/// Returns the signal with which a keeper has its server unmount.
inline int unmount_signal() {
  return has_parent() ? SIGINT : SIGTERM;
}

/// Passes a descriptor to the next program that this process executes.
inline void bequeath(const char* variable, int descriptor) {
  fcntl(descriptor, F_SETFD, 0);
  setenv(variable, std::to_string(descriptor).c_str(), 1);
}

}  // namespace chordfs::mount
