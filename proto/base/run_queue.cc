#include "proto/base/run_queue.h"

#include <boost/asio/post.hpp>
#include <utility>

#include "proto/base/at_end.h"

namespace chordfs {

asio::execution_context::id RunQueue::id;

namespace {
/// Asio finds a service under a mutex, but nearly all work is added while this thread's queue runs.
thread_local RunQueue* running_queue = nullptr;
}  // namespace

void RunQueue::install(const asio::any_io_executor& executor) {
  asio::use_service<RunQueue>(asio::query(executor, asio::execution::context));
}

RunQueue* RunQueue::find(const asio::any_io_executor& executor) {
  auto& context = asio::query(executor, asio::execution::context);
  if (running_queue != nullptr && &running_queue->context() == &context) return running_queue;
  return asio::has_service<RunQueue>(context) ? &asio::use_service<RunQueue>(context) : nullptr;
}

void RunQueue::add(const asio::any_io_executor& executor, Work work) {
  auto* queue = find(executor);
  if (queue == nullptr) {
    asio::post(executor, std::move(work));
    return;
  }
  queue->ready_.push_back(std::move(work));
  queue->schedule(executor);
}

void RunQueue::post_from_thread(const asio::any_io_executor& executor, Work work) {
  asio::post(executor, [executor, work = std::move(work)]() mutable {
    auto* queue = find(executor);
    if (queue == nullptr) return work();
    queue->ready_.push_back(std::move(work));
    queue->run_turn(executor);
  });
}

void RunQueue::schedule(const asio::any_io_executor& executor) {
  if (is_running_ || ready_.empty() || std::exchange(is_posted_, true)) return;
  asio::post(executor, [this, executor] {
    is_posted_ = false;
    run_turn(executor);
  });
}

void RunQueue::run_turn(const asio::any_io_executor& executor) {
  is_running_ = true;
  auto* const outer = std::exchange(running_queue, this);
  const AtEnd end([&] {
    running_queue = outer;
    is_running_ = false;
    schedule(executor);
  });
  for (int done = 0; done < kWorkPerTurnMax && !ready_.empty(); ++done) {
    auto work = std::move(ready_.front());
    ready_.pop_front();
    work();
  }
}

/// Destroying a coroutine may wake another, which is destroyed as well.
void RunQueue::shutdown() {
  is_running_ = true;
  while (!ready_.empty()) std::exchange(ready_, {});
}

}  // namespace chordfs
