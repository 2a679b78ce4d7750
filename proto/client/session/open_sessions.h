#pragma once
// Lists the ring's sessions. Thread: the Runtime's. Errors: those of Client.

#include <cstdint>
#include <set>
#include <string>

#include "proto/client/client.h"

namespace chordfs {

/// Returns the sessions that some arc knows and has not fenced.
awaitable<Result<std::set<std::uint64_t>>> open_sessions(Client& client);
/// Returns these without the client's own.
awaitable<Result<std::set<std::uint64_t>>> other_sessions(Client& client);
/// Returns the names of those that miss their renewals. It first gives them the time to come back after a restart.
awaitable<Result<std::set<std::string>>> absent_sessions(Client& client);
/// Returns the name in the answer to SessionState, or else the session's number.
std::string name_of_session(std::uint64_t session, const wire::QueryAnswer& state);

}  // namespace chordfs
