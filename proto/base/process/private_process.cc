#include "proto/base/process/private_process.h"

#include <sys/prctl.h>
#include <sys/stat.h>

namespace chordfs {

void keep_private(mode_t mask) {
  ::umask(mask);
  ::prctl(PR_SET_DUMPABLE, 0);
}

}  // namespace chordfs
