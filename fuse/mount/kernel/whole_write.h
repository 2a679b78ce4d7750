#pragma once
// The kernel splits a write(2) past its pages into requests of the pages of 1 MiB of the program's memory. No request
// says how much is to come; the thread that waits in the call does.

#include <cstddef>
#include <cstdint>
#include <optional>

#include "fuse/mount/caller/system_call.h"

namespace chordfs::mount {

/// Up to here a write is never split: 1 MiB, less a page because it may begin and end within one.
constexpr std::size_t whole_bytes_max(std::size_t page_bytes) {
  return (std::size_t{1} << 20) - page_bytes;
}

/// Returns how many bytes a write(2) or pwrite(2) writes, or 0 if that cannot be told.
std::uint64_t bytes_of_write(const std::optional<SystemCall>& call);

/// Returns true if the kernel will go on with the thread's write, which has reached the offset `end` and has `rest`
/// bytes left. It ends the call early at RLIMIT_FSIZE, near 2 GiB, and at a fault in the buffer. This is not for the
/// event loop, because the buffer may be a mapping of this mount. Returns nothing if /proc does not show the call.
std::optional<bool> write_goes_on(pid_t thread, std::uint64_t end, std::uint64_t rest);

}  // namespace chordfs::mount
