#pragma once
// CallTrace describes the kernel's calls to `chordfs trace`: each one when it is answered, and those that hang every
// few seconds. It asks the ring nothing. Without a tracer it only links the unanswered calls into a list, so that a
// later tracer sees what hangs already. Owner: Session; it outlives the calls. Thread: the Runtime's.

#include <boost/intrusive/list.hpp>
#include <string>
#include <string_view>
#include <vector>

#include "fuse/mount/kernel/request.h"
#include "fuse/mount/kernel/subtree.h"
#include "fuse/mount/serve/tracers.h"
#include "proto/base/lru.h"

namespace chordfs::mount {

class CallTrace {
  using Hook = boost::intrusive::list_base_hook<boost::intrusive::link_mode<boost::intrusive::auto_unlink>>;
  struct Wait {
    std::string what;
    Duration took{};
  };

 public:
  class Call final : public Request::Observer, public Hook {
   public:
    /// `name` is an entry of the directory `ino`, an extended attribute, or empty.
    Call(CallTrace& trace, const Request& request, Ino ino, std::string name);

    /// Call this right after spawning the task that serves the call.
    void note_task();
    /// Says in logs which inode the call is about, and which process made it.
    std::string words() const;
    void replying(Request::Outcome outcome) override;

   private:
    friend class CallTrace;

    CallTrace& trace_;
    const std::string_view operation_;
    const Ino ino_;
    const std::string name_;
    const pid_t thread_;
    uid_t uid_;
    const Time begun_;
    asio::cancellation_slot coroutine_;
    Time report_at_{};
    std::string command_;
    std::vector<Wait> waits_;  ///< These have ended while a tracer was there.
  };

  CallTrace(Runtime& runtime, const KernelInodes& inodes, Subtree subtree)
      : runtime_(runtime), inodes_(inodes), subtree_(subtree), tracers_(runtime), tasks_(runtime) {}

  /// `device` is the mount's "MAJOR:MINOR".
  void start(std::string_view device);
  awaitable<void> stop();
  bool is_on() const { return !tracers_.empty(); }

 private:
  static constexpr Duration kHangsAfter = 1s, kRepeatEvery = 5s, kLookEvery = 250ms;
  static constexpr std::size_t kWaitsMax = 4, kThreadsMax = 1024, kPathBytesMax = 4096;

  awaitable<void> watch_while_on();
  void note_end(const Activity& activity);
  void report_hanging();
  /// Sums equal waits up, and keeps the longest ones in descending order.
  void add_wait(std::vector<Wait>& waits, const Activity& wait) const;
  std::string path_of(const Call& call) const;
  /// Returns the JSON fields that all lines about a call have.
  std::string fields_of(Call& call, const std::vector<Wait>& waits);

  Runtime& runtime_;
  const KernelInodes& inodes_;
  const Subtree subtree_;
  boost::intrusive::list<Call, boost::intrusive::constant_time_size<false>> unanswered_;
  Lru<pid_t, pid_t> processes_{kThreadsMax};
  Tracers tracers_;
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
