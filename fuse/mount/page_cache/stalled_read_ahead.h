#pragma once
// The kernel has few slots for background requests, and most reads through the page cache need one. If read-ahead of
// unavailable blocks kept them all, no file could be read. StalledReadAhead fails such requests. No program sees that:
// the kernel reads the page that it needs once more, without a slot (filemap_update_page).
//
// Owner: Operations. Thread: the Runtime's. Call stop() before destruction.

#include <boost/intrusive/list.hpp>
#include <functional>

#include "proto/base/task.h"

namespace chordfs::mount {

class StalledReadAhead {
 public:
  /// Nothing is failed while fewer than `stalled_min` requests wait.
  StalledReadAhead(Runtime& runtime, std::size_t stalled_min, std::function<bool()> has_outage)
      : runtime_(runtime), stalled_min_(stalled_min), has_outage_(std::move(has_outage)), tasks_(runtime) {}
  awaitable<void> stop();

  /// A request that waits for its bytes. `fail` answers it, and is called at most once.
  class Waiting : public boost::intrusive::list_base_hook<> {
   public:
    Waiting(StalledReadAhead& owner, std::function<void()> fail);
    ~Waiting();
    Waiting(const Waiting&) = delete;
    Waiting(Waiting&&) = delete;
    Waiting& operator=(const Waiting&) = delete;
    Waiting& operator=(Waiting&&) = delete;

    bool has_failed() const { return !is_linked(); }

   private:
    friend class StalledReadAhead;
    StalledReadAhead& owner_;
    const std::function<void()> fail_;
    const Time since_;
  };

 private:
  awaitable<void> watch();

  Runtime& runtime_;
  const std::size_t stalled_min_;
  const std::function<bool()> has_outage_;
  boost::intrusive::list<Waiting> waiting_;  ///< The oldest is first.
  bool is_watching_ = false;
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
