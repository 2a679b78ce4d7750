#pragma once
// In a ring that is not upgraded, the replicas of an arc also store its blocks, so a change of replicas must move them.
// ReplicaBlocks is all that this layer knows of that; daemon/legacy implements it. For an arc with a placement table
// every replica is complete and has nothing to hand over.

#include <cstdint>

#include "daemon/arc/arc.h"

namespace chordfs {

class ReplicaBlocks {
 public:
  virtual ~ReplicaBlocks() = default;

  virtual void start() = 0;
  virtual awaitable<void> stop() = 0;
  /// The arc's configuration, leader or placement table has changed, so its blocks should be compared soon.
  virtual void changed(ArcNumber arc) = 0;

  /// At the leader: has the member fetch what it lacks. Returns false if it missed further blocks meanwhile.
  virtual awaitable<Result<bool>> make_complete(ArcNumber arc, Replica member) = 0;
  /// At the leader: returns true if the member has missed no block since it was complete.
  virtual bool is_up_to_date(ArcNumber arc, const Replica& member) const = 0;
  /// Returns true until this node has compared its blocks with a majority in the current term.
  virtual bool may_lack_blocks(ArcNumber arc) const = 0;
  /// At the leader: estimates what the member has still to fetch.
  virtual std::uint64_t bytes_left_at(const Arc& arc, const Replica& member) const = 0;

  /// Returns true if this node has blocks that hand_over() would move, were its replica removed.
  virtual bool has_blocks(ArcNumber arc) const = 0;
  /// Gives the blocks of a removed replica to the members that lack them, and deletes them. It tries until that is
  /// done, or the node has a replica again.
  virtual awaitable<void> hand_over(ArcPtr arc) = 0;
};

}  // namespace chordfs
