#pragma once
// Intrusion: a stranger, a reader and a member send all that they should not, and the member's key is revoked amid the
// faults (I32). The nodes have no keys here: the virtual network says who sends, as TLS does elsewhere.
// Owner: the swarm, until the world ends. Thread: the world's.

#include <deque>

#include "tools/sim/load/intruder.h"
#include "tools/sim/swarm/administrator.h"

namespace chordfs::swarm {

class Intrusion {
 public:
  Intrusion(RingWorld& ring, Administrator& administrator) : ring_(ring), administrator_(administrator) {}

  /// Lasts beyond the faults, which end after `faults_last`.
  awaitable<Result<void>> run(Duration faults_last);
  const std::deque<Intruder>& intruders() const { return intruders_; }

 private:
  awaitable<Result<void>> change_keys(wire::KeyChange change);

  RingWorld& ring_;
  Administrator& administrator_;
  std::deque<Intruder> intruders_;
};

}  // namespace chordfs::swarm
