#pragma once
// Outages remembers since when arcs have left calls without an answer. Pure: time comes in.
// Owner: Router. Thread: the Runtime's.

#include <map>
#include <optional>

#include "proto/base/runtime.h"
#include "proto/id/id.h"

namespace chordfs {

class Outages {
 public:
  /// An attempt that had `begun` then has found no leader. Returns true if no other arc is unavailable.
  bool failed(ArcNumber arc, Time begun, Time now);
  /// Returns how long the outage has lasted, if it ends with this answer.
  std::optional<Duration> answered(ArcNumber arc, Time now);

  /// Returns when the arc's outage began, or `now` if it has none.
  Time since(ArcNumber arc, Time now) const;
  bool any(Time now) const;

 private:
  struct Outage {
    Time since, last_failure;
    bool is_current(Time now) const;
  };

  std::map<ArcNumber, Outage> arcs_;
  Time since_{};  ///< The first of the present outages began then.
};

}  // namespace chordfs
