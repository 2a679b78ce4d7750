#pragma once
// ConsistencyChecker compares the digests of each arc's replicas once in a period, as CockroachDB's does. Computing a
// digest also verifies every checksum. A replica counts as damaged only after it has itself seen that a majority of the
// voters, and at least two, agree on another digest at the same log index.
// Owner: Arcs. Thread: the Runtime's. Errors stay inside.

#include <functional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "daemon/arc/arc.h"
#include "daemon/arc/snapshot_source.h"
#include "proto/rpc/transport.h"

namespace chordfs {

inline constexpr Duration kCompareReplicasEvery = std::chrono::hours(24);

class ConsistencyChecker {
 public:
  struct Hooks {
    CallReplica call;
    std::function<ArcPtr(ArcNumber)> find;
    /// This node's replica differs from a majority.
    std::function<void(const ArcPtr&, Error)> outvoted;
    /// Replicas differ, and no majority says which is right.
    std::function<void(std::string)> undecided;
  };
  ConsistencyChecker(Runtime& runtime, Hooks hooks) : runtime_(runtime), hooks_(std::move(hooks)), tasks_(runtime) {}

  void start(ArcNumber arcs, Duration period);
  awaitable<void> stop();
  /// Begins a comparison, unless one is running.
  void check(const ArcPtr& arc);

 private:
  struct Digest {
    Replica of;
    std::uint64_t index = 0;
    std::string hash = {};
  };
  awaitable<void> patrol(ArcNumber arcs, Duration period);
  awaitable<void> compare(ArcPtr arc);
  /// Leaves out the members that send none.
  awaitable<std::vector<Digest>> collect(ArcNumber arc, Replicas members);
  static bool is_outvoted(const Digest& one, const std::vector<Digest>& all, const ArcView& view);

  Runtime& runtime_;
  Hooks hooks_;
  std::set<ArcNumber> running_;
  TaskGroup tasks_;
};

}  // namespace chordfs
