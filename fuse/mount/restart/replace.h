#pragma once
// chordfs-mount --replace: asks a mount to go on with the program that is installed now. The request names no program:
// the keeper takes the path that it was started from, so that no caller chooses what it runs.

#include <sys/ioctl.h>

#include <array>
#include <string>

#include "fuse/mount/startup/exit.h"

namespace chordfs::mount {

/// Why the program stays, up to a zero. Empty: it was replaced.
using ReplaceAnswer = std::array<char, 1024>;
inline constexpr unsigned kReplaceIoctl = _IOR('C', 0xf5, ReplaceAnswer);

/// The answer is the running_program() of the mount, up to a zero. Version 0.2 does not know this request.
inline constexpr unsigned kProgramIoctl = _IOR('C', 0xf6, ReplaceAnswer);

/// Returns the path of this process's executable without symbolic links, or nothing without /proc.
std::string running_program();

/// Returns when the new program serves.
Problem replace_program(const std::string& mount_point);

}  // namespace chordfs::mount
