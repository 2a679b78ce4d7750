#pragma once
// These parts of the FUSE protocol came with Linux 6.6 or later. Neither libfuse 3.14 nor Debian 12's headers know
// them.

#include <linux/fuse.h>
#include <sys/stat.h>

#include <cstdint>
#include <string_view>

#include "fuse/mount/kernel/libfuse.h"

namespace chordfs::mount {

/// Its arguments begin like those of FUSE_GETATTR.
inline constexpr std::uint32_t kStatxOpcode = 52;

/// Returns true for a FUSE_STATX, also after its opcode was changed to FUSE_GETATTR.
bool is_statx(const fuse_in_header& header);
/// `born` is in nanoseconds since 1970, and 0 if it is unknown. `timeout` is in seconds.
void reply_statx(int device, std::uint64_t call, const struct stat& stat, std::int64_t born, double timeout);

/// These are bits of fuse_init_in::flags2: FUSE_DIRECT_IO_ALLOW_MMAP and FUSE_ALLOW_IDMAP.
inline constexpr std::uint32_t kAllowDirectMappings = 1U << 4U, kAllowIdmap = 1U << 8U;

/// Returns what the kernel offers in this FUSE_INIT.
std::uint32_t flags2_of(std::string_view request);
/// Has libfuse process that request, and adds the flags to its reply. Returns false if that failed.
bool initialise_with(fuse_session* session, const fuse_buf& request, std::uint32_t flags2);

/// Has the kernel drop the inode's dentries that nothing uses (FUSE_NOTIFY_PRUNE). Before Linux 6.18 it does nothing.
void prune_dentries(int device, std::uint64_t node);

}  // namespace chordfs::mount
