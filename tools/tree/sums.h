#pragma once
// The usage and the quotas of directories. Thread: the Runtime's.

#include <string>

#include "proto/client/ring_client.h"

namespace chordfs::cli {

inline constexpr auto kQuotaMax = std::int64_t{1} << 62;

/// "1.5 GiB in 1200 files"
std::string amount_text(const wire::Amount& amount);
/// In how many arcs inodes from before an upgrade are not in the sums yet.
awaitable<Result<std::size_t>> count_unwalked(Client& client);
/// Needs a session. A limit of zero removes the quota.
awaitable<Result<void>> set_quota(Client& client, std::uint64_t dir, wire::Amount limit);
/// Has mounts look for quotas from now on, and completes the recursive usage that their grants rest on.
awaitable<Result<void>> prepare_for_quota(RingClient& client, std::uint64_t dir);
/// Does both, also for a ring's first quota, and returns when all mounts enforce it.
awaitable<Result<void>> enforce_quota(RingClient& client, std::uint64_t dir, wire::Amount limit);
/// No other arc has anything to add to the usage of such a directory, so a new volume costs the same in any ring.
awaitable<Result<bool>> is_unused(Client& client, std::uint64_t dir);

}  // namespace chordfs::cli
