#pragma once
// The mount reaches an inode in its own kernel through a descriptor of the calling thread, /proc/TID/fd/N, by its file
// handle, or by an alias (kernel/inode_aliases.h). These functions are not for the event loop: they may wait for this
// mount.

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>

namespace chordfs::mount {

struct FileId {
  std::string device;  ///< "MAJOR:MINOR"
  std::uint64_t ino = 0;
};

/// The kernel knows a file of a FUSE mount under these numbers.
struct FileHandle {
  std::uint64_t node = 0, generation = 0;
};

/// With `revalidated` the kernel asks for the attributes first. It waits for the reply, and then for locked pages.
enum class Freshness : std::uint8_t { cached, revalidated };

/// Returns an empty path if the thread has no descriptor of the file, or the mount may not see it.
std::string find_descriptor(pid_t thread, const FileId& file);
/// Returns the size in the kernel's inode, or nothing unless `path` leads to this file.
std::optional<std::uint64_t> kernel_size(const std::string& path, const FileId& file, Freshness freshness);
/// Does the same by open_by_handle_at(2), which needs CAP_DAC_READ_SEARCH and a mount point in this namespace.
std::optional<std::uint64_t> kernel_size(const FileHandle& handle, const FileId& file, Freshness freshness);
/// Does the same by a lookup below such a mount point. It needs search permission, and waits for changes there.
std::optional<std::uint64_t> kernel_size_by_alias(const std::string& alias, const FileId& file, Freshness freshness);

}  // namespace chordfs::mount
