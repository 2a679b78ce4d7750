#pragma once
// ViewChanger: moves every arc that this node leads, step by step, towards the members that the ring wants
// (view_step.h), and its leadership towards the first of them. Where other nodes lead, it has the replicas here ask now
// and then whether they are still members.
// Owner: Arcs. Thread: the Runtime's. Errors stay inside: what failed is looked at again.

#include <functional>
#include <optional>
#include <vector>

#include "daemon/arc/arc.h"
#include "daemon/arc/membership/view_step.h"
#include "daemon/arc/messenger.h"
#include "daemon/arc/replica_blocks.h"
#include "daemon/store/files/room.h"
#include "proto/base/task.h"

namespace chordfs {

class ViewChanger {
 public:
  /// Who should hold an arc, as the ring sees it.
  struct Desired {
    Replicas chosen;           ///< At most r, the preferred leader first.
    Replicas listed;           ///< All that the ring names from there on.
    std::size_t promised = 0;  ///< As in Standing.
  };
  struct Hooks {
    /// The arcs with a replica here.
    std::function<std::vector<ArcPtr>()> arcs;
    std::function<ReplicaBlocks&()> replica_blocks;
    /// Called for arcs that this node does not lead: its replica may have been removed without having heard of it.
    std::function<void(const ArcPtr&)> check_membership;
    /// Asks the ring. `Replicas`: members that the leader still counts on. They are not taken for absent where the ring
    /// does not see them.
    std::function<awaitable<std::optional<Desired>>(ArcNumber, Replicas)> desired;
    /// What the node's disk has room for: growth, upkeep or none.
    std::function<Room(const Uuid&)> room_of;
    /// The member has been silent for so long that it is to be replaced.
    std::function<void(const Replica&)> evicts;
    /// The arc's replica has something to write or to send.
    std::function<void(const ArcPtr&)> touch;
    std::function<bool(const Uuid&)> is_in_maintenance;
    std::function<bool(const Uuid&, bool is_overdue)> is_evicted;
    std::function<bool()> is_overloaded;
  };
  /// `evict_after`: for how long a member may be silent before it is replaced.
  ViewChanger(Runtime& runtime, const Messenger& messenger, Duration evict_after, Hooks hooks);

  void start();
  awaitable<void> stop();
  /// Looks at all arcs again at once: the ring has changed, or this node leaves.
  void nudge() {
    ++news_;
    wake_.notify_all();
  }

  /// As far as the leader knows, the member has every record and, if it is a learner, every block. For the blocks of a
  /// voter ask whole().
  bool complete(const ArcPtr& arc, const Replica& member) const;
  /// It has every block.
  bool whole(const ArcPtr& arc, const Replica& member) const;

 private:
  awaitable<void> rounds();
  bool is_full(const Uuid& node) const { return hooks_.room_of(node) == Room::none; }
  void transfer_leadership(const ArcPtr& arc, const Uuid& to);
  bool is_slow(const Raft& raft, const Uuid& node) const;
  bool should_not_lead(const Raft& raft, const Uuid& node) const;
  void hand_over_if_unfit(const ArcPtr& arc);
  awaitable<void> look(ArcPtr arc);
  awaitable<void> round(ArcPtr arc);
  /// The view with the addresses that its members have now, if it names others.
  std::optional<ArcView> readdressed(const Raft& raft) const;
  /// Returns true if the step would begin a join or a handover that can wait, and should.
  bool must_wait(const ArcPtr& arc, const ViewStep& step);
  bool take(const ArcPtr& arc, ViewStep step);
  awaitable<void> make_whole(ArcPtr arc, Replica member, std::uint64_t term);

  Runtime& runtime_;
  const Messenger& messenger_;
  const int evict_ticks_;
  const Hooks hooks_;
  std::uint64_t news_ = 0;
  Time had_space_at_ = Time::min();         ///< This node's disk was last seen to have space for the log then.
  std::map<ArcNumber, Time> moving_until_;  ///< These arcs count against the window until they settle, or until then.
  std::size_t window_, moved_ = 0;
  Semaphore looks_;
  Signal wake_;
  Duration calm_{};
  TaskGroup tasks_;
};

}  // namespace chordfs
