#include "fuse/mount/kernel/sync_option.h"

#include <fcntl.h>
#include <poll.h>

#include <utility>

#include "proto/base/process/mount_table.h"

namespace chordfs::mount {

void SyncOption::start(std::string device) {
  device_ = std::move(device);
  table_ = Descriptor(open("/proc/self/mountinfo", O_RDONLY | O_CLOEXEC));
  read();
}

bool SyncOption::is_on() {
  // Each change of the table is reported once (proc_pid_mounts(5)).
  if (pollfd changed{.fd = table_.number(), .events = POLLPRI, .revents = 0}; poll(&changed, 1, 0) == 1) read();
  return is_on_;
}

void SyncOption::read() {
  for (const auto& mount : read_mount_table())
    if (mount.device == device_) is_on_ = (mount.superblock_options + ",").contains(",sync,");
}

}  // namespace chordfs::mount
