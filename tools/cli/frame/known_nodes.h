#pragma once
// The command remembers some nodes of each ring in a file beside the user's key, and asks these when no node was named
// and the local one does not answer. Thread: main's; blocks on the disk for a moment.

#include <optional>
#include <vector>

#include "proto/keys/keyring.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

/// Does nothing without a key of the ring, or if the file cannot be written: the list is only a convenience.
void remember_nodes(const Keyring& keyring, const Uuid& ring, std::vector<Endpoint> nodes);

struct KnownRing {
  Uuid ring;
  std::vector<Endpoint> nodes;
};

/// Returns the ring that `local` is a node of, or else the only ring that the user has a key of. A destructive command
/// must not guess among several.
std::optional<KnownRing> known_ring(const Keyring& keyring, const std::vector<Endpoint>& local);

}  // namespace chordfs::cli
