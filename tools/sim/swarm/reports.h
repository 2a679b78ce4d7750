#pragma once
// These functions hold what `chordfs status` says of a ring at rest against the simulated disks (W14 of
// tests/sim/INVARIANTS.md). Thread: the world's.

#include <vector>

#include "proto/overview/health.h"
#include "tools/sim/swarm/block_oracle.h"

namespace chordfs::swarm {

/// A report that promises too much is a violation. Errors: busy if the reports disagree, which may pass.
Result<void> check_reports(RingWorld& ring, BlockOracle& blocks, const RingLook& look);

/// Returns as many nodes as the report says may be lost without an outage, or a zone that may be.
std::vector<RingWorld::Index> choose_losses(RingWorld& ring, Rng& rng, const Safety& safety);

}  // namespace chordfs::swarm
