#include "fuse/mount/kernel/whole_write.h"

#include <sys/syscall.h>

namespace chordfs::mount {

std::uint64_t bytes_of_write(const std::optional<SystemCall>& call) {
  return call && (call->number == SYS_write || call->number == SYS_pwrite64) ? call->arguments[2] : 0;
}

}  // namespace chordfs::mount
