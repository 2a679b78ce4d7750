#pragma once
// Quiescence stops the ticks and heartbeats of idle arcs. One frame for each pair of nodes stands in for them.
//
// An idle leader marks its heartbeats. A follower that is idle too marks its reply and quiesces, and the leader does so
// once all have. A replica that wakes tells its peers. Frames are numbered, so a lost one or a restart wakes all arcs
// that the two nodes share, and so does a silent node. Raft's safety does not rest on any of this.
//
// Owner: Arcs. Thread: the Runtime's.

#include <functional>
#include <map>
#include <vector>

#include "daemon/arc/arc.h"
#include "daemon/arc/messenger.h"

namespace chordfs {

class Quiescence {
 public:
  using Touch = std::function<void(const ArcPtr&)>;
  Quiescence(const std::map<ArcNumber, ArcPtr>& arcs, Messenger& messenger, Touch touch)
      : arcs_(arcs), messenger_(messenger), touch_(std::move(touch)) {}

  /// Returns true if the messenger has frames to flush. `counts_silence` is as in Raft::tick().
  bool tick(bool counts_silence = true);
  /// Call this for each frame, before its messages are handled.
  void heard(const Uuid& node, const wire::RaftFrame& frame, bool is_in_sequence);
  /// Call this before the replica handles the message.
  void heard(Arc& arc, const Uuid& node, const wire::RaftMessage& message);
  /// Call this after each event, with the messages that the replica is about to send.
  void update(Arc& arc, std::vector<Raft::Outgoing>& messages);
  void wake(Arc& arc);

 private:
  void wake_shared(const Uuid& node, int missed_ticks);

  const std::map<ArcNumber, ArcPtr>& arcs_;
  Messenger& messenger_;
  const Touch touch_;
  std::map<Uuid, int> silent_ticks_;  ///< Has every node that is among the idle peers of an arc.
  int ticks_ = 0;
};

}  // namespace chordfs
