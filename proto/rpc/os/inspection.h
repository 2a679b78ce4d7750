#pragma once
// Inspection: lets an administrator look into a running program. At SIGUSR1 it logs every task that is under way, for
// how long, and for whom it waits, and what was counted (proto/base/counts.h); calls that take long it logs by itself,
// once each.
//
// Owner: main. Thread: the Runtime's, and the first of the process. Limits: of calls that take long a few lines at
// once, the others are counted.

#include <boost/asio/posix/stream_descriptor.hpp>

#include "proto/base/process/log_limiter.h"
#include "proto/base/runtime.h"

namespace chordfs {

class Inspection {
 public:
  /// From here on SIGUSR1 ends neither this process nor those that it forks, whether anybody listens or not. To be
  /// called first of all, before there is another thread.
  static void hold_signal();

  /// After hold_signal(). `runtime` outlives it.
  explicit Inspection(Runtime& runtime);
  ~Inspection();
  Inspection(const Inspection&) = delete;

 private:
  void listen();
  void log_all();
  void look_for_late_calls(Time planned);

  Runtime& runtime_;
  boost::asio::posix::stream_descriptor signals_;
  LogLimiter limiter_;
  Runtime::TimerId next_look_ = 0;
};

}  // namespace chordfs
