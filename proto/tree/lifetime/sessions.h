#pragma once
// Sessions: exactly once, and never after the end.
//
// What a session did in this arc is remembered until the session says that it knows the answer (`first_unacked`): one
// small record per answer, so that an operation costs the same however many are under way. An operation that comes
// again is answered from there; one that comes again after that is refused and changes nothing.
// A session's own arc knows whether it is open; numbers only grow, also across `chordfs recover`, so a closed one stays
// closed. Other arcs keep a mark of a few bytes for a session that was fenced: an operation that was under way
// meanwhile can never take effect. One watermark for each home arc replaces these marks.
//
// What an ended session held (locks, files that it wrote) goes in portions: one log entry holds up its whole arc. The
// rest hinders no other session, and stays for the next FenceSession; until then list_sessions() names the session.
//
// Pure functions over records; any thread.
// Errors: `session_closed`; `invalid` for a late duplicate; `busy` when kSessionWindow is exceeded.
// Limits: kSessionWindow sequence numbers between the first unacknowledged and the newest; kSessionsPerKeyMax.

#include <cstdint>
#include <optional>
#include <vector>

#include "proto/base/tunable.h"
#include "proto/tree/records/session_headers.h"

namespace chordfs::tree {

inline constexpr std::uint64_t kSessionWindow = 65536;
/// That one key may have open in one arc.
inline constexpr std::size_t kSessionsPerKeyMax = 256;
/// Of so many inodes an ended session's locks and writings go in one log entry.
TUNABLE(std::size_t, kInodesPerPortion, 2000, 1);

/// A watermark lists so many open sessions at most.
TUNABLE(int, kOpenBelowWatermarkMax, 256, 0);

/// The answer to give without doing anything: the one that was given before, or a refusal. Nothing: go on. Forgets what
/// the session has acknowledged.
std::optional<wire::Answer> recall(const OwnArc& own_arc, MutableRecords& records, const wire::Identity& identity);
/// Final answers only; not `locked` or `busy`, which tell the caller to come again.
void remember(MutableRecords& records, const wire::Identity& identity, const wire::Answer& answer);
/// Nobody waits for this request any more, as far as this arc has heard: it was given up, or its session has ended.
bool is_over(const OwnArc& own_arc, const Records& records, const wire::Identity& identity);

wire::Answer open_session(const OwnArc& own_arc, MutableRecords& records, const wire::OpenSession& operation,
                          std::int64_t now);
wire::Answer close_session(const OwnArc& own_arc, MutableRecords& records, const wire::CloseSession& operation);
wire::Answer fence_session(const OwnArc& own_arc, MutableRecords& records, const wire::FenceSession& operation);

/// Returns the watermark of this arc's own sessions.
wire::ClosedSessions closed_sessions(const OwnArc& own_arc, const Records& records);

/// In order: sessions of this arc that are open, and those of any arc that did something here and are not fenced, or
/// are ending.
std::vector<std::uint64_t> list_sessions(const Records& records);
/// Returns the open sessions whose name and key a later one has, which was opened at `since` or afterwards.
std::vector<std::uint64_t> superseded_sessions(const Records& records, std::int64_t since);

}  // namespace chordfs::tree
