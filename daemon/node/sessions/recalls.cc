// This part of Leases asks sessions for their delegations and dirty data, and decides how long to wait for them.
#include <algorithm>

#include "daemon/node/sessions/leases.h"
#include "proto/base/reached.h"

namespace chordfs {

namespace {
constexpr Duration kLettingGoPause = 50ms;
/// A request that waited for a recall and has not asked again for so long has given up.
constexpr Duration kWaiterGone = 1s;
/// A session that was silent so long ago gets its grace again: it may only have been idle.
constexpr Duration kSilenceCountsFor = 2 * kSessionTtl;
}  // namespace

Recalled Leases::recall(Session session, Recall what, std::uint64_t epoch, RecallDeadline deadline) {
  const auto now = runtime_.now();
  const auto [entry, is_new] = waits_.try_emplace({session, what.subject(), what.kind, epoch});
  auto& wait = entry->second;
  if (is_new || now > wait.polled + kWaiterGone) wait = {.after = recalls_, .sent = now, .progressed = now};
  wait.polled = now;
  const bool is_stalled = now >= wait.progressed + deadline.stall;

  auto outcome = Recalled::pending;
  if (wait.is_returned) {
    outcome = Recalled::returned;
  } else if (!deliver(session, what, wait)) {
    // It is not silent if this node keeps its renewals waiting.
    const bool is_held_up =
        what.flushes() && !is_stalled && now < sessions_.of(session).held_up + kLeaseHold + kWriterGrace;
    if (is_silent(session, what, deadline.silence) && !is_held_up) outcome = Recalled::silent;
  } else if (is_stalled && now >= wait.sent + deadline.stall) {
    if (what.is_of_delegation()) revoke(session, what.ino);
    outcome = Recalled::overdue;
  }

  if (what.kind != RecallKind::locks) {
    if (outcome != Recalled::pending) waits_.erase(entry);
    return outcome;
  }
  // The caller asks again for as long as the arc lacks the locks, and the deadline runs on meanwhile.
  if (outcome != Recalled::pending)
    wait = {.after = recalls_, .sent = now, .progressed = wait.progressed, .polled = now};
  return is_stalled ? Recalled::overdue : outcome;
}

awaitable<Recalled> Leases::recall_from_all(std::set<Session> sessions, RecallKind kind, RecallDeadline deadline,
                                            Time until) {
  auto worst = Recalled::returned;
  for (const auto epoch = ++epochs_;; co_await wait_for_letting_go()) {
    std::erase_if(sessions, [&](Session session) {
      const auto outcome = recall(session, {kind}, epoch, deadline);
      if (outcome != Recalled::pending) worst = std::max(worst, outcome);
      return outcome != Recalled::pending;
    });
    if (sessions.empty()) co_return worst;
    if (runtime_.now() >= until) co_return Recalled::pending;
  }
}

awaitable<void> Leases::wait_for_letting_go() {
  co_await let_go_.wait_for(runtime_, kLettingGoPause);
}

std::set<Session> Leases::holders(Duration silence) const {
  std::set<Session> sessions;
  for (const auto& [incarnation, holder] : holders_)
    if (runtime_.now() < holder->renewed + kLeaseHold + silence || is_flushing(holder->session))
      sessions.insert(holder->session);
  return sessions;
}

void Leases::ask_back(Holder& holder, Recall recall) {
  holder.recalled[recall.subject()] = {++recalls_, recall};
  holder.news.notify_all();
}

bool Leases::deliver(Session session, Recall recall, const Wait& wait) {
  bool is_heard = false;
  for (const auto incarnation : incarnations_of(session)) {
    auto& holder = *holders_.at(incarnation);
    if (!runs(holder) || (recall.kind == RecallKind::releases && !holder.knows_releases)) continue;
    is_heard = true;
    if (const auto earlier = holder.recalled.find(recall.subject()); earlier != holder.recalled.end()) {
      // A recall of the whole mount is left to finish, or frequent callers would never see an answer.
      if (!recall.is_of_delegation()) continue;
      if (earlier->second.number > wait.after && earlier->second.recall.flushes()) continue;
    }
    ask_back(holder, recall);
    if (!recall.is_of_delegation()) continue;
    // The mount's kernel has cached what was written. So the mount counts as a holder, and the next change of the file
    // waits until it has dropped that.
    holder.inos.try_emplace(recall.ino, 0);
    held_[recall.ino].insert(incarnation);
  }
  return is_heard;
}

std::vector<Leases::Incarnation> Leases::incarnations_of(Session session) const {
  std::vector<Incarnation> incarnations;
  for (auto one = by_session_.lower_bound({session, 0}); one != by_session_.end() && one->first == session; ++one)
    incarnations.push_back(one->second);
  return incarnations;
}

bool Leases::is_flushing(Session session) const {
  return runtime_.now() < sessions_.of(session).flushing + kLeaseHold + kWriterGrace;
}

bool Leases::is_silent(Session session, Recall recall, Duration grace) {
  // A flush that fills the link delays the renewals.
  const bool is_delayed = recall.flushes() && is_flushing(session);
  if (grace == 0s) return !is_delayed;
  // Silence is noted for the session and not for each file: otherwise a dead mount would hold up requests once for
  // every file that it wrote.
  const auto now = runtime_.now();
  auto& missed = sessions_.update(session).lease_missed;
  if (now > missed + kSilenceCountsFor) missed = now;
  // The holder may have been talking to the arc's previous leader.
  if (recall.is_of_delegation() && now < mounts_known_from(client_.arc_of_ino(recall.ino))) return false;
  return now >= missed + grace && !is_delayed;
}

void Leases::revoke(Session session, std::uint64_t ino) {
  for (const auto incarnation : incarnations_of(session))
    if (auto& holder = *holders_.at(incarnation); holder.recalled.contains(ino)) let_go(incarnation, holder, ino);
}

std::ranges::subrange<Leases::Waits::iterator> Leases::waits_for(Session session, std::uint64_t subject) {
  const auto first = waits_.lower_bound({session, subject});
  const auto is_other = [&](const auto& one) { return one.first.session != session || one.first.subject != subject; };
  return {first, std::find_if(first, waits_.end(), is_other)};
}

void Leases::note_returned(Session session, const Sent& sent) {
  if (sent.recall.kind == RecallKind::lease) return;
  for (auto& [key, wait] : waits_for(session, sent.recall.subject())) wait.is_returned |= sent.number > wait.after;
}

void Leases::note_progress(const wire::RenewLeases& renewal, Time came) {
  auto& session = sessions_.update(renewal.session());
  session.lease_missed = SessionEntry::kNever;
  if (!renewal.flushing().empty()) session.flushing = came;
  for (const auto subject : renewal.flushing())
    for (auto& [key, wait] : waits_for(renewal.session(), subject)) {
      REACHED("recall waits for a flush that makes progress");
      wait.progressed = came;
    }
}

void Leases::note_locks_changed(Session session, std::uint64_t ino) {
  waits_.erase({session, ino, RecallKind::locks});
}

void Leases::expire_waits() {
  std::erase_if(waits_, [now = runtime_.now()](const auto& one) { return now > one.second.polled + kWaiterGone; });
}

}  // namespace chordfs
