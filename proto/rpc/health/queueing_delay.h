#pragma once
// QueueingDelay finds out from trivial requests that queues have built up at several nodes, or in this process or on
// its link. Retries and elections would then add to the load that causes them. One slow node does not count, nor does a
// single pause of this process.
// Pure: time comes in. Owner: PeerHealth.

#include "proto/rpc/transport.h"

namespace chordfs {

class QueueingDelay {
 public:
  /// `delay`: the reply has taken so much longer than the node's quickest.
  void add(const Endpoint& node, Duration delay, Time sent, Time now);
  /// Returns the mean delay if it has lately been high for a whole round trip, and 0 otherwise.
  Duration get(Time now) const;

 private:
  Duration mean_{}, confirmed_{};
  Endpoint last_late_;
  Time sampled_at_{}, high_since_{}, confirmed_at_{};
};

}  // namespace chordfs
