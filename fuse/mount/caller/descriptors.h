#pragma once
// The mount reaches an inode in its own kernel through a descriptor of the calling thread: /proc/TID/fd/N.
// These functions are not for the event loop: a link in /proc may wait for an execve(2) that waits for this mount.

#include <sys/types.h>

#include <cstdint>
#include <optional>
#include <string>

namespace chordfs::mount {

struct FileId {
  std::string device;  ///< "MAJOR:MINOR"
  std::uint64_t ino = 0;
};

/// Returns the size that the kernel has cached, without a request. Returns nothing unless `path` leads to this file.
std::optional<std::uint64_t> cached_size(const std::string& path, const FileId& file);
/// Returns an empty path if the thread has no descriptor of the file, or the mount may not see it.
std::string find_descriptor(pid_t thread, const FileId& file);
/// Has the kernel ask for the file's attributes. It waits for the reply, and then for locked pages. Returns false if
/// that has failed.
bool revalidate_attributes(const std::string& path);

}  // namespace chordfs::mount
