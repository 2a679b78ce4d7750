#pragma once
// These functions run a blocking call in a WorkerPool, and hand its result to a coroutine. Thread: the Runtime's.

#include <functional>
#include <string>

#include "daemon/store/files/worker_pool.h"
#include "proto/base/result.h"
#include "proto/base/run_queue.h"
#include "proto/base/task.h"

namespace chordfs {

inline Error disk_closing() {
  return {Errc::cancelled, "the disk is closing"};
}

/// Takes the OneShot by value, so that it lives as long as the coroutine.
template <class T>
awaitable<Result<T>> result_of(OneShot<Result<T>> done) {
  co_return co_await done.wait();
}

/// Calls with the same `key` run in order, unless it is empty.
template <class T>
awaitable<Result<T>> call_in(WorkerPool& pool, const asio::any_io_executor& executor, std::string key,
                             std::move_only_function<Result<T>()> work) {
  const OneShot<Result<T>> done;
  auto run = [executor, done, work = std::move(work)]() mutable {
    auto result = work();
    // The work goes back, too, so that what it captured is destroyed on the Runtime's thread.
    RunQueue::post_from_thread(executor, [done = std::move(done), result = std::move(result),
                                          work = std::move(work)]() mutable { done.set(std::move(result)); });
  };
  pool.add({std::move(key), std::move(run), [done] { done.set(disk_closing()); }});
  return result_of(done);
}

}  // namespace chordfs
