#include "tools/tree/caller.h"

#include <sys/stat.h>
#include <unistd.h>

namespace chordfs::cli {

Caller caller() {
  return {.uid = geteuid(), .gid = getegid(), .process = static_cast<std::uint32_t>(getpid())};
}

std::uint32_t umask_now() {
  const auto mask = umask(0);
  umask(mask);
  return mask;
}

}  // namespace chordfs::cli
