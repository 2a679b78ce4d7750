#include "proto/base/at_once.h"

#include <algorithm>
#include <exception>

#include "proto/base/task.h"

namespace chordfs {

awaitable<Result<void>> at_once(Runtime& runtime, std::size_t count, std::size_t width,
                                std::function<awaitable<Result<void>>(std::size_t)> work) {
  Result<void> result;
  std::size_t next = 0, working = std::min(count, width);
  Signal ended;
  const auto worker = [&]() -> awaitable<void> {
    const AtEnd end([&] {
      --working;
      ended.notify_all();
    });
    while (result && next < count)
      if (auto done = co_await work(next++); !done && result) result = std::move(done);
  };
  TaskGroup workers(runtime);
  for (auto left = working; left > 0; --left) workers.spawn("a share of some work", worker());
  std::exception_ptr cancelled;
  try {
    while (working > 0) co_await ended.wait();
  } catch (...) {
    cancelled = std::current_exception();
    workers.stop();
  }
  // The workers use this frame, so it must outlive them also after a cancellation.
  co_await asio::this_coro::throw_if_cancelled(false);
  co_await workers.join();
  co_await asio::this_coro::throw_if_cancelled(true);
  if (cancelled) std::rethrow_exception(cancelled);
  co_return result;
}

}  // namespace chordfs
