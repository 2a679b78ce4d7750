#pragma once
// verify() compares a mirror's last commit with its source. It reads every name and byte of both, and does not ask what
// has changed. Rounds go on meanwhile. Thread: the Runtime's. Memory: in proportion to the files with several names.

#include <functional>
#include <string>
#include <string_view>

#include "proto/client/ring_client.h"
#include "tools/mirror/sync/transfer.h"

namespace chordfs::mirror {

/// The path is relative to the mirror, and `what` is a word such as "contents" or "missing".
using OnDifference = std::function<void(const std::string& path, std::string_view what)>;

/// The copy may be the only sound one then, so this is no part of the verdict.
inline constexpr std::string_view kUnreadableAtPrimary = "unreadable at the primary";

/// Returns the local snapshot that it has compared, and keeps its verdict in the record. `client` needs a session.
awaitable<Result<wire::Snapshot>> verify(RingClient& client, Client& source, std::uint64_t dir, Transfer& transfer,
                                         OnDifference on_difference);

}  // namespace chordfs::mirror
