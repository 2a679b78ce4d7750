#include "fuse/mount/kernel/threads.h"

#include <spdlog/spdlog.h>

#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <system_error>
#include <utility>

#include "proto/rpc/os/io_threads.h"

namespace chordfs::mount {

namespace {
awaitable<void> run_apart(Runtime& runtime, std::function<void()> work) {
  const OneShot<Nothing> done;
  const auto run = [&runtime, &done, &work] {
    work();
    asio::post(runtime.executor(), [&done] { done.set({}); });
  };
  auto thread = try_to_start_thread(run, Attempt::first);
  for (; !thread; thread = try_to_start_thread(run, Attempt::repeated)) co_await runtime.sleep(kStartThreadAgainAfter);
  co_await done.wait();
  thread->join();
}
}  // namespace

std::optional<std::thread> try_to_start_thread(const std::function<void()>& work, Attempt attempt) {
  const SignalsBlocked blocked;
  try {
    return std::thread(work);
  } catch (const std::system_error& error) {
    if (attempt == Attempt::first)
      spdlog::warn("calls wait because the mount cannot start a thread ({}): raise its limit of tasks", error.what());
    return std::nullopt;
  }
}

awaitable<void> apart(Runtime& runtime, std::function<void()> work) {
  // Out of reach of cancellation, because the thread must always be joined.
  co_await asio::co_spawn(runtime.executor(), run_apart(runtime, std::move(work)),
                          asio::bind_cancellation_slot(asio::cancellation_slot(), asio::use_awaitable));
}

}  // namespace chordfs::mount
