#pragma once
// Activity: a task that runs, or what a coroutine waits for at the moment, in words. So a running program can say what
// holds it up (activity_report.h). Words are put together only when somebody wants to read them: an Activity costs a
// look at the clock and a place in a list.
//
// Owner: the coroutine that it tells of, on whose frame it stands. It ends before its Runtime.
// Thread: the Runtime's.

#include <boost/asio/cancellation_state.hpp>
#include <boost/intrusive/list.hpp>
#include <concepts>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "proto/base/clock.h"

namespace chordfs {

class Runtime;

class Activity : public boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>> {
 public:
  enum class Kind {
    task,       ///< Work of the program's own, which may go on for ever.
    call,       ///< A task that another program waits for: it should end within seconds.
    long_call,  ///< A task that another program waits for, however long it takes: until a lock is free.
    wait,       ///< What one of these tasks waits for: it should end within seconds.
  };

  /// `coroutine`: what `co_await asio::this_coro::cancellation_state` gives there. `name`: outlives this; of a task.
  Activity(Runtime& runtime, const boost::asio::cancellation_state& coroutine, Kind kind, std::string_view name = {});
  Activity(const Activity&) = delete;

  Kind kind() const { return kind_; }
  std::string_view name() const { return name_; }
  Time begun() const { return begun_; }
  /// One line, already fit for a log. Of a task: what its name does not say. Of a wait: for whom.
  virtual std::string words() const = 0;

  // Asio gives each task a slot of its own, by which it cancels what the task waits for: so tasks are told apart.
  /// False in a coroutine that no TaskGroup runs.
  bool has_coroutine() const { return coroutine_.is_connected(); }
  const boost::asio::cancellation_slot& coroutine() const { return coroutine_; }
  bool same_coroutine(const Activity& other) const { return has_coroutine() && coroutine_ == other.coroutine_; }

  /// It has been logged as one that takes long.
  bool told() const { return told_; }
  void set_told() { told_ = true; }

 protected:
  ~Activity() = default;
  /// Call this while words() still works.
  void tell_end() const {
    if (on_end_) on_end_(*this);
  }

 private:
  const std::function<void(const Activity&)>& on_end_;
  const boost::asio::cancellation_slot coroutine_;
  const Kind kind_;
  bool told_ = false;
  const std::string_view name_;
  const Time begun_;
};

/// In the order in which they began.
using Activities = boost::intrusive::list<Activity, boost::intrusive::constant_time_size<false>>;

/// Returns when the task began that runs this coroutine, or nothing if no TaskGroup runs it.
std::optional<Time> task_begun(Runtime& runtime, const boost::asio::cancellation_state& coroutine);

/// An Activity whose words come from a function, which may refer to anything that outlives the Activity.
template <std::invocable Words>
class ActivityOf final : public Activity {
 public:
  ActivityOf(Runtime& runtime, const boost::asio::cancellation_state& coroutine, Kind kind, std::string_view name,
             Words words)
      : Activity(runtime, coroutine, kind, name), words_(std::move(words)) {}
  ~ActivityOf() { tell_end(); }
  std::string words() const override { return words_(); }

 private:
  const Words words_;
};

/// For whom the coroutine waits as long as the result lives:
/// `const auto reply = waits_for(runtime, co_await asio::this_coro::cancellation_state, [&] { return at.text(); });`
template <std::invocable Words>
[[nodiscard]] ActivityOf<Words> waits_for(Runtime& runtime, const boost::asio::cancellation_state& coroutine,
                                          Words words) {
  return {runtime, coroutine, Activity::Kind::wait, {}, std::move(words)};
}

}  // namespace chordfs
