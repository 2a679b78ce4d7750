#include "fuse/mount/kernel/private_device.h"

#include <fcntl.h>
#include <linux/fuse.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include <cstdint>
#include <filesystem>
#include <string>
#include <system_error>
#include <vector>

namespace chordfs::mount {

namespace {
constexpr const char* kOwnDescriptors = "/proc/thread-self/fd";

/// Returns all descriptors but those of epoll and eventfd, by which Asio wakes its loop.
std::vector<int> unneeded_descriptors() {
  namespace files = std::filesystem;
  std::vector<int> found;
  std::error_code error;
  for (files::directory_iterator one(kOwnDescriptors, error), end; one != end; one.increment(error))
    if (!files::read_symlink(one->path(), error).native().starts_with("anon_inode:[event"))
      found.push_back(std::stoi(one->path().filename().native()));
  return found;
}

/// Returns false if the thread still shares its descriptor table.
bool keep_only(int kept) {
  if (access(kOwnDescriptors, R_OK) != 0 || unshare(CLONE_FILES) != 0) return false;
  // Copies of sockets would keep connections open.
  for (const int descriptor : unneeded_descriptors())
    if (descriptor != kept) close(descriptor);
  return true;
}
}  // namespace

void close_inherited_descriptors() {
  keep_only(-1);
}

void use_private_device(int device) {
  if (!keep_only(device)) return;
  const int clone = open("/dev/fuse", O_RDWR | O_CLOEXEC);
  if (clone < 0) return;
  auto original = static_cast<std::uint32_t>(device);
  if (ioctl(clone, FUSE_DEV_IOC_CLONE, &original) == 0) dup3(clone, device, O_CLOEXEC);
  close(clone);
}

}  // namespace chordfs::mount
