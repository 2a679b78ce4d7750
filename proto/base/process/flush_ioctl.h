#pragma once
// The requests that a command makes of the mount in which its path lies.

#include <sys/ioctl.h>

#include <array>

namespace chordfs {

/// The mount sends its written-back metadata to the ring. Unlike fsync(2), this leaves write errors to be reported to
/// the programs that they concern. Mounts before version 0.4 answer ENOTTY.
inline constexpr unsigned kFlushIoctl = _IO('C', 0xf7);
/// Returns the ID of the mount's ring. Mounts before version 0.5 answer ENOTTY.
using RingIoctlAnswer = std::array<char, 16>;
inline constexpr unsigned kRingIoctl = _IOR('C', 0xf8, RingIoctlAnswer);

}  // namespace chordfs
