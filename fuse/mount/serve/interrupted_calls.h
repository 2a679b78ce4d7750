#pragma once
// A thread acts on a signal only when its request is answered. InterruptedCalls abandons a call that waits for the
// ring, and fails it once its requests have expired. The kernel refuses the call's own reply later.
//
// A fatal signal ends any call. As with the `intr` of NFS, a request to terminate ends one that is stalled by an
// outage. Other signals end only waits for locks, because few programs expect EINTR from a file.
//
// Owner: Session. Thread: the Runtime's.

#include <map>

#include "fuse/fs/filesystem.h"
#include "fuse/mount/restart/receive_buffer.h"
#include "proto/base/task.h"

namespace chordfs::mount {

class InterruptedCalls {
 public:
  InterruptedCalls(FileSystem& files, const ReceiveBuffer& requests)
      : files_(files), requests_(requests), tasks_(files.client().runtime()) {}

  /// `device` is /dev/fuse of this mount, and must be open until stop().
  void start(int device);
  awaitable<void> stop();

  /// The process of this call has got a signal.
  void interrupted(CallNumber call);

 private:
  struct Call {
    bool is_interrupted = false;
    int looks = 0, error = 0;
    Time stalls_at{}, answer_at = Time::max();
  };

  awaitable<void> watch();
  /// Returns 0 if the call is to go on.
  int error_for(const fuse_in_header& request, bool is_interrupted, bool is_stalled);

  FileSystem& files_;
  const ReceiveBuffer& requests_;
  TaskGroup tasks_;
  int device_ = -1;
  std::map<CallNumber, Call> calls_;
  std::map<pid_t, Time> terminating_;  ///< Until then, stalled calls of these threads count as their clean-up.
};

}  // namespace chordfs::mount
