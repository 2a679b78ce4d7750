#include "tools/mirror/site.h"

#include <exception>
#include <utility>

namespace chordfs::mirror {

awaitable<Result<void>> with_cleanup(Runtime& runtime, awaitable<Result<void>> work, awaitable<void> cleanup) {
  Result<void> result;
  std::exception_ptr cancelled;
  try {
    result = co_await std::move(work);
  } catch (...) {
    cancelled = std::current_exception();
  }
  TaskGroup tasks(runtime);
  tasks.spawn("disconnect", std::move(cleanup));
  co_await asio::this_coro::throw_if_cancelled(false);
  co_await tasks.join();
  co_await asio::this_coro::throw_if_cancelled(true);
  if (cancelled) std::rethrow_exception(cancelled);
  co_return result;
}

}  // namespace chordfs::mirror
