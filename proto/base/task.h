#pragma once
// How coroutines wait for one another, and what owns those that run in the background: OneShot, Signal, TaskGroup,
// Semaphore.
// Thread: all of these belong to the one thread of their Runtime.

#include <boost/asio/associated_cancellation_slot.hpp>
#include <boost/asio/associated_executor.hpp>
#include <boost/asio/async_result.hpp>
#include <boost/asio/cancellation_signal.hpp>
#include <boost/asio/error.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/this_coro.hpp>
#include <boost/asio/use_awaitable.hpp>
#include <deque>
#include <list>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "proto/base/activity.h"
#include "proto/base/at_end.h"
#include "proto/base/check.h"
#include "proto/base/runtime.h"

namespace chordfs {

/// A Suspension holds the one coroutine that waits for a OneShot. It is no template, so that Asio's machinery for
/// suspending and cancelling is compiled once and not for every type of value.
class Suspension {
 public:
  Suspension();
  ~Suspension();

  /// Returns after resume(). Cancelling the coroutine throws operation_aborted in it.
  static awaitable<void> suspend(std::shared_ptr<Suspension> suspension);
  /// Schedules a timer that calls resume() after `limit`, if the Suspension still exists then.
  static Runtime::TimerId resume_after(Runtime& runtime, Duration limit, std::weak_ptr<Suspension> suspension);
  /// The suspended coroutine, if there is one, continues in a later turn of the executor.
  void resume();

 private:
  struct Coroutine;
  template <class Handler>
  struct CoroutineOf;

  std::unique_ptr<Coroutine> coroutine_;
};

/// A value that arrives once and one coroutine that waits for it. Copies share the value.
/// Cancelling the waiter throws operation_aborted in it; a value that arrives later is dropped.
template <class T>
class OneShot {
 public:
  OneShot() : state_(std::make_shared<State>()) {}

  bool ready() const { return state_->value.has_value(); }
  /// No other copy is left, so no coroutine waits for the value any more.
  bool abandoned() const { return state_.use_count() == 1; }
  /// The first value counts, later ones are ignored. The waiter resumes in a later turn of the executor.
  void set(T value) const {
    if (state_->value) return;
    state_->value.emplace(std::move(value));
    state_->resume();
  }

  awaitable<T> wait() const {
    auto state = state_;
    if (!state->value) co_await Suspension::suspend(state);
    co_return std::move(*state->value);
  }
  /// Nothing, if no value came within `limit`. A value that comes later is kept for the next wait.
  awaitable<std::optional<T>> wait_for(Runtime& runtime, Duration limit) const {
    auto state = state_;
    if (!state->value) {
      auto timer = Suspension::resume_after(runtime, limit, state);
      const AtEnd cancel([&] { runtime.cancel(timer); });
      co_await Suspension::suspend(state);
    }
    if (!state->value) co_return std::nullopt;
    co_return std::move(*state->value);
  }

 private:
  struct State : Suspension {
    std::optional<T> value;
  };

  std::shared_ptr<State> state_;
};

struct Nothing {};
extern template class OneShot<Nothing>;

/// Wakes every coroutine that waits at that moment. Nothing is remembered: test the condition, wait, test again.
class Signal {
 public:
  void notify_all() {
    if (!waiters_.empty()) resume_all();
  }
  awaitable<void> wait();
  /// False if `limit` passed first.
  awaitable<bool> wait_for(Runtime& runtime, Duration limit);

 private:
  OneShot<Nothing> add();
  void resume_all();

  std::list<OneShot<Nothing>> waiters_;
  std::size_t sweep_at_ = 64;
};

/// Owns background coroutines: nothing is detached. Destroy it only after stop() and join().
/// An exception other than cancellation that leaves a task is a bug and ends the process.
class TaskGroup {
 public:
  explicit TaskGroup(Runtime& runtime) : runtime_(runtime) {}
  ~TaskGroup();
  TaskGroup(const TaskGroup&) = delete;

  /// `name` is for logs. After stop() the task is dropped unrun. Called on the Runtime's thread, it runs the task up
  /// to its first wait before it returns.
  void spawn(std::string name, awaitable<void> task);
  /// The same for a task that another program waits for. `words()` tells people what `name` does not say.
  template <std::invocable Words>
  void spawn(Activity::Kind kind, std::string name, Words words, awaitable<void> task) {
    if (stopping_) return;
    const auto at = tasks_.emplace(tasks_.end(), std::move(name));
    start(at, run(runtime_, kind, at->name, std::move(words), std::move(task)));
  }
  /// Cancels every task: each gets operation_aborted at its next or present wait.
  void stop();
  bool stopping() const { return stopping_; }
  /// Returns once every task has ended, even if the caller is cancelled meanwhile (its next wait then throws). A
  /// caller that has been cancelled before does not get this far: Asio throws at its co_await.
  awaitable<void> join();
  std::size_t size() const { return tasks_.size(); }

 private:
  struct Task {
    std::string name;
    asio::cancellation_signal cancel;
  };

  template <class Words>
  static awaitable<void> run(Runtime& runtime, Activity::Kind kind, const std::string& name, Words words,
                             awaitable<void> task) {
    const ActivityOf running(runtime, co_await asio::this_coro::cancellation_state, kind, name, std::move(words));
    co_await std::move(task);
  }
  void start(std::list<Task>::iterator at, awaitable<void> task);
  awaitable<void> wait_until_empty();

  Runtime& runtime_;
  std::list<Task> tasks_;
  bool stopping_ = false;
  Signal ended_;
};

/// Holders take at most `places` together; the others wait in order of arrival.
class Semaphore {
 public:
  explicit Semaphore(std::size_t places) : places_(places), free_(places) {}
  class Hold {
   public:
    Hold() = default;
    Hold(Semaphore* s, std::size_t count) : semaphore_(s), count_(count) {}
    Hold(Hold&& other) noexcept : semaphore_(std::exchange(other.semaphore_, nullptr)), count_(other.count_) {}
    Hold& operator=(Hold&& other) noexcept {
      std::swap(semaphore_, other.semaphore_);
      std::swap(count_, other.count_);
      return *this;
    }
    ~Hold() {
      if (semaphore_) semaphore_->release(count_);
    }

   private:
    Semaphore* semaphore_ = nullptr;
    std::size_t count_ = 0;
  };
  /// A count above the number of places takes all of them.
  awaitable<Hold> acquire(std::size_t count = 1);
  bool is_free() const { return free_ > 0 && waiting_.empty(); }

 private:
  struct Waiter {
    std::size_t count = 0;
    OneShot<Nothing> granted;
  };
  void release(std::size_t count);
  std::size_t places_, free_;
  std::list<Waiter> waiting_;  ///< In order of arrival. The first one needs more than is free.
};

}  // namespace chordfs
