#pragma once
// Messenger: what replicas say to replicas, one frame for each node at a time, whatever the arcs. It knows nodes by
// their identity and remembers where each one said last that it listens: in its frames, or to the ring. Owner: Arcs.
// Thread: the Runtime's.

#include <functional>
#include <map>
#include <utility>

#include "daemon/arc/raft/raft.h"
#include "daemon/store/files/room.h"
#include "proto/base/runtime.h"

namespace chordfs {

/// Only for a node that is forced to leave may an arc get fewer voters.
enum class Leave : std::uint8_t { no, keeps_voters, forced };

class Messenger {
 public:
  using Post = std::function<void(Endpoint, Request)>;
  /// Frames are numbered from `first_sequence` on, which must differ from one start of the node to the next.
  Messenger(wire::Peer self, Post post, std::uint64_t first_sequence = 1)
      : self_(std::move(self)), post_(std::move(post)), first_sequence_(first_sequence) {}

  void add(Raft::Outgoing message);
  void flush();
  /// From now on every frame says whether this node is leaving.
  void leave(Leave how) {
    leaving_ = how != Leave::no;
    keeps_voters_ = how == Leave::keeps_voters;
  }
  /// From now on every frame says what this node's disk has room for: growth, upkeep or none. False: it said so before.
  bool set_room(Room room) { return std::exchange(room_, room) != room; }
  /// From now on every frame says that this node's disk takes so long for a sync.
  void set_sync_time(Duration time) { sync_time_ = time; }

  void set_slow(bool is_slow) { is_slow_ = is_slow; }
  /// Sends a frame to every known node, an empty one if there is nothing to say: it shows that this node lives.
  void greet_all();
  /// The next flush sends such a frame to this node.
  void greet(const Uuid& node);
  void tell_woken(const Uuid& node, ArcNumber arc);
  /// Returns true if no frame of the node was lost since the last one.
  bool heard(const Uuid& node, const wire::RaftFrame& frame, Time now);
  /// The node listens there: it has told the ring so.
  void met(const Uuid& node, const Endpoint& at, Time now);
  /// Where the node is, as far as it has said so; else where it was when it became a member.
  Endpoint address_of(const Replica& replica) const;
  /// The same node with the address that it gave last.
  wire::Peer now(wire::Peer peer) const;
  /// True if the node has changed its address since this one first heard of it.
  bool has_moved(const Uuid& node) const;
  /// The node has said so; or it is this one, which is told to leave.
  bool is_leaving(const Uuid& node) const;
  /// Returns true if the node leaves with --force, or is of a version that does not tell.
  bool is_forced_to_leave(const Uuid& node) const;
  /// As it said last: growth, upkeep or none.
  Room room_of(const Uuid& node) const;
  /// As it said last, or 0.
  Duration sync_time_of(const Uuid& node) const;
  bool is_slow(const Uuid& node) const;
  /// Returns for how long the frames of another node have come without a pause.
  Duration steady_for(const Uuid& node) const;
  /// The beginning of the clock if never.
  Time last_heard(const Uuid& node) const;
  /// A node that has never sent a frame counts from when it was first met, and none from before `started`.
  Time silent_since(const Uuid& node, Time started) const;

  struct Node {
    Endpoint at;
    bool moved = false, leaving = false, keeps_voters = false, is_slow = false;
    Room room = Room::growth;
    Duration sync_time{};
    Time first_met{}, heard{}, steady_since{};
    std::uint64_t sequence = 0;
  };
  /// What each has said of itself last.
  const std::map<Uuid, Node>& nodes() const { return nodes_; }

 private:
  struct Waiting {
    Endpoint at;
    wire::RaftFrame frame;
    std::size_t bytes = 0;
  };
  void send(const Uuid& to, Waiting& waiting);

  wire::Peer self_;
  Post post_;
  std::uint64_t first_sequence_;
  std::map<Uuid, std::uint64_t> sequences_;  ///< Of the next frame to each node.
  bool leaving_ = false, keeps_voters_ = false, is_slow_ = false;
  Room room_ = Room::growth;
  Duration sync_time_{};
  std::map<Uuid, Node> nodes_;
  std::map<Uuid, Waiting> waiting_;
};

}  // namespace chordfs
