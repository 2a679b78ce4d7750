#pragma once
// Members: what the subcommands about keys have in common. Thread: main's. Errors: those of the ring, as they are.

#include <string>

#include "proto/client/whole_ring.h"

namespace chordfs::cli {

/// A change of keys, in arc 0.
awaitable<Result<wire::Answer>> change_members(RingClient& client, wire::Operation operation);

/// Returns the digits by which `keys` and `revoke --token` name a token.
std::string id_of(const wire::Invite& invite);

/// A node under the address at which others know it.
awaitable<Result<Endpoint>> way_in(RingClient& client);

}  // namespace chordfs::cli
