#pragma once
// Runtime: the only door through which protocol code gets time, chance and a turn to run. The real one stands on an
// Asio io_context (proto/rpc), the simulated one on a virtual clock (tools/sim).
// Thread: one thread owns a Runtime and everything that runs on it.

#include <boost/asio/any_io_executor.hpp>
#include <boost/asio/awaitable.hpp>
#include <cstdint>
#include <functional>

#include "proto/base/activity.h"
#include "proto/base/clock.h"
#include "proto/base/counts.h"

namespace chordfs {

namespace asio = boost::asio;
using asio::awaitable;

class Runtime {
 public:
  using TimerId = std::uint64_t;

  virtual ~Runtime() = default;

  virtual asio::any_io_executor executor() = 0;
  virtual Time now() const = 0;
  /// Nanoseconds since 1970, for timestamps that people read. Never for protocol decisions.
  virtual std::int64_t wall_now() const = 0;
  /// Returns how much CPU time this thread has used.
  virtual Duration cpu_time() const { return {}; }
  /// 64 uniform bits; cryptographic in the real world, seeded in the simulated one.
  virtual std::uint64_t random() = 0;
  /// Calls `callback` once at `when` (or at once, if past) from the executor. Equal times fire in order of scheduling.
  virtual TimerId schedule(Time when, std::move_only_function<void()> callback) = 0;
  /// Forgets a timer; harmless if it has fired.
  virtual void cancel(TimerId timer) = 0;

  /// What its coroutines do and wait for, for people who look into the program.
  Activities& activities() { return activities_; }
  /// If this is set, it is called for each Activity that ends.
  std::function<void(const Activity&)>& on_activity_end() { return on_activity_end_; }
  Counts& counts() { return counts_; }

  /// Throws boost::system::system_error(operation_aborted) when the coroutine is cancelled.
  awaitable<void> sleep(Duration duration);
  /// Uniform in [0, bound); bound > 0. Our own, because the standard distributions differ between libraries.
  std::uint64_t below(std::uint64_t bound);
  /// Uniform in [duration·(1 − spread), duration·(1 + spread)]: keeps periodic work of many nodes apart.
  Duration jitter(Duration duration, double spread = 0.25);

 private:
  Activities activities_;
  std::function<void(const Activity&)> on_activity_end_;
  Counts counts_;
};

}  // namespace chordfs
