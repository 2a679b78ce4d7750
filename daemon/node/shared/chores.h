#pragma once
// Chores: has regular work done twice a second, and notices when it comes late. A process that stood still, or has more
// to do than it can, has yet to read what others sent it meanwhile: their silence proves nothing then.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction.

#include <functional>

#include "proto/base/runtime.h"
#include "proto/base/task.h"

namespace chordfs {

class Chores {
 public:
  Chores(Runtime& runtime, std::function<void()> work) : runtime_(runtime), work_(std::move(work)), tasks_(runtime) {}

  void start() { tasks_.spawn("chores", rounds()); }
  awaitable<void> stop();

  /// Since when nothing came late: the present time if something is late at this moment.
  Time in_time_since() const { return is_late() ? runtime_.now() : late_; }

 private:
  awaitable<void> rounds();
  bool is_late() const;

  Runtime& runtime_;
  const std::function<void()> work_;
  Time due_ = Time::max();
  Time late_{};  ///< When the work last came late.
  TaskGroup tasks_;
};

}  // namespace chordfs
