#pragma once

#include "fuse/fs/ino.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::fs {

/// Returns a step that does nothing and is never refused: an access at the time 0.
inline wire::Step no_change(Ino ino) {
  wire::Step step;
  step.mutable_accessed()->set_ino(ino);
  return step;
}

}  // namespace chordfs::fs
