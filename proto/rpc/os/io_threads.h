#pragma once
// IoThreads take encryption, checksums and large copies off the event loop, which keeps all protocol state to itself.
// Owner: the io_context of the Runtime, of which they are a service. Thread: the Runtime's.
// A thread starts when it first gets work, so a process that forks before it moves data has none.

#include <boost/asio/execution_context.hpp>
#include <csignal>
#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "proto/base/runtime.h"

namespace chordfs {

inline constexpr std::size_t kIoThreadsMax = 64;

/// Returns how many I/O threads suit a machine. With two processors, handing work over costs more than it gains.
std::size_t io_threads_for(std::size_t processors);

/// A thread that starts during the life of this object blocks all signals, because they belong to the event loop.
class SignalsBlocked {
 public:
  SignalsBlocked();
  ~SignalsBlocked();
  SignalsBlocked(const SignalsBlocked&) = delete;
  SignalsBlocked& operator=(const SignalsBlocked&) = delete;
  SignalsBlocked(SignalsBlocked&&) = delete;
  SignalsBlocked& operator=(SignalsBlocked&&) = delete;

 private:
  sigset_t before_{};
};

class IoThreads final : public asio::execution_context::service {
 public:
  /// Asio finds the service by this member.
  static asio::execution_context::id id;

  static IoThreads& of(Runtime& runtime);
  /// CHORDFS_IO_THREADS in the environment overrides the number that suits the machine.
  explicit IoThreads(asio::execution_context& owner);
  ~IoThreads() override;

  /// Returns 0 if the event loop does everything itself.
  std::size_t count() const { return count_; }
  void set_count(std::size_t count) { count_ = count; }
  /// Returns the threads in turn. count() must not be 0.
  asio::any_io_executor next();

  /// Runs `work` on `thread`, and returns only after it has ended, because it may use the caller's memory. If the
  /// caller is cancelled meanwhile, `interrupt` is called on the event loop.
  static awaitable<void> run(asio::any_io_executor thread, awaitable<void> work, std::function<void()> interrupt = {});

  /// Returns 0 also where there is no real transport, as in the simulator.
  static std::size_t count_for(const asio::any_io_executor& executor);
  /// Runs a computation over so many bytes on one of the threads if that pays, and otherwise at once.
  static awaitable<void> compute(std::size_t bytes, std::function<void()> work);

 private:
  struct Thread;
  void shutdown() override;

  std::size_t count_;
  std::size_t turn_ = 0;
  std::vector<std::unique_ptr<Thread>> threads_;
};

}  // namespace chordfs
