#include "proto/rpc/os/io_threads.h"

#include <pthread.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <boost/asio/co_spawn.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <charconv>
#include <csignal>
#include <cstdlib>
#include <string_view>
#include <thread>

#include "proto/base/check.h"
#include "proto/base/text/printable.h"

namespace chordfs {

namespace {
/// Eight threads encrypt more than one event loop can hand over.
constexpr std::size_t kUsualThreadsMax = 8;

std::size_t threads_wanted() {
  const auto usual = io_threads_for(std::thread::hardware_concurrency());
  const char* value = std::getenv("CHORDFS_IO_THREADS");
  const std::string_view text = value == nullptr ? "" : value;
  if (text.empty()) return usual;
  std::size_t count = 0;
  const auto [end, error] = std::from_chars(text.begin(), text.end(), count);
  if (error == std::errc() && end == text.end() && count <= kIoThreadsMax) return count;
  spdlog::warn("CHORDFS_IO_THREADS is \"{}\", which is not a number from 0 to {}: using {}", printable(text),
               kIoThreadsMax, usual);
  return usual;
}
}  // namespace

std::size_t io_threads_for(std::size_t processors) {
  return processors <= 2 ? 0 : std::min(processors / 2, kUsualThreadsMax);
}

SignalsBlocked::SignalsBlocked() {
  sigset_t all;
  sigfillset(&all);
  pthread_sigmask(SIG_SETMASK, &all, &before_);
}

SignalsBlocked::~SignalsBlocked() {
  pthread_sigmask(SIG_SETMASK, &before_, nullptr);
}

struct IoThreads::Thread {
  Thread() {
    const SignalsBlocked blocked;
    thread = std::thread([this] { context.run(); });
    pthread_setname_np(thread.native_handle(), "chordfs-io");
  }

  asio::io_context context{1};
  asio::executor_work_guard<asio::io_context::executor_type> keeps_running{context.get_executor()};
  std::thread thread;
};

asio::execution_context::id IoThreads::id;

IoThreads& IoThreads::of(Runtime& runtime) {
  return asio::use_service<IoThreads>(asio::query(runtime.executor(), asio::execution::context));
}

IoThreads::IoThreads(asio::execution_context& owner) : service(owner), count_(threads_wanted()) {}

IoThreads::~IoThreads() = default;

void IoThreads::shutdown() {
  for (const auto& one : threads_) one->context.stop();
  for (const auto& one : threads_) one->thread.join();
}

asio::any_io_executor IoThreads::next() {
  CHECK(count_ > 0, "there are no I/O threads");
  const auto number = turn_++ % count_;
  while (threads_.size() <= number) threads_.push_back(std::make_unique<Thread>());
  return threads_[number]->context.get_executor();
}

std::size_t IoThreads::count_for(const asio::any_io_executor& executor) {
  auto& context = asio::query(executor, asio::execution::context);
  return asio::has_service<IoThreads>(context) ? asio::use_service<IoThreads>(context).count() : 0;
}

awaitable<void> IoThreads::compute(std::size_t bytes, std::function<void()> work) {
  constexpr std::size_t kWorthAThreadBytes = 512U << 10;
  if (bytes < kWorthAThreadBytes) co_return work();
  const auto executor = co_await asio::this_coro::executor;
  if (count_for(executor) == 0) co_return work();
  const auto call = [](const std::function<void()>* function) -> awaitable<void> { co_return (*function)(); };
  co_await run(asio::use_service<IoThreads>(asio::query(executor, asio::execution::context)).next(), call(&work));
}

awaitable<void> IoThreads::run(asio::any_io_executor thread, awaitable<void> work, std::function<void()> interrupt) {
  const auto start = [&](auto resume) {
    if (auto slot = asio::get_associated_cancellation_slot(resume); slot.is_connected() && interrupt)
      slot.assign([&interrupt](asio::cancellation_type) { interrupt(); });
    // The lambda hides the caller's cancellation slot from co_spawn, which would use it on the other thread.
    asio::co_spawn(thread, std::move(work), [resume = std::move(resume)](const std::exception_ptr& thrown) mutable {
      if (thrown) std::rethrow_exception(thrown);
      asio::post(std::move(resume));
    });
  };
  co_await asio::async_initiate<const asio::use_awaitable_t<>&, void()>(start, asio::use_awaitable);
}

}  // namespace chordfs
