#include "fuse/mount/caller/descriptors.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>

#include <filesystem>
#include <system_error>

#include "fuse/mount/caller/system_call.h"
#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

std::optional<std::uint64_t> cached_size(const std::string& path, const FileId& file) {
  struct statx found{};
  if (statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_INO | STATX_SIZE, &found) != 0) return std::nullopt;
  if (found.stx_ino != file.ino || device_text(found.stx_dev_major, found.stx_dev_minor) != file.device)
    return std::nullopt;
  return found.stx_size;
}

std::string find_descriptor(pid_t thread, const FileId& file) {
  const auto directory = fmt::format("/proc/{}/fd", thread);
  // The thread may have thousands, but fcntl(2) and flock(2) name theirs first.
  if (const auto call = system_call_of(thread))
    if (auto path = fmt::format("{}/{}", directory, call->arguments[0]); cached_size(path, file)) return path;
  std::error_code error;
  for (std::filesystem::directory_iterator one(directory, error), end; one != end; one.increment(error))
    if (cached_size(one->path(), file)) return one->path();
  return {};
}

bool revalidate_attributes(const std::string& path) {
  struct statx ignored{};
  return statx(AT_FDCWD, path.c_str(), AT_STATX_FORCE_SYNC, STATX_SIZE, &ignored) == 0;
}

}  // namespace chordfs::mount
