#include "proto/tree/lifetime/sessions.h"

#include <fmt/format.h>

#include <algorithm>
#include <limits>
#include <set>

#include "proto/base/bytes.h"
#include "proto/base/check.h"
#include "proto/base/reached.h"
#include "proto/state/defects.h"
#include "proto/tree/data/dead_blocks.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/lifetime/housekeeping.h"
#include "proto/tree/records/keys.h"
#include "proto/tree/records/outcome.h"
#include "proto/wire/limits.h"

namespace chordfs::tree {

namespace {
void erase_within(MutableRecords& records, const std::string& from, const std::string& to) {
  std::vector<std::string> keys;
  records.scan(from, to, [&](std::string_view key, std::string_view) {
    keys.emplace_back(key);
    return true;
  });
  for (const auto& key : keys) records.erase(key);
}

void erase_answers(MutableRecords& records, std::uint64_t session, std::uint64_t from, std::uint64_t to) {
  // A scan costs as much as so many single questions.
  constexpr std::uint64_t kAskedSinglyMax = 4;
  if (to - from > kAskedSinglyMax) return erase_within(records, answer_key(session, from), answer_key(session, to));
  for (auto seq = from; seq < to; ++seq)
    if (const auto key = answer_key(session, seq); records.get(key)) records.erase(key);
}

void drop_answers(MutableRecords& records, std::uint64_t session) {
  const auto header = records.get(session_key(session));
  if (!header) return;
  // Answers below the first unacknowledged one were erased long ago.
  erase_within(records, answer_key(session, read_u64(*header)), keys_with_prefix(session_key(session)).to);
  records.erase(session_key(session));
}

/// False: a portion of what the session held here has gone, and some is left.
bool drop_held(const OwnArc& own_arc, MutableRecords& records, std::uint64_t session) {
  auto inodes_max = std::numeric_limits<std::size_t>::max();
  if (supports(level_of(records), feature::kBatchedCleanup)) inodes_max = kInodesPerPortion;
  drop_file_locks_of_session(records, session, inodes_max);
  end_writings_of_session(own_arc, records, session, inodes_max);
  return forget_dead_blocks(records, session) && inodes_max > 0;
}

/// The session's first unacknowledged seq after what the identity says of it.
std::uint64_t acknowledge(const OwnArc& own_arc, MutableRecords& records, const wire::Identity& identity) {
  auto header = records.get(session_key(identity.session()));
  if (!header && is_closed(own_arc, records, identity.session())) return kFenced;
  auto before = header ? read_u64(*header) : 0;
  if (header && before >= identity.first_unacked()) return before;
  auto session = identity.session();
  if (header) erase_answers(records, session, before, identity.first_unacked());
  put_header(records, session, identity.first_unacked());
  return identity.first_unacked();
}

/// Refuses in advance the requests that the mount has given up. Their programs were told that they may have failed, and
/// have gone on: a request that a frozen node reads minutes later would undo what came after (M15).
void give_up(MutableRecords& records, const wire::Identity& identity, std::uint64_t first_unacked) {
  for (auto seq : identity.given_up())
    if (seq >= first_unacked && seq < identity.seq() && !records.get(answer_key(identity.session(), seq)))
      records.put(answer_key(identity.session(), seq), serialize(refusal(Errc::invalid, "given up before it came")));
}
}  // namespace

std::optional<wire::Answer> recall(const OwnArc& own_arc, MutableRecords& records, const wire::Identity& identity) {
  if (identity.session() == 0 || identity.seq() == 0 || identity.first_unacked() > identity.seq())
    return refusal(Errc::invalid, "malformed request: its session or sequence number is invalid");
  if (own_arc.is_home_of(identity.session()) && !is_open(records, identity.session()))
    return refusal(Errc::session_closed, "the session is closed");
  auto first_unacked = acknowledge(own_arc, records, identity);
  if (is_end(records, first_unacked)) return refusal(Errc::session_closed, "the session has expired");
  if (identity.seq() < first_unacked)
    return refusal(Errc::invalid, "the request is a late duplicate of one that was already answered");
  if (identity.seq() - first_unacked >= kSessionWindow)
    return refusal(Errc::busy, "the session has too many unacknowledged requests");
  give_up(records, identity, first_unacked);
  auto value = records.get(answer_key(identity.session(), identity.seq()));
  if (!value || planted(Defect::requests_not_remembered)) return std::nullopt;
  wire::Answer answer;
  CHECK(answer.ParseFromString(*value));
  return answer;
}

void remember(MutableRecords& records, const wire::Identity& identity, const wire::Answer& answer) {
  auto kept = answer;
  // The leader needs these at once or never.
  kept.clear_places();
  kept.clear_tx();
  records.put(answer_key(identity.session(), identity.seq()), serialize(kept));
}

bool is_over(const OwnArc& own_arc, const Records& records, const wire::Identity& identity) {
  const auto session = identity.session();
  if (session == 0) return false;
  if (own_arc.is_home_of(session) && !is_open(records, session)) return true;
  const auto header = records.get(session_key(session));
  if (header ? identity.seq() < read_u64(*header) : is_closed(own_arc, records, session)) return true;
  return records.get(answer_key(session, identity.seq())).has_value();
}

namespace {
/// Sessions that end are closed within seconds, so whoever has so many in one arc fills the disk on purpose.
bool has_too_many(const Records& records, std::string_view key) {
  std::size_t count = 0;
  const auto all = keys_with_prefix("KS");
  records.scan(all.from, all.to, [&](std::string_view, std::string_view owner) {
    count += owner == key;
    return count < kSessionsPerKeyMax;
  });
  return count >= kSessionsPerKeyMax;
}

/// Adds to what is known of the sessions of one home, and erases the fences that this makes redundant.
void raise_watermark(const OwnArc& own_arc, MutableRecords& records, std::uint64_t session,
                     const wire::ClosedSessions& told) {
  const auto home = own_arc.arc_of(session);
  if (told.below() == 0 || own_arc.arc_of(told.below()) != home) return;
  const auto known = load_closed_sessions(own_arc, records, session);
  std::set<std::uint64_t> open(known.open().begin(), known.open().end());
  open.insert(told.open().begin(), told.open().end());
  wire::ClosedSessions both;
  both.set_below(std::max(known.below(), told.below()));
  for (const auto one : open)
    if (!is_among(known, one) && !is_among(told, one)) both.add_open(one);
  records.put(closed_sessions_key(home), serialize(both));

  std::vector<std::string> fences;
  records.scan(session_key(own_arc.map.point(home).top()), session_key(both.below()),
               [&](std::string_view key, std::string_view value) {
                 const auto other = number_in(key);
                 if (key == session_key(other) && read_u64(value) == kFenced && is_among(both, other))
                   fences.emplace_back(key);
                 return fences.size() < kInodesPerPortion;
               });
  REACHED_IF(!fences.empty(), "watermark replaces a fence");
  for (const auto& key : fences) records.erase(key);
}

/// A session's number has a time in its lower bits. The arc's recovery epoch fits between that and the arc's bits.
constexpr int kSessionTimeBits = 42;

std::uint64_t session_number_at(std::int64_t time) {
  return static_cast<std::uint64_t>(time) / 1'000'000;
}

/// Returns the newest open session with this name, or 0.
std::uint64_t find_predecessor(const Records& records, std::string_view name) {
  std::uint64_t found = 0;
  const auto open = keys_with_prefix("N");
  records.scan(open.from, open.to, [&](std::string_view key, std::string_view its_name) {
    if (key != session_counter_key() && its_name == name) found = number_in(key);
    return true;
  });
  return found;
}
}  // namespace

wire::ClosedSessions closed_sessions(const OwnArc& own_arc, const Records& records) {
  wire::ClosedSessions closed;
  closed.set_below(own_arc.map.point(own_arc.number).top() + load_number(records, session_counter_key()) + 1);
  records.scan(open_session_key(0), keys_with_prefix("N").to, [&](std::string_view key, std::string_view) {
    const bool is_full = closed.open_size() == kOpenBelowWatermarkMax;
    if (is_full)
      closed.set_below(number_in(key));
    else
      closed.add_open(number_in(key));
    return !is_full;
  });
  return closed;
}

wire::Answer open_session(const OwnArc& own_arc, MutableRecords& records, const wire::OpenSession& operation,
                          std::int64_t now) {
  const bool owned = operation.key().size() == Uuid::kBytes && supports(level_of(records), feature::kMemberKeys);
  if (owned && has_too_many(records, operation.key()))
    return refusal(Errc::busy, fmt::format("this key has reached its limit of {} open sessions", kSessionsPerKeyMax));
  auto counter = records.get(session_counter_key());
  auto number = (counter ? read_u64(*counter) : 0) + 1;
  // `chordfs recover` may take the counter back, and block identifiers contain the number. Milliseconds since 1970 are
  // above all numbers that were lost, unless a clock was ahead before.
  const auto epoch_max = (1U << (64 - own_arc.map.bits() - kSessionTimeBits)) - 1;
  const std::uint64_t epoch =
      supports(level_of(records), feature::kSessionEpochs) ? std::min(operation.epoch(), epoch_max) : 0;
  if (supports(level_of(records), feature::kFinalBlockDeath) && now > 0 && !planted(Defect::block_ids_repeat))
    number = std::max(number, (epoch << kSessionTimeBits) + session_number_at(now));
  std::string value;
  append_u64(value, number);
  records.put(session_counter_key(), std::move(value));
  auto session = number;
  if (own_arc.map.bits() > 0) session |= std::uint64_t{own_arc.number} << (64 - own_arc.map.bits());
  wire::Answer answer;
  if (supports(level_of(records), feature::kCourtesy)) {
    const auto earlier = find_predecessor(records, operation.name());
    if (records.get(session_owner_key(earlier)).value_or("") == (owned ? operation.key() : ""))
      answer.set_found(earlier);
  }
  records.put(open_session_key(session), operation.name());
  if (owned) records.put(session_owner_key(session), operation.key());
  answer.set_session(session);
  return answer;
}

wire::Answer close_session(const OwnArc& own_arc, MutableRecords& records, const wire::CloseSession& operation) {
  if (!own_arc.is_home_of(operation.session())) return refusal(Errc::invalid, "the session belongs to another arc");
  records.erase(open_session_key(operation.session()));
  records.erase(session_owner_key(operation.session()));
  drop_answers(records, operation.session());
  if (!drop_held(own_arc, records, operation.session())) put_header(records, operation.session(), kEnding);
  return {};
}

wire::Answer fence_session(const OwnArc& own_arc, MutableRecords& records, const wire::FenceSession& operation) {
  auto session = operation.session();
  const bool home = own_arc.is_home_of(session);
  if (home && is_open(records, session)) return refusal(Errc::invalid, "the session is still open");
  if (home && !is_ending(records, session)) return {};
  drop_answers(records, session);
  if (!drop_held(own_arc, records, session))
    put_header(records, session, kEnding);
  else if (!home)
    put_header(records, session, kFenced);
  if (!home && supports(level_of(records), feature::kSessionWatermark))
    raise_watermark(own_arc, records, session, operation.closed());
  return {};
}

std::vector<std::uint64_t> superseded_sessions(const Records& records, std::int64_t since) {
  const auto first = session_number_at(since);
  std::map<std::pair<std::string, std::string>, std::uint64_t> latest;
  std::vector<std::uint64_t> superseded;
  records.scan(open_session_key(0), keys_with_prefix("N").to, [&](std::string_view key, std::string_view name) {
    const auto session = number_in(key);
    const auto earlier =
        std::exchange(latest[{std::string(name), records.get(session_owner_key(session)).value_or("")}], session);
    if (earlier != 0 && session % (std::uint64_t{1} << kSessionTimeBits) >= first) superseded.push_back(earlier);
    return true;
  });
  return superseded;
}

std::vector<std::uint64_t> list_sessions(const Records& records) {
  std::set<std::uint64_t> sessions;
  auto open = keys_with_prefix("N");
  records.scan(open.from, open.to, [&](std::string_view key, std::string_view) {
    if (key != session_counter_key()) sessions.insert(number_in(key));
    return true;
  });
  // Jumps from each session's header to the next one, past the answers between them.
  auto headers = keys_with_prefix("S");
  auto from = headers.from;
  for (bool found = true; found;) {
    found = false;
    records.scan(from, headers.to, [&](std::string_view key, std::string_view value) {
      // A fenced session has no answers.
      if (read_u64(value) == kFenced) return true;
      sessions.insert(number_in(key));
      from = keys_with_prefix(session_key(number_in(key))).to;
      found = true;
      return false;
    });
  }
  return {sessions.begin(), sessions.end()};
}

}  // namespace chordfs::tree
