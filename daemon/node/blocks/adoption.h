#pragma once
// adopt_disk() lets a node take over a data disk of another node of its ring, with the blocks on it.
// Thread: the Runtime's. Errors: not_permitted and those of Disks, each with what to do; those of the walk.

#include <string>

#include "daemon/store/blocks/disks.h"
#include "proto/client/ring_client.h"

namespace chordfs {

/// `force` accepts a disk whose marker names no ring. The garbage collection would erase the blocks of another ring.
awaitable<Result<void>> adopt_disk(RingClient& client, Disks& disks, std::string path, bool force);

}  // namespace chordfs
