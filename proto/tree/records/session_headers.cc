#include "proto/tree/records/session_headers.h"

#include <algorithm>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/tree/records/keys.h"
#include "proto/wire/features.h"

namespace chordfs::tree {

void put_header(MutableRecords& records, std::uint64_t session, std::uint64_t first_unacked) {
  std::string value;
  append_u64(value, first_unacked);
  records.put(session_key(session), std::move(value));
}

void watch_session(const OwnArc& own_arc, MutableRecords& records, std::uint64_t session) {
  if (!records.get(session_key(session)) && !is_among(load_closed_sessions(own_arc, records, session), session))
    put_header(records, session, 0);
}

bool is_end(const Records& records, std::uint64_t header) {
  return header == kFenced || (header == kEnding && supports(level_of(records), feature::kBatchedCleanup));
}

bool is_open(const Records& records, std::uint64_t session) {
  return records.get(open_session_key(session)).has_value();
}

bool is_ending(const Records& records, std::uint64_t session) {
  const auto header = records.get(session_key(session));
  return header && read_u64(*header) == kEnding && is_end(records, kEnding);
}

bool is_closed(const OwnArc& own_arc, const Records& records, std::uint64_t session) {
  if (own_arc.is_home_of(session)) return !is_open(records, session);
  auto header = records.get(session_key(session));
  return header ? is_end(records, read_u64(*header))
                : is_among(load_closed_sessions(own_arc, records, session), session);
}

wire::ClosedSessions load_closed_sessions(const OwnArc& own_arc, const Records& records, std::uint64_t session) {
  wire::ClosedSessions closed;
  if (const auto value = records.get(closed_sessions_key(own_arc.arc_of(session))))
    CHECK(closed.ParseFromString(*value), "the closed sessions of an arc do not parse");
  return closed;
}

bool is_among(const wire::ClosedSessions& closed, std::uint64_t session) {
  return session < closed.below() && std::ranges::count(closed.open(), session) == 0;
}

}  // namespace chordfs::tree
