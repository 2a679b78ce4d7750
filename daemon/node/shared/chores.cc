#include "daemon/node/shared/chores.h"

namespace chordfs {

namespace {
constexpr Duration kChoresEvery = 500ms;
/// If the work is done later than this, the process is too slow, or stood still.
constexpr Duration kLate = 1s;
}  // namespace

awaitable<void> Chores::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

bool Chores::is_late() const {
  return runtime_.now() - kLate > due_;
}

awaitable<void> Chores::rounds() {
  for (;;) {
    due_ = runtime_.now() + runtime_.jitter(kChoresEvery);
    co_await runtime_.sleep(due_ - runtime_.now());
    if (is_late()) late_ = runtime_.now();
    work_();
  }
}

}  // namespace chordfs
