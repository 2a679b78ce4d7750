#pragma once
// KilledCalls: lets a process end although a call of its waits for the ring (-o hard): the kernel ends no process whose
// request is not answered. So such a call is answered with EINTR; what it began goes on, and its own answer later the
// kernel does not take. Signals that a process survives end no call.
//
// Owner: Session. Thread: the Runtime's.

#include <sys/types.h>

#include <cstdint>
#include <map>

#include "proto/base/task.h"

namespace chordfs::mount {

class KilledCalls {
 public:
  explicit KilledCalls(Runtime& runtime) : runtime_(runtime), tasks_(runtime) {}

  /// `device`: /dev/fuse of this mount, open until stop().
  void start(int device) { device_ = device; }
  /// Between the two, calls are to be watched.
  bool runs() const { return device_ >= 0; }
  awaitable<void> stop();

  /// Does the call; until it ends, its process may be killed. `number`: by which the kernel knows it.
  awaitable<void> watch(std::uint64_t number, pid_t process, awaitable<void> call);
  /// Its process has got a signal.
  void interrupted(std::uint64_t number);

 private:
  awaitable<void> answer_if_killed(std::uint64_t number);

  Runtime& runtime_;
  TaskGroup tasks_;
  int device_ = -1;
  std::map<std::uint64_t, pid_t> calls_;  ///< Under way.
};

}  // namespace chordfs::mount
