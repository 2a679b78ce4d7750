#pragma once
// MountReports: what mounts say that they have done, the last report of each. It is shown to people and never used for
// decisions, so what a mount says is only made fit to be shown.
// Owner: TreeService. Thread: the Runtime's. Pure: time comes in.
// Limits: kMountsShownMax mounts, kCallKindsMax kinds of calls of each; a mount beyond that is not shown.

#include <deque>
#include <map>

#include "daemon/node/shared/soft_state.h"
#include "proto/wire/work.pb.h"

namespace chordfs {

inline constexpr std::size_t kMountsShownMax = 100;
inline constexpr int kCallKindsMax = 50;
inline constexpr std::size_t kMinutesKept = 61;

class MountReports {
 public:
  void take(Session session, wire::MountWork work, Time now, std::int64_t wall_now = 0);
  /// Those of mounts that were heard within kSessionTtl, each under a name of its own.
  void add_to(wire::NodeWork& work, Time now) const;

 private:
  struct Report {
    wire::MountWork work;
    Time at{};
  };
  void add_to_history(const wire::MountWork& before, const wire::MountWork& after, std::int64_t wall_now);

  std::map<Session, Report> reports_;
  std::deque<wire::Minute> history_;
};

}  // namespace chordfs
