#pragma once
// What a node or a mount does first, so that other users of its machine do not read what it holds of other people's
// files.

#include <sys/types.h>

namespace chordfs {

/// Files that this process makes lack the permissions in `mask`. If it crashes, no core is written: that would hold
/// contents of files. Debuggers of the same user need root for the same reason.
void keep_private(mode_t mask);

}  // namespace chordfs
