#include "fuse/mount/caller/kernel_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <array>
#include <cerrno>
#include <cstddef>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <tuple>

#include "fuse/mount/caller/rights.h"
#include "fuse/mount/caller/system_call.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

namespace {
/// FILEID_INO64_GEN of linux/exportfs.h, which fuse_encode_fh() writes.
constexpr int kFuseHandleType = 0x81;

/// Makes no request. Returns nothing for a file on another device.
std::optional<struct statx> cached_status(int base, const std::string& path, int flags, const std::string& device) {
  struct statx found{};
  if (statx(base, path.c_str(), flags | AT_STATX_DONT_SYNC, STATX_INO, &found) != 0 ||
      device_text(found.stx_dev_major, found.stx_dev_minor) != device)
    return std::nullopt;
  return found;
}

bool leads_to(int base, const std::string& path, int flags, const FileId& file) {
  const auto status = cached_status(base, path, flags, file.device);
  return status && status->stx_ino == file.ino;
}

/// `opened` is negative if the open has failed.
KernelFile::Ptr adopt(int opened, const FileId& file) {
  if (opened < 0) return nullptr;
  auto adopted = std::make_unique<const KernelFile>(opened);
  return leads_to(opened, "", AT_EMPTY_PATH, file) ? std::move(adopted) : nullptr;
}

/// The mount may have been moved, be left only as a bind mount, or lie below another one. So this tries each of its
/// mount points, until `open_below` finds the file below the descriptor of one.
KernelFile::Ptr try_mount_points(const std::string& device, MountPoints mounts, int flags, const auto& open_below) {
  for (const auto& mount : read_mount_table()) {
    if (mounts == MountPoints::writable && mount.flags.starts_with("ro")) continue;
    if (mount.device != device || !cached_status(AT_FDCWD, mount.point, AT_NO_AUTOMOUNT, device)) continue;
    const Descriptor top(open(mount.point.c_str(), flags | O_DIRECTORY | O_CLOEXEC));
    if (!top.valid()) continue;
    if (auto found = open_below(top.number())) return found;
  }
  return nullptr;
}

int open_by_handle(int top, const FileHandle& handle) {
  const std::array words{static_cast<std::uint32_t>(handle.node >> 32U), static_cast<std::uint32_t>(handle.node),
                         static_cast<std::uint32_t>(handle.generation)};
  alignas(file_handle) std::array<std::byte, sizeof(file_handle) + sizeof(words)> buffer{};
  auto* encoded = new (buffer.data()) file_handle{.handle_bytes = sizeof(words), .handle_type = kFuseHandleType};
  std::memcpy(&buffer[sizeof(file_handle)], words.data(), sizeof(words));
  return open_by_handle_at(top, encoded, O_PATH | O_CLOEXEC);
}
}  // namespace

KernelFile::Ptr KernelFile::by_path(const std::string& path, const FileId& file) {
  return leads_to(AT_FDCWD, path, 0, file) ? adopt(open(path.c_str(), O_PATH | O_CLOEXEC), file) : nullptr;
}

KernelFile::Ptr KernelFile::by_thread(pid_t thread, const FileId& file) {
  const auto directory = proc_path(thread, "fd");
  // The thread may have thousands, but read(2), fcntl(2) and flock(2) name theirs first.
  if (const auto call = system_call_of(thread))
    if (auto found = by_path(fmt::format("{}/{}", directory, call->arguments[0]), file)) return found;
  std::error_code error;
  for (std::filesystem::directory_iterator one(directory, error), end; one != end; one.increment(error))
    if (auto found = by_path(one->path(), file)) return found;
  return nullptr;
}

KernelFile::Ptr KernelFile::by_handle(const FileHandle& handle, const FileId& file, MountPoints mounts) {
  return try_mount_points(file.device, mounts, O_RDONLY,
                          [&](int top) { return adopt(open_by_handle(top, handle), file); });
}

KernelFile::Ptr KernelFile::by_alias(const std::string& alias, const FileId& file, MountPoints mounts) {
  return try_mount_points(file.device, mounts, O_PATH, [&](int top) {
    auto found = adopt(openat(top, alias.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC), file);
    // This second lookup fails, so the kernel drops the dentry, which would keep an unlinked file in use.
    std::ignore = cached_status(top, alias, AT_SYMLINK_NOFOLLOW, file.device);
    return found;
  });
}

std::optional<std::uint64_t> KernelFile::cached_size() const {
  struct statx status{};
  if (statx(descriptor(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_SIZE, &status) != 0) return std::nullopt;
  return status.stx_size;
}

bool KernelFile::fetch_attributes() const {
  struct statx status{};
  return statx(descriptor(), "", AT_EMPTY_PATH | AT_STATX_FORCE_SYNC, STATX_SIZE, &status) == 0;
}

/// vfs_removexattr() checks the permissions under the inode's lock, and for that fuse_permission() fetches expired
/// attributes. Unless the check fails, the mount then refuses the name, which is in no namespace of Linux.
bool KernelFile::fetch_attributes_locked() const {
  const auto path = fmt::format("/proc/thread-self/fd/{}", descriptor());
  return removexattr(path.c_str(), "chordfs.none") != 0 && (errno == EOPNOTSUPP || errno == EACCES);
}

}  // namespace chordfs::mount
