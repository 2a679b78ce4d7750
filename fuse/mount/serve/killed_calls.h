#pragma once
// The kernel ends no process whose request is unanswered. KilledCalls lets a process end although its call waits for
// the ring: it answers the call with EINTR. What the call began goes on, and the kernel refuses its own reply later. As
// on NFS, a signal that the process survives ends no call.
//
// Owner: Session. Thread: the Runtime's.

#include <set>

#include "fuse/mount/restart/receive_buffer.h"
#include "proto/base/task.h"
#include "proto/client/client.h"

namespace chordfs::mount {

class KilledCalls {
 public:
  KilledCalls(Client& client, const ReceiveBuffer& requests)
      : client_(client), requests_(requests), tasks_(client.runtime()) {}

  /// `device` is /dev/fuse of this mount, and must be open until stop().
  void start(int device);
  awaitable<void> stop();

  /// The process of this call has got a signal.
  void interrupted(CallNumber call);

 private:
  awaitable<void> watch();

  Client& client_;
  const ReceiveBuffer& requests_;
  TaskGroup tasks_;
  int device_ = -1;
  std::set<CallNumber> interrupted_;
};

}  // namespace chordfs::mount
