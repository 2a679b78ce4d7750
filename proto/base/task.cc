#include "proto/base/task.h"

#include <algorithm>
#include <boost/asio/bind_cancellation_slot.hpp>
#include <boost/asio/co_spawn.hpp>

#include "proto/base/at_end.h"
#include "proto/base/check.h"
#include "proto/base/run_queue.h"

namespace chordfs {

struct Suspension::Coroutine {
  virtual ~Coroutine() = default;
  virtual void resume(boost::system::error_code error) = 0;
};

template <class Handler>
struct Suspension::CoroutineOf final : Coroutine {
  explicit CoroutineOf(Handler h) : handler(std::move(h)) {}
  void resume(boost::system::error_code error) override {
    auto executor = asio::get_associated_executor(handler);
    RunQueue::add(executor, [h = std::move(handler), error]() mutable { std::move(h)(error); });
  }
  Handler handler;
};

Suspension::Suspension() = default;
Suspension::~Suspension() = default;

awaitable<void> Suspension::suspend(std::shared_ptr<Suspension> suspension) {
  co_await asio::async_initiate<const asio::use_awaitable_t<>, void(boost::system::error_code)>(
      [suspension](auto handler) {
        CHECK(!suspension->coroutine_, "two coroutines wait for one OneShot");
        auto slot = asio::get_associated_cancellation_slot(handler);
        suspension->coroutine_ = std::make_unique<CoroutineOf<decltype(handler)>>(std::move(handler));
        if (slot.is_connected())
          slot.assign([weak = std::weak_ptr(suspension)](asio::cancellation_type) {
            if (auto alive = weak.lock(); alive && alive->coroutine_)
              std::exchange(alive->coroutine_, nullptr)->resume(asio::error::operation_aborted);
          });
      },
      asio::use_awaitable);
}

Runtime::TimerId Suspension::resume_after(Runtime& runtime, Duration limit, std::weak_ptr<Suspension> suspension) {
  return runtime.schedule(runtime.now() + limit, [weak = std::move(suspension)] {
    if (auto alive = weak.lock()) alive->resume();
  });
}

void Suspension::resume() {
  if (coroutine_) std::exchange(coroutine_, nullptr)->resume({});
}

template class OneShot<Nothing>;

awaitable<void> Signal::wait() {
  co_await add().wait();
}

awaitable<bool> Signal::wait_for(Runtime& runtime, Duration limit) {
  co_return (co_await add().wait_for(runtime, limit)).has_value();
}

OneShot<Nothing> Signal::add() {
  // A coroutine that timed out or was cancelled leaves its OneShot in this list. Such ones are removed from time to
  // time.
  if (waiters_.size() >= sweep_at_) {
    std::erase_if(waiters_, [](const auto& waiter) { return waiter.abandoned(); });
    sweep_at_ = 64 + 2 * waiters_.size();
  }
  return waiters_.emplace_back();
}

void Signal::resume_all() {
  auto waiters = std::exchange(waiters_, {});
  for (auto& waiter : waiters) waiter.set({});
}

awaitable<void> Runtime::sleep(Duration duration) {
  OneShot<Nothing> never;
  co_await never.wait_for(*this, duration);
}

std::uint64_t Runtime::below(std::uint64_t bound) {
  // Multiply-shift (Lemire 2019); the bias of at most bound/2^64 does not matter here.
  return static_cast<std::uint64_t>(static_cast<unsigned __int128>(random()) * bound >> 64);
}

Duration Runtime::jitter(Duration duration, double spread) {
  auto width = static_cast<std::uint64_t>(static_cast<double>(duration.count()) * spread * 2);
  if (width == 0) return duration;
  return Duration(duration.count() - static_cast<std::int64_t>(width / 2) + static_cast<std::int64_t>(below(width)));
}

TaskGroup::~TaskGroup() {
  CHECK(tasks_.empty(), "task '{}' outlives its group", tasks_.empty() ? "" : tasks_.front().name);
}

void TaskGroup::spawn(std::string name, awaitable<void> task) {
  spawn(Activity::Kind::task, std::move(name), [] { return std::string(); }, std::move(task));
}

void TaskGroup::start(std::list<Task>::iterator at, awaitable<void> task) {
  asio::co_spawn(runtime_.executor(), std::move(task),
                 asio::bind_cancellation_slot(at->cancel.slot(), [this, at](std::exception_ptr error) {
                   if (error) {
                     try {
                       std::rethrow_exception(error);
                     } catch (const boost::system::system_error& e) {
                       CHECK(e.code() == asio::error::operation_aborted, "task '{}': {}", at->name, e.what());
                     } catch (const std::exception& e) {
                       CHECK(false, "task '{}': {}", at->name, e.what());
                     }
                   }
                   tasks_.erase(at);
                   if (tasks_.empty()) ended_.notify_all();
                 }));
}

void TaskGroup::stop() {
  stopping_ = true;
  for (auto task = tasks_.begin(); task != tasks_.end();) {
    auto current = task++;  // A task may end while it is being cancelled.
    current->cancel.emit(asio::cancellation_type::terminal);
  }
}

awaitable<void> TaskGroup::join() {
  // The wait is a coroutine of its own, out of reach of cancellation: a caller that is cancelled must not return while
  // tasks still run.
  co_await asio::co_spawn(runtime_.executor(), wait_until_empty(),
                          asio::bind_cancellation_slot(asio::cancellation_slot(), asio::use_awaitable));
}

awaitable<void> TaskGroup::wait_until_empty() {
  while (!tasks_.empty()) co_await ended_.wait();
}

awaitable<Semaphore::Hold> Semaphore::acquire(std::size_t count) {
  count = std::min(count, std::max<std::size_t>(places_, 1));
  if (free_ >= count && waiting_.empty()) {
    free_ -= count;
    co_return Hold(this, count);
  }
  const auto at = waiting_.insert(waiting_.end(), {count, {}});
  const auto given = at->granted;
  bool taken = false;
  const AtEnd leave([&] {
    if (taken) return;
    // This coroutine was cancelled while it waited. It may have got its places all the same, or held up smaller ones.
    if (!given.ready()) waiting_.erase(at);
    release(given.ready() ? count : 0);
  });
  co_await given.wait();
  taken = true;
  co_return Hold(this, count);
}

void Semaphore::release(std::size_t count) {
  // Waiters get their places here. Otherwise a coroutine that asks later could take them first.
  for (free_ += count; !waiting_.empty() && waiting_.front().count <= free_; waiting_.pop_front()) {
    free_ -= waiting_.front().count;
    waiting_.front().granted.set({});
  }
}

}  // namespace chordfs
