#pragma once
// A connection to the ring for one piece of work, with the driver's current key. Thread: the Runtime's.

#include <functional>
#include <string>
#include <vector>

#include "fuse/fs/filesystem.h"
#include "proto/client/ring_client.h"

namespace chordfs::csi {

/// The FileSystem has no session until the work starts it.
using RingWork = std::function<awaitable<Result<std::string>>(RingClient&, FileSystem&)>;
/// Errors: unavailable without a key or a connection, and those of the work.
awaitable<Result<std::string>> with_ring(Runtime& runtime, std::vector<Endpoint> via, RingWork work);

}  // namespace chordfs::csi
