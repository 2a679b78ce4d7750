#pragma once
// FUSE_INTERRUPT does not say which signal has come. /proc does, for threads in the mount's PID namespace.

#include <sys/types.h>

#include <cstdint>
#include <string_view>

namespace chordfs::mount {

enum class PendingSignal : std::uint8_t {
  other,        ///< There is none, or the program goes on after it, as after a timer's.
  termination,  ///< The program handles SIGINT, SIGQUIT or SIGTERM, which ask it to end.
  fatal,
};

/// Parses the text of /proc/TID/status.
PendingSignal pending_signal_in(std::string_view status);
/// A process that closes its files as it exits has no signal pending any more.
bool is_exiting(pid_t thread);

}  // namespace chordfs::mount
