#include "fuse/mount/caller/descriptors.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <array>
#include <cstddef>
#include <cstring>
#include <filesystem>
#include <system_error>
#include <tuple>

#include "fuse/mount/caller/system_call.h"
#include "proto/base/at_end.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

namespace {
/// FILEID_INO64_GEN of linux/exportfs.h, which fuse_encode_fh() writes.
constexpr int kFuseHandleType = 0x81;

/// Makes no request. Returns nothing for a file on another device.
std::optional<struct statx> cached_status(int base, const std::string& path, int flags, const std::string& device) {
  struct statx found{};
  if (statx(base, path.c_str(), flags | AT_STATX_DONT_SYNC, STATX_INO | STATX_SIZE, &found) != 0 ||
      device_text(found.stx_dev_major, found.stx_dev_minor) != device)
    return std::nullopt;
  return found;
}

std::optional<std::uint64_t> size_at(int base, const std::string& path, const FileId& file, Freshness freshness) {
  const int flags = base == AT_FDCWD ? 0 : AT_EMPTY_PATH;
  struct statx reply{};
  if (freshness == Freshness::revalidated &&
      statx(base, path.c_str(), flags | AT_STATX_FORCE_SYNC, STATX_SIZE, &reply) != 0)
    return std::nullopt;
  const auto status = cached_status(base, path, flags, file.device);
  return status && status->stx_ino == file.ino ? std::optional<std::uint64_t>(status->stx_size) : std::nullopt;
}

/// The mount may have been moved, be left only as a bind mount, or lie below another one. So this tries each of its
/// mount points, until `size_below` returns a size for the descriptor of one.
std::optional<std::uint64_t> try_mount_points(const std::string& device, int flags, const auto& size_below) {
  for (const auto& mount : read_mount_table()) {
    if (mount.device != device || !cached_status(AT_FDCWD, mount.point, AT_NO_AUTOMOUNT, device)) continue;
    const int top = open(mount.point.c_str(), flags | O_DIRECTORY | O_CLOEXEC);
    if (top < 0) continue;
    const AtEnd closing([top] { close(top); });
    if (const auto size = size_below(top)) return size;
  }
  return std::nullopt;
}

/// This closes `opened`, which is negative if the open has failed.
std::optional<std::uint64_t> size_of_opened(int opened, const FileId& file, Freshness freshness) {
  if (opened < 0) return std::nullopt;
  const AtEnd closing([opened] { close(opened); });
  return size_at(opened, "", file, freshness);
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

std::string find_descriptor(pid_t thread, const FileId& file) {
  const auto directory = fmt::format("/proc/{}/fd", thread);
  // The thread may have thousands, but fcntl(2) and flock(2) name theirs first.
  if (const auto call = system_call_of(thread))
    if (auto path = fmt::format("{}/{}", directory, call->arguments[0]); kernel_size(path, file, Freshness::cached))
      return path;
  std::error_code error;
  for (std::filesystem::directory_iterator one(directory, error), end; one != end; one.increment(error))
    if (kernel_size(one->path(), file, Freshness::cached)) return one->path();
  return {};
}

std::optional<std::uint64_t> kernel_size(const std::string& path, const FileId& file, Freshness freshness) {
  return size_at(AT_FDCWD, path, file, freshness);
}

std::optional<std::uint64_t> kernel_size(const FileHandle& handle, const FileId& file, Freshness freshness) {
  return try_mount_points(file.device, O_RDONLY,
                          [&](int top) { return size_of_opened(open_by_handle(top, handle), file, freshness); });
}

std::optional<std::uint64_t> kernel_size_by_alias(const std::string& alias, const FileId& file, Freshness freshness) {
  return try_mount_points(file.device, O_PATH, [&](int top) {
    const auto size = size_of_opened(openat(top, alias.c_str(), O_PATH | O_NOFOLLOW | O_CLOEXEC), file, freshness);
    // This second lookup fails, so the kernel drops the dentry, which would keep an unlinked file in use.
    std::ignore = cached_status(top, alias, AT_SYMLINK_NOFOLLOW, file.device);
    return size;
  });
}

}  // namespace chordfs::mount
