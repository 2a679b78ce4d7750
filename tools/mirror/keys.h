#pragma once
// A mirror's keys read all of its primary, so they end with the mirror. Thread: the Runtime's.

#include <cstdint>

#include "proto/client/ring_client.h"

namespace chordfs::mirror {

/// Tells the source that the key which this client shows belongs to the mirror. Returns false if it is not upgraded.
awaitable<Result<bool>> register_key(RingClient& source, const wire::Mirror& mirror);
/// Revokes this key, and those of the mirror's other machines. not_supported: the source is not upgraded.
awaitable<Result<void>> retire_keys(RingClient& source, const wire::Mirror& mirror);
/// Returns the value for wire::Mirror::owner_digest.
std::uint64_t digest_of_owner(std::uint64_t owner);
/// An administrator revokes the keys of the mirror whose holds on the directory have this owner.
awaitable<Result<void>> revoke_keys_of(RingClient& client, std::uint64_t dir, std::uint64_t owner);

}  // namespace chordfs::mirror
