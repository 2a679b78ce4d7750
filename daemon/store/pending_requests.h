#pragma once
// PendingRequests tells for how long requests have been waiting for a disk. Thread: the Runtime's.

#include <algorithm>
#include <list>

#include "proto/base/at_end.h"
#include "proto/base/runtime.h"

namespace chordfs {

class PendingRequests {
 public:
  explicit PendingRequests(Runtime& runtime) : runtime_(runtime) {}

  /// The request is pending for as long as the result exists.
  [[nodiscard]] auto begin() {
    return AtEnd([this, entry = begun_.insert(begun_.end(), runtime_.now())] {
      begun_.erase(entry);
      ended_at_ = runtime_.now();
    });
  }

  bool empty() const { return begun_.empty(); }
  Duration oldest() const { return begun_.empty() ? Duration() : runtime_.now() - begun_.front(); }

  /// Returns for how long no request has ended. A disk that is only overloaded keeps this short.
  Duration without_progress() const { return std::min(oldest(), runtime_.now() - ended_at_); }

 private:
  Runtime& runtime_;
  std::list<Time> begun_;
  Time ended_at_{};
};

}  // namespace chordfs
