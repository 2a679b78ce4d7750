#pragma once
// The failover scenario (tests/sim/README.md): two rings, a mirror between them, and an administrator who runs every
// mirror command on either side in any state. Rings are recovered, clocks jump, links are slow, and commands are
// killed. Thread: the caller's.

#include "tools/sim/swarm/swarm.h"

namespace chordfs::failover {

/// `report` is called at the end with the first ring, which has the violations of both.
void play(std::uint64_t seed, const std::function<void(RingWorld&, const swarm::Counts&)>& report);

}  // namespace chordfs::failover
