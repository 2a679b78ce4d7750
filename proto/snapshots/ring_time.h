#pragma once
// A program compares the ring's timestamps with the ring's time, because its own machine's clock may be wrong.
// Thread: the Runtime's. Errors: those of a call to arc 0.

#include <cstdint>

#include "proto/client/ring_client.h"

namespace chordfs {

/// These are the two middle clocks, or the middle one twice, in nanoseconds since 1970. As on the nodes, timestamps go
/// by the later, and things expire by the earlier.
struct RingTime {
  std::int64_t earliest = 0, latest = 0;
};

/// Asks the members of arc 0. Returns this machine's time if none of them tells its own.
awaitable<Result<RingTime>> ring_time(RingClient& client);

}  // namespace chordfs
