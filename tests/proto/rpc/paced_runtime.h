#pragma once
// PacedRuntime is a Runtime for tests with real sockets or threads, whose deadlines must not expire merely because the
// machine is slow or busy. Its clock advances by one millisecond only after a real millisecond has passed and the event
// loop has gone round several times. Time during which the process was not running therefore does not count.

#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>

#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/os/timer_queue.h"

namespace chordfs {

class PacedRuntime final : public Runtime {
 public:
  explicit PacedRuntime(asio::io_context& io) : real_(io), now_(real_.now()) { begin_tick(); }

  asio::any_io_executor executor() override { return real_.executor(); }
  Time now() const override { return now_; }
  std::int64_t wall_now() const override { return real_.wall_now(); }
  std::uint64_t random() override { return real_.random(); }
  TimerId schedule(Time when, std::move_only_function<void()> callback) override {
    // A timer that is already due does not wait for the next tick.
    if (when <= now_) asio::post(executor(), [this] { timers_.run_due(now_); });
    return timers_.add(when, std::move(callback));
  }
  void cancel(TimerId timer) override { timers_.cancel(timer); }

 private:
  static constexpr Duration kTick = 1ms;
  static constexpr int kTurnsPerTick = 16;

  void begin_tick() {
    real_.schedule(real_.now() + kTick, [this] { end_tick_after(kTurnsPerTick); });
  }
  void end_tick_after(int turns) {
    if (turns > 0) {
      asio::post(executor(), [this, turns] { end_tick_after(turns - 1); });
      return;
    }
    now_ += kTick;
    begin_tick();
    timers_.run_due(now_);
  }

  AsioRuntime real_;
  TimerQueue timers_;
  Time now_;
};

}  // namespace chordfs
