#include "fuse/mount/kernel/sync_option.h"

#include <fcntl.h>
#include <poll.h>

#include <fstream>
#include <sstream>
#include <utility>

namespace chordfs::mount {

static constexpr const char* kOwnMountTable = "/proc/self/mountinfo";

void SyncOption::start(std::string device) {
  device_ = std::move(device);
  table_ = Descriptor(open(kOwnMountTable, O_RDONLY | O_CLOEXEC));
  read();
}

bool SyncOption::is_on() {
  // Each change of the table is reported once (proc_pid_mounts(5)).
  if (pollfd changed{.fd = table_.number(), .events = POLLPRI, .revents = 0}; poll(&changed, 1, 0) == 1) read();
  return is_on_;
}

void SyncOption::read() {
  std::ifstream table(kOwnMountTable);
  for (std::string line; std::getline(table, line);) {
    // The device is the third field, and the options of the superblock are the last.
    std::string id, parent, device;
    std::istringstream(line) >> id >> parent >> device;
    if (device == device_) is_on_ = line.substr(line.rfind(' ')).append(",").contains(",sync,");
  }
}

}  // namespace chordfs::mount
