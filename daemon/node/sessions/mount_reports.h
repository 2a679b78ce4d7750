#pragma once
// MountReports: what mounts say that they have done, the last report of each. It is shown to people and never used for
// decisions, so what a mount says is only made fit to be shown.
// Owner: TreeService. Thread: the Runtime's. Pure: time comes in.
// Limits: kMountsShownMax mounts, kCallKindsMax kinds of calls of each; a mount beyond that is not shown.

#include <map>

#include "daemon/node/shared/soft_state.h"
#include "proto/wire/work.pb.h"

namespace chordfs {

inline constexpr std::size_t kMountsShownMax = 100;
inline constexpr int kCallKindsMax = 50;

class MountReports {
 public:
  void take(Session session, wire::MountWork work, Time now);
  /// Those of mounts that were heard within kSessionTtl, each under a name of its own.
  void add_to(wire::NodeWork& work, Time now) const;

 private:
  struct Report {
    wire::MountWork work;
    Time at{};
  };
  std::map<Session, Report> reports_;
};

}  // namespace chordfs
