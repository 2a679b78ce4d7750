#pragma once
// KernelFile is an O_PATH descriptor of one of this mount's own files, through which the mount reads and corrects the
// size in its kernel's inode. Its functions are not for the event loop: they may wait for this mount. An object stays
// on its thread, which may have a descriptor table of its own (kernel/private_device.h).

#include <sys/types.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "proto/base/descriptor.h"

namespace chordfs::mount {

struct FileId {
  std::string device;  ///< "MAJOR:MINOR"
  std::uint64_t ino = 0;
};

/// The kernel knows a file of a FUSE mount under these numbers.
struct FileHandle {
  std::uint64_t node = 0, generation = 0;
};

enum class MountPoints : std::uint8_t { any, writable };

class KernelFile {
 public:
  using Ptr = std::unique_ptr<const KernelFile>;

  // These return null unless they reach the file.
  static Ptr by_path(const std::string& path, const FileId& file);
  /// Goes through /proc/TID/fd, so the thread must have the file open, and the mount must be allowed to see that.
  static Ptr by_thread(pid_t thread, const FileId& file);
  /// Needs CAP_DAC_READ_SEARCH and a mount point in this namespace.
  static Ptr by_handle(const FileHandle& handle, const FileId& file, MountPoints mounts);
  /// Looks up an alias (kernel/inode_aliases.h) below such a mount point. That needs search permission, and waits for
  /// changes of that directory.
  static Ptr by_alias(const std::string& alias, const FileId& file, MountPoints mounts);

  explicit KernelFile(int descriptor) : descriptor_(descriptor) {}

  int descriptor() const { return descriptor_.number(); }
  /// Makes no request, and waits for nothing.
  std::optional<std::uint64_t> cached_size() const;
  /// The kernel asks for the attributes, sets the size, and then waits for locked pages to truncate its page cache.
  bool fetch_attributes() const;
  /// Does the same under the inode's lock, which keeps write(2) out until the page cache is truncated. Does nothing
  /// while the kernel's attributes are valid. Returns false if the kernel cannot, as on a read-only mount.
  bool fetch_attributes_locked() const;

 private:
  Descriptor descriptor_;
};

}  // namespace chordfs::mount
