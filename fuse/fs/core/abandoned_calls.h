#pragma once
// A call is abandoned when its program no longer waits for it. Its task runs on, because it may also write back other
// programs' data or release locks. But it begins no change of its own, and those that are waiting are withdrawn.
//
// Owner: Core. Thread: the Runtime's.

#include <boost/asio/cancellation_state.hpp>
#include <boost/intrusive/list.hpp>
#include <functional>
#include <utility>

#include "fuse/fs/ino.h"
#include "proto/base/result.h"
#include "proto/base/runtime.h"

namespace chordfs::fs {

/// A withdrawn change fails with this. An earlier attempt may have been applied.
inline Error withdrawn() {
  return {Errc::unavailable, "the change was withdrawn, because a program stopped waiting for it"};
}

class AbandonedCalls {
  using Hook = boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;

 public:
  /// Runs the task of a call that may be abandoned.
  awaitable<void> serve(CallNumber number, awaitable<void> task);
  /// Returns the time after which no leader logs a request of this call.
  Time abandon(CallNumber number);

  bool contains(CallNumber number) const;
  /// Returns a function that tells whether the call that runs this coroutine is abandoned.
  std::function<bool()> test_for(const asio::cancellation_state& coroutine) const;

  /// Fails in the task of an abandoned call.
  Result<void> check(const asio::cancellation_state& coroutine) const {
    return test_for(coroutine)() ? withdrawn() : Result<void>();
  }

  /// A change that waits for the ring. After each abandon(), `withdraw` takes it back if no program waits for it any
  /// more, and returns until when its requests are live. It may be called again.
  class Waiting : public Hook {
   public:
    Waiting(AbandonedCalls& calls, std::function<Time()> withdraw) : withdraw_(std::move(withdraw)) {
      calls.waiting_.push_back(*this);
    }
    Waiting(const Waiting&) = delete;

   private:
    friend class AbandonedCalls;
    const std::function<Time()> withdraw_;
  };

 private:
  struct Call : Hook {
    CallNumber number = 0;
    asio::cancellation_slot task;  ///< Asio gives each task a slot of its own.
  };
  template <class T>
  using List = boost::intrusive::list<T, boost::intrusive::constant_time_size<false>>;

  List<Call> running_, abandoned_;
  List<Waiting> waiting_;
};

}  // namespace chordfs::fs
