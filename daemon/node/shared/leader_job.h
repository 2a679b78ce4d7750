#pragma once
// A LeaderJob is background work for the arcs that this node leads. The TreeService drives all of them alike.
// Thread: the Runtime's.

#include "proto/base/task.h"
#include "proto/id/id.h"

namespace chordfs {

class LeaderJob {
 public:
  virtual ~LeaderJob() = default;

  /// A job that runs all the time spawns its task here. Others spawn theirs on demand.
  virtual void start() {}
  /// Cancels the job's tasks and waits for them. The owner must call this before destruction.
  virtual awaitable<void> stop() = 0;
  /// This node has become the arc's leader, so whatever the job remembers of the arc is out of date.
  virtual void began_to_lead(ArcNumber /*arc*/) {}
  /// This is called twice a second.
  virtual void tick() {}
};

}  // namespace chordfs
