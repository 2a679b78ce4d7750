#pragma once
// The kernel ends no process whose request is unanswered. KilledCalls lets a process end although its call waits for
// the ring: it abandons the call, and answers it with EINTR once its requests have expired. The kernel refuses the
// call's own reply later. As on NFS, a signal that the process survives ends no call.
//
// Owner: Session. Thread: the Runtime's.

#include <map>
#include <set>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/restart/receive_buffer.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class KilledCalls {
 public:
  KilledCalls(FileSystem& files, const ReceiveBuffer& requests)
      : files_(files), requests_(requests), tasks_(files.client().runtime()) {}

  /// `device` is /dev/fuse of this mount, and must be open until stop().
  void start(int device);
  awaitable<void> stop();

  /// The process of this call has got a signal.
  void interrupted(CallNumber call);

 private:
  awaitable<void> watch();

  FileSystem& files_;
  const ReceiveBuffer& requests_;
  TaskGroup tasks_;
  int device_ = -1;
  std::set<CallNumber> interrupted_;
  std::map<CallNumber, Time> abandoned_;  ///< Each is answered at its time.
};

}  // namespace chordfs::mount
