#pragma once
// A PutPlug gathers the small puts that no program waits for, as plugging does in Linux's block layer. Files that reach
// a disk together share its flushes. Owner: WriteBehind. Thread: the Runtime's.

#include "proto/base/task.h"

namespace chordfs::fs {

class PutPlug {
 public:
  static constexpr Duration kWaitMax = 5ms;
  static constexpr int kPutsMax = 16;

  awaitable<void> wait(Runtime& runtime) {
    if (++waiting_ < kPutsMax && co_await unplugged_.wait_for(runtime, kWaitMax)) co_return;
    waiting_ = 0;
    unplugged_.notify_all();
  }

 private:
  int waiting_ = 0;
  Signal unplugged_;
};

}  // namespace chordfs::fs
