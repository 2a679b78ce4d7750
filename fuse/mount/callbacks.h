#pragma once
// What libfuse calls. Every callback copies what it needs and begins a coroutine of Operations; only what needs no
// state at all is answered on the spot. Thread: the Runtime's.

#include "fuse/mount/kept.h"
#include "fuse/mount/kernel_inodes.h"
#include "fuse/mount/killed_calls.h"
#include "fuse/mount/libfuse.h"
#include "fuse/mount/operations.h"
#include "fuse/mount/receive_buffer.h"
#include "proto/base/task.h"

namespace chordfs::mount {

/// The session's userdata.
struct Target {
  Runtime& runtime;
  TaskGroup& calls;
  Operations& operations;
  ReceiveBuffer& buffer;
  KernelInodes& inodes;
  KilledCalls& killed;
  FileSystem& files;
  Kept& kept;
  bool initialised = false;  ///< The kernel and libfuse have agreed on the protocol.
};

const fuse_lowlevel_ops& callbacks();

}  // namespace chordfs::mount
