#pragma once
// The records that say whether a session can still do anything in an arc (proto/tree/lifetime/sessions.h). A session's
// header is its first unacknowledged seq, or one of the two values below. Pure functions over records; any thread.

#include <cstdint>
#include <limits>

#include "proto/tree/records/state.h"

namespace chordfs::tree {

inline constexpr std::uint64_t kFenced = std::numeric_limits<std::uint64_t>::max(), kEnding = kFenced - 1;

void put_header(MutableRecords& records, std::uint64_t session, std::uint64_t first_unacked);
/// Makes list_sessions() name a session that is not closed here, so that the arc's leader notices its end.
void watch_session(const OwnArc& own_arc, MutableRecords& records, std::uint64_t session);
/// Whether a header says that nothing of the session can happen any more.
bool is_end(const Records& records, std::uint64_t header);

bool is_open(const Records& records, std::uint64_t session);
/// It has ended, and some of what it held is still here.
bool is_ending(const Records& records, std::uint64_t session);
/// Nothing of the session can ever commit here again. Once true it stays so. False also of a session that has ended
/// but was not fenced here yet.
bool is_closed(const OwnArc& own_arc, const Records& records, std::uint64_t session);

/// Returns what the arc knows of the sessions of this one's home. It counts only for those that have no header.
wire::ClosedSessions load_closed_sessions(const OwnArc& own_arc, const Records& records, std::uint64_t session);
bool is_among(const wire::ClosedSessions& closed, std::uint64_t session);

}  // namespace chordfs::tree
