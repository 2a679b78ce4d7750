#pragma once
// drain_mounts() makes sure that no mount has, or will accept, a change of a directory that has just become read-only
// (README.md, "Roles"). Thread: the Runtime's. Errors: those of RingClient.

#include <functional>
#include <string>
#include <vector>

#include "proto/client/ring_client.h"

namespace chordfs::mirror {

/// Sessions are known by their names, such as HOST:DIRECTORY.
struct Undrained {
  std::vector<std::string> silent, busy;
  std::vector<std::string> old;  ///< These, or their nodes, are older than 0.5. They have flushed all but mapped pages.
};

/// Returns the sessions that have not confirmed. `on_waiting` hears of them while it waits.
awaitable<Result<Undrained>> drain_mounts(RingClient& client, std::function<void(const Undrained&)> on_waiting);

}  // namespace chordfs::mirror
