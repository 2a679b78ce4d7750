#pragma once
// Seeker: looks for members of this node's arcs that say nothing. They may have moved while this node was away, or it
// while they were: then neither knows where the other is, and only the ring can tell.
// Owner: Arcs; stop() before destruction. Thread: the Runtime's. Limits: kSeeksMax searches at a time; for one that is
// not found the pause between two grows to kSeekPauseMax.

#include <functional>
#include <map>
#include <set>

#include "proto/base/runtime.h"
#include "proto/base/task.h"
#include "proto/id/id.h"

namespace chordfs {

inline constexpr std::size_t kSeeksMax = 8;
inline constexpr Duration kSeekPause = 500ms, kSeekPauseMax = 30s;

class Seeker {
 public:
  struct Hooks {
    std::function<std::set<Uuid>()> silent;
    /// Asks the ring where the node is; whoever finds it remembers that.
    std::function<awaitable<void>(Uuid)> find;
  };
  Seeker(Runtime& runtime, Hooks hooks) : runtime_(runtime), hooks_(std::move(hooks)), tasks_(runtime) {}

  void start() { tasks_.spawn("seek members", rounds()); }
  awaitable<void> stop();

 private:
  struct Sought {
    Time next{};
    Duration pause = kSeekPause;
    bool now = false;
  };
  awaitable<void> rounds();
  awaitable<void> seek(Uuid node);

  Runtime& runtime_;
  const Hooks hooks_;
  std::map<Uuid, Sought> sought_;  ///< Who is silent.
  TaskGroup tasks_;
};

}  // namespace chordfs
