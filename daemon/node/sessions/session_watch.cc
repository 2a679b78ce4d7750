#include "daemon/node/sessions/session_watch.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/base/tunable.h"
#include "proto/wire/features.h"
#include "proto/wire/settings.h"

namespace chordfs {

namespace {
constexpr Duration kWatchEvery = 500ms;
/// How often all sessions of one arc are looked at.
constexpr Duration kSessionsEvery = 5s;
/// An arc or a session counts as at work for so long after a change.
constexpr Duration kAtWorkFor = 15s;
/// In case that news was lost, idle ones are looked at so often.
TUNABLE(int, kIdleSessionSeconds, 600, 5);
/// How often a session's home is asked about it while others wait for what the session holds.
constexpr Duration kDoubtEvery = 1s;
/// Unless a file is an orphan, only memory depends on whether it is still open. So its session's home is asked late.
constexpr Duration kOpenDoubtedAfter = 3 * kSessionTtl;
/// A session that has outlived a later one's opening by so long belongs to a second mount of the same name.
constexpr Duration kSupersededFor = 3 * kSessionTtl;
}  // namespace

SessionWatch::SessionWatch(Runtime& runtime, Arcs& arcs, RingClient& client, const Chores& chores, SessionTable& table,
                           OpenFiles& open_files, LockService& locks, const SettingsWatch& settings, LeaderNews& news,
                           Propose propose)
    : runtime_(runtime),
      arcs_(arcs),
      client_(client),
      chores_(chores),
      table_(table),
      open_files_(open_files),
      locks_(locks),
      settings_(settings),
      news_(news),
      propose_(std::move(propose)),
      tasks_(runtime) {}

void SessionWatch::start() {
  tasks_.spawn("look at sessions", rounds());
}

awaitable<void> SessionWatch::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> SessionWatch::look_for_sessions(ArcNumber arc) {
  wire::Query query;
  query.mutable_list_sessions();
  auto listed = co_await ask(arcs_, arc, std::move(query));
  if (!listed || listed->sessions_size() > 0) expect(arc);
}

awaitable<void> SessionWatch::look_for_superseded(ArcNumber arc, std::int64_t now) {
  if (!watched_.contains(arc)) co_return;
  wire::Query query;
  query.mutable_list_sessions()->set_superseded_since(std::max<std::int64_t>(now - kSupersededFor.count(), 1));
  const auto listed = co_await ask(arcs_, arc, std::move(query));
  if (!listed) co_return;
  for (const auto session : listed->sessions())
    if (table_.of(session).renewals.last < listening_since(arc)) supersede(session);
}

void SessionWatch::supersede(Session session) {
  heard(session, std::min(listening_since(client_.arc_of_ino(session)), runtime_.now()), true);
}

void SessionWatch::expect(ArcNumber arc, Session session) {
  const auto now = runtime_.now();
  const auto [watched, is_new] = watched_.try_emplace(arc);
  if (is_new) watched->second.looked = now;
  watched->second.changes_until = now + kAtWorkFor;
  if (session != 0) table_.update(session).works_until = now + kAtWorkFor;
}

Time SessionWatch::listening_since(ArcNumber number) const {
  auto arc = arcs_.find(number);
  if (!arc || !arc->serves()) return Time::max() - kSessionTtl;
  return std::max(arc->led_since, chores_.in_time_since());
}

void SessionWatch::tick() {
  const auto now = runtime_.now();
  table_.expire(now, {.renewed = session_timeout(settings_.known()) + kSessionTtl,
                      .other = 1s * kIdleSessionSeconds + kAtWorkFor});
  table_.for_each([this](Session session, SessionEntry& entry) {
    entry.report.has_news = entry.report.has_news || news_.concerns(session, entry.report.asked);
  });
  forget_closed_files();
}

void SessionWatch::heard(Session session, Time at, bool is_transient, std::span<const ArcNumber> open_arcs) {
  auto& renewals = table_.update(session).renewals;
  renewals.note(at, open_arcs);
  renewals.is_transient = is_transient;
}

void SessionWatch::note_low_water_mark(Session session, std::uint64_t number) {
  if (number == 0) return;
  auto& entry = table_.update(session);
  entry.low_water_mark = std::max(low_water_mark(session), number);
  entry.mark_heard = runtime_.now();
}

std::uint64_t SessionWatch::low_water_mark(Session session) const {
  const auto& entry = table_.of(session);
  return runtime_.now() <= entry.mark_heard + kSessionTtl ? entry.low_water_mark : 0;
}

// ---- For requests ----

bool SessionWatch::is_verified(ArcNumber arc, Session session) const {
  return client_.arc_of_ino(session) == arc || table_.of(session).in(arc).is_verified;
}

awaitable<Result<void>> SessionWatch::verify(ArcNumber arc, Session session) {
  const auto home = client_.arc_of_ino(session);
  if (home >= client_.arcs().count()) co_return Error{Errc::bad_message, "no such session"};
  expect(arc, session);
  if (is_verified(arc, session)) co_return Result<void>();
  CO_TRY(const auto state, co_await state_of(session));
  if (!state.session_open()) co_return Error{Errc::session_closed, "the session has expired"};
  table_.update(session).arcs[arc].is_verified = true;
  co_return Result<void>();
}

void SessionWatch::doubt(ArcNumber arc, Session session) {
  const auto home = client_.arc_of_ino(session);
  if (home >= client_.arcs().count()) return;
  const auto now = runtime_.now();
  if (home == arc) {
    if (silence(session) >= kSessionTtl) tasks_.spawn("close a silent session", close_if_expired(arc, session));
    return;
  }
  auto& doubted = table_.update(session).arcs[arc].doubted;
  if (now < doubted + kDoubtEvery) return;
  doubted = now;
  tasks_.spawn("fence a session in doubt", fence_in_doubt(arc, session));
}

awaitable<void> SessionWatch::fence_in_doubt(ArcNumber arc, Session session) {
  co_await fence_if_closed(arc, session);
}

bool SessionWatch::is_closed(Session session) {
  const auto& report = table_.of(session).report;
  const bool has_ended = !report.is_open && runtime_.now() < report.asked + kSessionTtl;
  REACHED_IF(has_ended, "writer of a file has closed its session");
  if (!has_ended) probe_later(session, kDoubtEvery);
  return has_ended;
}

void SessionWatch::probe_later(Session session, Duration pause) {
  auto& probed = table_.update(session).probed;
  if (probed > runtime_.now() - pause) return;
  probed = Time::max();
  tasks_.spawn("ask about a session", probe(session));
}

awaitable<void> SessionWatch::probe(Session session) {
  const auto asked = runtime_.now();
  std::ignore = co_await state_of(session);
  table_.update(session).probed = asked;
}

// ---- Silent sessions ----

Duration SessionWatch::silence(Session session) const {
  return table_.of(session).renewals.silence(listening_since(client_.arc_of_ino(session)), runtime_.now());
}

bool SessionWatch::is_expired(Session session, std::uint32_t level) const {
  if (!supports(level, feature::kCourtesy) || table_.of(session).renewals.is_transient)
    return silence(session) >= kSessionTtl;
  return settings_.is_sure() && silence(session) >= session_timeout(settings_.known());
}

void SessionWatch::describe(Session session, wire::QueryAnswer& state) const {
  state.set_low_water_mark(low_water_mark(session));
  const auto& renewals = table_.of(session).renewals;
  for (const auto& [arc, named] : renewals.open_arcs) state.add_open_arcs(arc);
  if (!state.session_open() || !supports(state.level(), feature::kCourtesy) || renewals.is_transient) return;
  state.set_session_silent(silence(session) >= kSessionTtl);
  state.set_session_absent(renewals.was_absent(runtime_.now()));
}

bool SessionWatch::may_be_open(ArcNumber arc, std::uint64_t ino) {
  return open_files_.is_open(arc, ino, [this, arc, now = runtime_.now()](ArcNumber, Session session, Time named) {
    if (now < named + kSessionTtl) return false;
    if (table_.of(session).has_closed(arc, named, now)) return true;
    const bool was_asked = table_.of(session).report.asked >= named + kSessionTtl;
    REACHED_IF(was_asked, "orphan of an absent mount is kept");
    probe_later(session, was_asked ? kSessionsEvery : kWatchEvery);
    return false;
  });
}

void SessionWatch::forget_closed_files() {
  std::set<Session> doubtful;
  open_files_.forget_closed([&, now = runtime_.now()](ArcNumber arc, Session session, Time named) {
    if (now < named + kSessionTtl) return false;
    if (table_.of(session).has_closed(arc, named, now)) return true;
    if (now < named + kOpenDoubtedAfter) return false;
    if (!arcs_.leads(arc)) return true;
    doubtful.insert(session);
    return false;
  });
  for (const auto session : doubtful)
    probe_later(session, table_.of(session).report.is_silent ? 1s * kIdleSessionSeconds : kSessionTtl);
}

awaitable<bool> SessionWatch::knows_opens(ArcNumber arc, Session session) {
  if (table_.of(session).in(arc).opens_listed_before >= listening_since(arc)) co_return true;
  const auto state = co_await state_of(session);
  co_return state.has_value() && table_.of(session).report.denies_opens(arc);
}

awaitable<bool> SessionWatch::may_lack_opens(ArcNumber arc) {
  const auto checked = absences_checked_.try_emplace(arc, Time::min()).first->second;
  if (checked == Time::max()) co_return false;
  if (runtime_.now() < checked + kSessionsEvery) co_return true;
  const auto since = listening_since(arc);
  wire::Query query;
  query.mutable_list_sessions();
  const auto listed = co_await ask(arcs_, arc, std::move(query));
  bool lacks = !listed;
  for (int i = 0; !lacks && i < listed->sessions_size(); ++i) lacks = !co_await knows_opens(arc, listed->sessions(i));
  lacks = lacks || since != listening_since(arc);
  absences_checked_[arc] = lacks ? runtime_.now() : Time::max();
  co_return lacks;
}

void SessionWatch::end_silent_grants(Session session, wire::Part& part) {
  for (auto& step : *part.mutable_steps()) {
    if (!step.has_set_ceiling()) continue;
    table_.update(session).arcs[part.arc()].granted = runtime_.now();
    step.mutable_set_ceiling()->clear_silent();
    // A mount that has just returned may have its new grant before the home's answer about its silence arrives.
    table_.for_each([&](Session other, const SessionEntry& entry) {
      if (const auto here = entry.in(part.arc()); here.found_silent > here.granted + kSessionsEvery)
        step.mutable_set_ceiling()->add_silent(other);
    });
  }
}

// ---- Round by round ----

awaitable<void> SessionWatch::rounds() {
  for (;;) {
    co_await runtime_.sleep(runtime_.jitter(kWatchEvery));
    std::erase_if(watched_, [this](const auto& one) { return !arcs_.leads(one.first); });
    std::vector<ArcNumber> due;
    for (auto& [arc, watched] : watched_) {
      if (runtime_.now() < watched.looked + kSessionsEvery) continue;
      watched.looked = runtime_.now();
      due.push_back(arc);
    }
    for (const auto arc : due) co_await look_at_all(arc);
  }
}

bool SessionWatch::is_known(ArcNumber arc, Session session) {
  const auto& entry = table_.of(session);
  const auto& heard = entry.report;
  if (!heard.is_open || heard.has_news) return false;
  // A silent mount may have returned, and got a quota grant from the arc's former leader.
  if (heard.is_silent && heard.asked < listening_since(arc)) return false;
  const bool is_idle = news_.is_on() && entry.works_until < heard.asked;
  return heard.asked > runtime_.now() - (is_idle ? 1s * kIdleSessionSeconds : kSessionsEvery - 2 * kWatchEvery);
}

awaitable<void> SessionWatch::look_at_all(ArcNumber arc) {
  auto watched = watched_.find(arc);
  if (watched == watched_.end()) co_return;
  if (const auto now = runtime_.now();
      watched->second.listed < std::max(watched->second.changes_until, now - 1s * kIdleSessionSeconds)) {
    wire::Query query;
    query.mutable_list_sessions();
    const auto listed = co_await ask(arcs_, arc, std::move(query));
    watched = watched_.find(arc);
    if (!listed || watched == watched_.end()) co_return;
    watched->second.listed = now;
    watched->second.sessions.assign(listed->sessions().begin(), listed->sessions().end());
    if (listed->sessions().empty() && watched->second.changes_until < now) {
      watched_.erase(watched);
      co_return;
    }
  }
  // A home that does not answer would hold up the round once for each of its sessions.
  std::set<ArcNumber> unavailable;
  for (const auto session : std::vector(watched->second.sessions)) {
    const auto home = client_.arc_of_ino(session);
    if (home == arc && silence(session) < kSessionTtl) {
      table_.update(session).arcs[arc].found_silent = SessionEntry::kNever;
    } else if (home != arc && is_known(arc, session)) {
      note_silence(arc, session);
    } else if (!unavailable.contains(home)) {
      if (home == arc && silence(session) < kSessionTtl + 2 * kSessionsEvery) news_.announce_session(session);
      const auto asked = runtime_.now();
      const bool is_fenced = co_await fence_if_closed(arc, session);
      if (!is_fenced && table_.of(session).report.asked < asked) unavailable.insert(home);
    }
  }
}

void SessionWatch::note_silence(ArcNumber arc, Session session) {
  auto& entry = table_.update(session);
  entry.arcs[arc].found_silent = entry.report.is_silent ? entry.report.asked : SessionEntry::kNever;
}

awaitable<void> SessionWatch::close_if_expired(ArcNumber arc, Session session) {
  if (!closing_.insert(session).second) co_return;
  const AtEnd closed([&] { closing_.erase(session); });
  wire::Query query;
  query.mutable_session_state()->set_session(session);
  const auto state = co_await ask(arcs_, arc, std::move(query));
  if (!state || !state->session_open() || !is_expired(session, state->level())) co_return;
  const auto silent_for = silence(session);
  wire::Operation close;
  close.mutable_close_session()->set_session(session);
  if (!co_await propose_(arc, std::move(close))) co_return;
  table_.update(session).renewals = {};
  co_await fence(arc, session);
  spdlog::info("closed session {:x}: its client has been silent for {} s", session, silent_for / 1s);
}

awaitable<Result<wire::QueryAnswer>> SessionWatch::state_of(Session session) {
  wire::Query query;
  query.mutable_session_state()->set_session(session);
  const auto asked = runtime_.now();
  CO_TRY(auto state, co_await client_.query(client_.arc_of_ino(session), std::move(query)));
  if (auto& report = table_.update(session).report; report.asked <= asked)
    report = {.asked = asked,
              .is_open = state.session_open(),
              .is_silent = state.session_silent(),
              .is_absent = state.session_absent(),
              .open_arcs = {state.open_arcs().begin(), state.open_arcs().end()},
              .has_news = news_.concerns(session, asked)};
  note_low_water_mark(session, state.low_water_mark());
  co_return state;
}

awaitable<bool> SessionWatch::fence_if_closed(ArcNumber arc, Session session) {
  const auto state = co_await state_of(session);
  if (!state) co_return false;
  REACHED_IF(state->session_silent(), "silent session stays open");
  note_silence(arc, session);
  if (!state->session_open()) co_await fence(arc, session, state->closed_sessions());
  co_return !state->session_open();
}

awaitable<void> SessionWatch::fence(ArcNumber arc, Session session, wire::ClosedSessions closed) {
  wire::Operation fence;
  if (closed.below() != 0) *fence.mutable_fence_session()->mutable_closed() = std::move(closed);
  fence.mutable_fence_session()->set_session(session);
  table_.update(session).arcs.erase(arc);
  open_files_.drop(arc, session);
  std::ignore = co_await propose_(arc, std::move(fence));  // If that fails, the next round does it.
  locks_.ended(arc, session);
  expect(arc);
}

}  // namespace chordfs
