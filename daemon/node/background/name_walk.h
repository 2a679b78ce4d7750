#pragma once
// NameWalk: after an upgrade, goes through the entries of the arcs led here and tells each inode its name
// (proto/tree/names/inode_names.h). From then on the inode counts in sums. Entry and inode take part in one
// transaction, so no inode learns a name that is removed meanwhile.
//
// It begins once all arcs have the new level and no split of before is under way: from then on every new name is
// entered by its own step, and no entry moves to another arc before the walk has passed it.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction. Errors stay inside: the arc's
// records say where the walk stands, and any leader goes on from there.

#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/transactions/splitter.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class NameWalk final : public LeaderJob {
 public:
  NameWalk(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose, Splitter::Change change)
      : runtime_(runtime),
        arcs_(arcs),
        client_(client),
        propose_(std::move(propose)),
        change_(std::move(change)),
        tasks_(runtime) {}

  void start() override { tasks_.spawn("tell inodes their names", rounds()); }
  awaitable<void> stop() override;
  /// This node began to lead the arc.
  awaitable<void> look_at(ArcNumber arc);

 private:
  awaitable<void> rounds();
  awaitable<bool> may_begin();
  /// True: the walk of this arc is over.
  awaitable<Result<bool>> walk_on(ArcNumber arc);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const Propose propose_;
  const Splitter::Change change_;
  std::set<ArcNumber> left_;
  bool begun_ = false;
  Signal work_;
  TaskGroup tasks_;
};

}  // namespace chordfs
