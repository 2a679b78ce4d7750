#pragma once
// What a node counts, as Prometheus reads it. Names and units follow its conventions; packaging/monitoring uses them.
// Pure. Limits: as many rows as there are kinds of requests, and those of mount_reports.h.

#include <cstdint>
#include <string>

#include "proto/id/id.h"
#include "proto/overview/health.h"
#include "proto/wire/rpc.pb.h"

namespace chordfs {

/// `status`: what the node says of itself. `memory_bytes`: that its process has.
std::string metrics_of(const wire::Status& status, const Uuid& ring, const ArcMap& arcs, std::uint64_t memory_bytes);

/// These are the verdicts of `chordfs status`. Only one node of a ring exports them.
std::string metrics_of(const Health& health);

}  // namespace chordfs
