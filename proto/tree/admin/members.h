#pragma once
// Members: whose keys the ring lets in, who was invited, and who did what about it. All of it stands in arc 0.
//
// Pure functions over records; any thread. Only the time of log entries counts, never a newcomer's clock.
// Errors: not_found (nobody has that name), not_permitted (the token has ended or was used), invalid, busy (a limit).
// Limits: those below. The oldest events go when there are more.

#include "proto/tree/records/state.h"

namespace chordfs::tree {

inline constexpr std::uint32_t kInviteSecondsMax = 366 * 86400;
inline constexpr std::uint32_t kInviteUsesMax = 10'000;
/// Invites that can still be used, or ended less than a month ago.
inline constexpr std::size_t kInvitesMax = 10'000;
inline constexpr std::uint64_t kKeyEventsMax = 10'000;

/// `now`: the operation's.
wire::Answer change_keys(const OwnArc& own_arc, MutableRecords& records, std::int64_t now,
                         const wire::KeyChange& change);

wire::QueryAnswer list_members(const Records& records, const wire::ListMembers& query);
wire::QueryAnswer list_key_events(const Records& records, const wire::ListKeyEvents& query);
wire::QueryAnswer list_revoked(const Records& records, const wire::ListRevoked& query);
wire::QueryAnswer find_key(const Records& records, const wire::FindKey& query);

}  // namespace chordfs::tree
