#pragma once
// Arc 0 has the records of snapshots, mirrors and quotas, and their directories have flags. After `chordfs recover` the
// two may be of different moments. Thread: the Runtime's. Errors: those of Client. Memory: grows with the directories.

#include <string>
#include <vector>

#include "proto/client/ring_client.h"

namespace chordfs::cli {

/// Drops the records of lost directories, makes the flags agree with the records, and returns a line for each. It needs
/// a session, reads all directories, and can be repeated.
awaitable<Result<std::vector<std::string>>> reconcile_records(RingClient& client);

}  // namespace chordfs::cli
