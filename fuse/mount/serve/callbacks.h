#pragma once
// What libfuse calls. Every callback copies what it needs and begins a coroutine of Operations; only what needs no
// state at all is answered on the spot. Thread: the Runtime's.

#include "fuse/mount/kernel/kernel_inodes.h"
#include "fuse/mount/kernel/libfuse.h"
#include "fuse/mount/restart/kept.h"
#include "fuse/mount/restart/receive_buffer.h"
#include "fuse/mount/serve/call_trace.h"
#include "fuse/mount/serve/operations.h"
#include "proto/base/task.h"

namespace chordfs::mount {

/// The session's userdata.
struct Target {
  Runtime& runtime;
  TaskGroup& calls;
  Operations& operations;
  ReceiveBuffer& buffer;
  KernelInodes& inodes;
  FileSystem& files;
  Kept& kept;
  Subtree subtree;
  CallTrace trace{runtime, inodes, subtree};
  int device = -1;
  unsigned max_read = 0;     ///< libfuse wants this mount option repeated at INIT.
  bool initialised = false;  ///< The kernel and libfuse have agreed on the protocol.
};

const fuse_lowlevel_ops& callbacks();

}  // namespace chordfs::mount
