#pragma once
// The RunQueue resumes the ready coroutines of an io_context in order, several in one of its turns. The io_context
// calls epoll_wait(2) between a handler and those that the handler posts, so a chain of coroutines that wake each other
// would otherwise cost a system call for each link.
// Owner: the io_context, of which it is a service. Thread: the Runtime's, unless a function says otherwise.

#include <boost/asio/execution_context.hpp>
#include <deque>
#include <functional>

#include "proto/base/runtime.h"

namespace chordfs {

class RunQueue final : public asio::execution_context::service {
 public:
  using Work = std::move_only_function<void()>;
  /// Asio finds the service by this member.
  static asio::execution_context::id id;
  /// Sockets and timers get their turn after so many pieces of work.
  static constexpr int kWorkPerTurnMax = 64;

  explicit RunQueue(asio::execution_context& context) : service(context) {}

  static void install(const asio::any_io_executor& executor);
  /// Runs `work` after all that was added before. An executor without a RunQueue, as in the simulator, runs it itself.
  static void add(const asio::any_io_executor& executor, Work work);
  /// Runs `work` on the executor's thread, and the coroutines that it wakes in the same turn. Any thread may call this.
  static void post_from_thread(const asio::any_io_executor& executor, Work work);

 private:
  static RunQueue* find(const asio::any_io_executor& executor);
  void shutdown() override;
  void schedule(const asio::any_io_executor& executor);
  void run_turn(const asio::any_io_executor& executor);

  std::deque<Work> ready_;
  bool is_posted_ = false, is_running_ = false;
};

}  // namespace chordfs
