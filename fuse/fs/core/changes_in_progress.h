#pragma once
// ChangesInProgress counts the calls that may still change the tree, so that a drain can wait for those that have
// checked for read-only directories before it. Owner: Core. Thread: the Runtime's.

#include <cstdint>

#include "proto/base/task.h"

namespace chordfs::fs {

class ChangesInProgress {
 public:
  /// A Change counts for as long as it lives.
  class Change {
   public:
    explicit Change(ChangesInProgress& all) : all_(all), generation_(all.generation_) { ++all_.current_; }
    Change(const Change&) = delete;
    Change& operator=(const Change&) = delete;
    ~Change() {
      if (generation_ == all_.generation_)
        --all_.current_;
      else if (--all_.earlier_ == 0)
        all_.ended_.notify_all();
    }

   private:
    ChangesInProgress& all_;
    std::uint64_t generation_;
  };

  /// Returns when the changes that began before this call have ended.
  awaitable<void> wait_for_earlier() {
    ++generation_;
    earlier_ += current_;
    current_ = 0;
    while (earlier_ > 0) co_await ended_.wait();
  }

 private:
  std::uint64_t generation_ = 0, current_ = 0, earlier_ = 0;
  Signal ended_;
};

}  // namespace chordfs::fs
