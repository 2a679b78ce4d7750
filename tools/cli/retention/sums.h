#pragma once
// What `du` and `quota` share. Thread: the Runtime's.

#include <string>

#include "proto/client/client.h"

namespace chordfs::cli {

/// "1.5 GiB in 1200 files"
std::string amount_text(const wire::Amount& amount);
/// In how many arcs inodes from before an upgrade are not in the sums yet.
awaitable<Result<std::size_t>> count_unwalked(Client& client);
/// Needs a session. A limit of zero removes the quota.
awaitable<Result<void>> set_quota(Client& client, std::uint64_t dir, wire::Amount limit);

}  // namespace chordfs::cli
