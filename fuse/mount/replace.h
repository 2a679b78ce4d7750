#pragma once
// chordfs-mount --replace: asks a mount to go on with the program that is installed now. The request names no program:
// the keeper takes the path that it was started from, so that no caller chooses what it runs.

#include <sys/ioctl.h>

#include <array>
#include <string>

#include "fuse/mount/exit.h"

namespace chordfs::mount {

/// Why the program stays, up to a zero. Empty: it was replaced.
using ReplaceAnswer = std::array<char, 1024>;
inline constexpr unsigned kReplaceIoctl = _IOR('C', 0xf5, ReplaceAnswer);

/// Returns when the new program serves.
Problem replace_program(const std::string& mount_point);

}  // namespace chordfs::mount
