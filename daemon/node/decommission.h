#pragma once
// The Decommission takes a node out of its ring for good: it checks that the ring can do without it, has its arcs and
// buckets moved, and erases its identity. The decision is stored, so a restart continues it.
//
// Owner: Node. Thread: the Runtime's. Call stop() before destruction.
// Errors: not_permitted, which --force overrides except for the last node; invalid; those of the disk and the walk.

#include <functional>

#include "daemon/arc/arcs.h"
#include "daemon/node/blocks/block_service.h"
#include "daemon/ring/ring.h"

namespace chordfs {

class Decommission {
 public:
  struct Parts {
    RingClient& client;
    BlockStore& store;
    Ring& ring;
    Arcs& arcs;
    BlockService& blocks;
  };

  /// `ended` is called a moment after the node has left.
  Decommission(Parts parts, wire::Peer self, std::function<void()> ended);

  /// Call it before the arcs start, so that their first frames say that the node leaves.
  awaitable<Result<void>> load();
  void start() { tasks_.spawn("leave", leave_when_empty()); }
  awaitable<void> stop();

  awaitable<Result<Reply>> answer(wire::LeaveRequest request);

  /// A request to leave names this, so that a late copy of it cannot undo a cancellation.
  std::uint64_t epoch() const { return epoch_; }
  bool is_leaving() const { return how_ != Leave::no; }
  bool has_left() const { return has_left_; }

  /// Other nodes must not count on this one while it decides.
  bool may_leave() const { return is_leaving() || checks_ > 0; }

 private:
  awaitable<Result<void>> check();
  awaitable<Result<void>> decide(Leave how);
  void apply(Leave how);
  awaitable<void> leave_when_empty();

  const Parts parts_;
  Runtime& runtime_;
  const wire::Peer self_;
  const std::function<void()> ended_;
  Leave how_ = Leave::no;
  int checks_ = 0;
  std::uint64_t epoch_ = (runtime_.random() >> 1U) + 1;
  bool is_stored_ = true, is_final_ = false, has_left_ = false;
  Semaphore one_decision_{1};
  Signal decided_;
  TaskGroup tasks_;
};

}  // namespace chordfs
