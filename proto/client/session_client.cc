#include "proto/client/session_client.h"

#include <algorithm>
#include <exception>
#include <utility>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/wire/epochs.h"
#include "proto/wire/limits.h"
#include "proto/wire/steps.h"

namespace chordfs {

namespace {

/// While a transaction waits, arcs remember what they answered to all later ones of its session: at most so many.
constexpr std::uint64_t kLaterOnesMax = 500'000;

constexpr Duration kConfirmAgainAfter = 100ms, kResendRefusedAfter = 100ms;

/// This is enough for an election. With a deadline of its own, the call does not wait for the mount's timeout.
constexpr Duration kFindLeaderWithin = 3s;

/// A slow arc is waited for, so under overload its renewals would pile up.
constexpr std::size_t kRenewalsInFlightMax = 2;

/// The facts of a session change once for so many transactions.
constexpr std::uint64_t kSeqsAtOnce = 256;

}  // namespace

awaitable<Result<wire::QueryAnswer>> SessionClient::look(ArcNumber arc, wire::Query query) {
  const auto session = session_;
  Request request;
  auto& ask = *request.header.mutable_query();
  ask.set_arc(arc);
  // A query without a session recalls no delegation, so a mount names its expired one. That cannot hold a file open.
  ask.set_session(holder_ != nullptr && !query.get_inode().open() ? last_session_ : session);
  // A mount asks for outboxes and sums again and again, even when no program uses it. That must not keep its leases
  // alive. What a snapshot says needs no lease.
  const bool leases = !query.has_list_outbox() && (!query.has_get_sum() || query.get_sum().watch()) &&
                      !query.has_settle() && query.at() == 0;
  ask.set_leased(leases && lease_stamp(arc) != 0);
  *ask.mutable_query() = std::move(query);
  const auto asked = runtime_.now();
  CO_TRY(auto reply, verifies() ? co_await call_verified(arc, std::move(request))
                                : co_await router_.call_arc(arc, std::move(request)));
  auto& answer = *reply.header.mutable_query();
  if (leases) stamp(arc, session, asked, answer);
  co_return std::move(answer);
}

template <class Answer>
void SessionClient::stamp(ArcNumber arc, std::uint64_t session, Time asked, Answer& answer) {
  std::uint64_t stamp = 0;
  note_term(arc, answer.lease_term());
  if (const auto from = router_.leader_of(arc); leases_ && from && session == session_)
    stamp = leases_->answered(
        arc, *from, session,
        {answer.lease(), answer.lease_term(), answer.lease_number(), answer.lease_confirmed(), asked});
  answer.set_lease(stamp);
}

void SessionClient::note_term(ArcNumber arc, std::uint64_t term) {
  if (holder_ == nullptr || term == 0) return;
  auto& known = terms_.try_emplace(arc, term).first->second;
  // The jump is smaller by the terms that the survivor has missed.
  if (term < std::exchange(known, std::max(known, term)) + kTermsSkipped / 2) return;
  holder_->rolled_back({.arc = arc, .is_recovery = true});
}

/// Tells the node under which incarnation of this client's leases it is to lease its answer.
void SessionClient::name_lease(Request& request, const Endpoint& node) const {
  if (!leases_) return;
  const auto lease = leases_->incarnation(node);
  if (request.header.has_query()) request.header.mutable_query()->set_lease(lease);
  if (!request.header.has_transaction() || request.header.transaction().lease() == lease) return;
  request.header.mutable_transaction()->set_lease(lease);
  request.header.mutable_transaction()->set_lease_number(0);  // It counts the grants of another incarnation.
}

namespace {
/// Every version answers this query. It names the arc's last inode number, which is as good as never in use.
awaitable<std::optional<Endpoint>> find_leader(Router& router, ArcNumber arc) {
  Request request;
  request.header.mutable_query()->set_arc(arc);
  auto& get = *request.header.mutable_query()->mutable_query()->mutable_get_inode();
  get.set_ino(router.arcs().point(arc).top() | (~std::uint64_t{0} >> router.arcs().bits()));
  get.set_parent_only(true);
  const auto reply = co_await router.call_arc(arc, std::move(request), kFindLeaderWithin);
  co_return reply ? router.leader_of(arc) : std::nullopt;
}
}  // namespace

void SessionClient::lease(LeaseHolder& holder) {
  holder_ = &holder;
  leases_.emplace(runtime_, tasks_,
                  LeaseKeeper::Hooks{.call =
                                         [this](Endpoint node, Request request, Duration timeout) {
                                           request.header.mutable_renew_leases()->set_generation(generation_);
                                           return router_.call(std::move(node), std::move(request), timeout);
                                         },
                                     .is_open = [this](std::uint64_t ino) { return opens_.contains(ino); },
                                     .knows_others =
                                         [this](const Endpoint& node) {
                                           if (!tasks_.stopping()) tasks_.spawn("meet nodes", router_.meet_nodes(node));
                                         },
                                     .find_leader = [this](ArcNumber arc) { return find_leader(router_, arc); },
                                     .is_congested = [this] { return router_.health().is_congested(); },
                                     .holder = &holder});
}

Result<void> SessionClient::check_no_lapse() const {
  if (!client_.is_fenced_at_lapse() || last_session_ == 0 || (lapses_ == 0 && is_sure())) return {};
  return Error{Errc::unavailable, "this process was stopped or cut off, and may have lost its locks: try again"};
}

awaitable<Result<void>> SessionClient::finish_cancelled() {
  for (; !cancelled_.empty(); cancelled_.pop_front()) {
    if (client_.is_fenced_at_lapse()) CO_TRY_VOID(check_no_lapse());
    const auto arc = cancelled_.front().header.transaction().transaction().parts(0).arc();
    Attempts attempts;
    const auto reply = co_await router_.try_arc(arc, cancelled_.front(), kClientDeadline, runtime_.now(), &attempts);
    if (reply.code() == Errc::unavailable || reply.code() == Errc::cancelled) co_return reply.error();
  }
  co_return Result<void>();
}

awaitable<Result<wire::Answer>> SessionClient::operate(ArcNumber arc, wire::Operation operation) {
  if (!operation.has_open_session() && !operation.has_close_session()) CO_TRY_VOID(check_no_lapse());
  Request request;
  request.header.mutable_operation()->set_arc(arc);
  *request.header.mutable_operation()->mutable_operation() = std::move(operation);
  CO_TRY(auto reply, co_await router_.call_arc(arc, std::move(request)));
  co_return std::move(*reply.header.mutable_answer());
}

/// A sequence number in use; while it is, no arc may forget its answer.
struct SessionClient::Outstanding {
  Outstanding(SessionClient& c, std::uint64_t number) : client(c), seq(number) { client.outstanding_.insert(seq); }
  ~Outstanding() {
    client.outstanding_.erase(seq);
    if (!answered) client.given_up_.insert(seq);
  }
  void identify(wire::Identity& identity) const {
    const auto first = *client.outstanding_.begin();
    identity.set_seq(seq);
    identity.set_generation(client.generation_);
    identity.set_first_unacked(first);
    client.given_up_.erase(client.given_up_.begin(), client.given_up_.lower_bound(first));
    for (auto one : client.given_up_) identity.add_given_up(one);
  }
  SessionClient& client;
  std::uint64_t seq;
  bool answered = false;
};

std::uint64_t SessionClient::take_seq() {
  if (next_seq_ == unused_seq_) {
    unused_seq_ += kSeqsAtOnce;
    facts_changed();
  }
  return next_seq_++;
}

awaitable<Result<wire::Answer>> SessionClient::send(wire::Transaction transaction, Sending how) {
  if (transaction.parts().empty()) co_return Error{Errc::invalid, "internal error: a metadata change is empty"};
  const auto session = session_;
  if (verifies() && how.seq == 0) CO_TRY_VOID(co_await sync_replacements(transaction));
  auto place = co_await places_.acquire();
  if (session == 0 || session != session_) {
    outstanding_.erase(how.seq);
    co_return Error{Errc::session_closed, "this client has no session"};
  }
  if (verifies() && how.seq == 0 && how.check) CO_TRY_VOID(how.check());
  Outstanding number(*this, how.seq != 0 ? how.seq : take_seq());
  if (how.numbered) how.numbered(number.seq);
  auto arc = transaction.parts(0).arc();
  Request request;
  auto& ask = *request.header.mutable_transaction();
  ask.mutable_identity()->set_session(session);
  number.identify(*ask.mutable_identity());
  ask.set_opened(how.opened);
  if (leases_) {
    const auto [lease, granted] = leases_->granted(arc);
    ask.set_lease(lease);
    ask.set_lease_number(granted);
  }
  *ask.mutable_transaction() = std::move(transaction);
  // Retries name the same entries. These precede the transaction in the log, so if one is lost, it has not happened.
  if (verifies()) verifier_.prepare(arc, request.header);
  const bool may_be_late = router_.relaxed() && is_alone(ask.transaction());
  const auto asked = runtime_.now();
  const bool may_go_on = how.in_vain || client_.timeout() > 0s;
  auto again = may_go_on || verifies() || client_.is_transient() ? std::optional(request) : std::nullopt;
  Attempts own_attempts;
  auto* attempts = how.is_write_back ? nullptr : how.attempts != nullptr ? how.attempts : &own_attempts;
  const AtEnd note_cancellation([&] {
    if (std::uncaught_exceptions() == 0 || !client_.is_transient()) return;
    if (cancelled_.size() == kSessionCallsMax) cancelled_.pop_front();
    cancelled_.push_back(*std::move(again));
  });
  if (attempts != nullptr && client_.is_fenced_at_lapse())
    attempts->before_each = [this, then = std::move(attempts->before_each)](wire::Transaction& next) -> Result<void> {
      TRY_VOID(check_no_lapse());
      return then ? then(next) : Result<void>();
    };
  auto reply = co_await router_.try_arc(arc, std::move(request), kClientDeadline, asked, attempts);
  // Each attempt has the same number, so it happens at most once.
  while (again) {
    if (reply) {
      if (take_verified(arc, reply->header, &again->header.transaction().transaction())) break;
      REACHED("transaction meets a rollback");
      if (how.check) CO_TRY_VOID(how.check());
      verifier_.prepare(arc, again->header);
    } else {
      // The next attempt would get this answer, at which the caller opens a new session.
      if (may_go_on && session_ != session && reply.code() == Errc::unavailable)
        reply = Error{Errc::session_closed, "the session has expired"};
      if (!may_go_on || reply.code() == Errc::cancelled || reply.code() == Errc::session_closed || session_ != session)
        break;
      if (!how.in_vain) {
        if (reply.code() != Errc::unavailable || next_seq_ - number.seq >= kLaterOnesMax) break;
        const auto now = runtime_.now();
        if (now >= co_await router_.give_up_at(arc, asked)) break;
      }
      if (attempts != nullptr && !attempts->prepare(again->header)) break;
      REACHED("transaction is sent again");
      if (how.in_vain) how.in_vain();
      place = {};  // Others may have to do with arcs that answer.
      if (reply.code() != Errc::unavailable) co_await runtime_.sleep(kResendRefusedAfter);
      place = co_await places_.acquire();
    }
    const auto since = how.in_vain ? runtime_.now() : asked;
    reply = co_await router_.try_arc(arc, *again, kClientDeadline, since, attempts);
  }
  // The caller must not hear of a failure while the transaction can still be logged.
  if (!reply && reply.code() != Errc::cancelled && attempts != nullptr && runtime_.now() < attempts->live_until)
    co_await runtime_.sleep(attempts->live_until - runtime_.now());
  if (may_be_late && !(reply && reply->header.has_verified())) unsynced_[arc] = ++changes_;
  number.answered = reply.has_value();
  if (!reply) {
    if (reply.code() == Errc::session_closed && session_ == session) session_ = 0;
    co_return reply.error();
  }
  auto& answer = *reply->header.mutable_answer();
  client_.note_level(arc, answer.level());
  auto code = static_cast<Errc>(answer.error());
  if (code == Errc::session_closed && session_ == session) session_ = 0;
  if (code != Errc::ok && code != Errc::stale) co_return Error{code, answer.context()};
  stamp(arc, session, asked, answer);
  co_return std::move(answer);
}

awaitable<Result<void>> SessionClient::open_session(std::string name) {
  if (session_ != 0) co_return Result<void>();
  wire::Operation operation;
  // The arc that has a mount's earlier session ends that one soon, instead of keeping it for its return.
  const auto home = client_.is_transient() ? client_.random_arc() : client_.arcs().arc_of(Id::hash(name));
  operation.mutable_open_session()->set_name(std::move(name));
  operation.mutable_open_session()->set_transient(client_.is_transient());
  const auto asked = runtime_.now();
  // If a retry opens a second session, nobody renews the first, and it expires.
  auto opened = co_await operate(home, operation);
  if (opened.code() == Errc::unavailable && !client_.is_transient())
    opened = co_await operate(client_.random_arc(), std::move(operation));
  CO_TRY(const auto answer, std::move(opened));
  if (answer.error() != 0) co_return Error{static_cast<Errc>(answer.error()), answer.context()};
  if (last_session_ != 0) ++lapses_;
  session_ = last_session_ = answer.session();
  renewed_ = asked;
  facts_changed();
  const bool is_due = runtime_.now() >= asked + kSessionRenewEvery;
  if (!std::exchange(renewing_, true))
    tasks_.spawn("renew the session", renew(is_due ? 1ms : runtime_.jitter(kSessionRenewEvery, 0.1)));
  co_return Result<void>();
}

void SessionClient::facts_changed() {
  if (keep_facts_ && last_session_ != 0)
    keep_facts_({router_.ring(), router_.arcs().bits(), router_.relaxed(), router_.peers(), last_session_, unused_seq_,
                 verifier_.last_writes()});
}

void SessionClient::resume(const SessionFacts& facts, std::uint64_t generation) {
  session_ = last_session_ = facts.session;
  next_seq_ = unused_seq_ = facts.unused_seq;
  generation_ = generation;
  verifier_.inherit(facts.unstable);
  // The facts say neither when the session was renewed last, nor which arcs it has changed.
  renewed_ = runtime_.now() - kSessionSureFor;
  for (ArcNumber arc = 0; router_.relaxed() && arc < router_.arcs().count(); ++arc) unsynced_[arc] = ++changes_;
  renewing_ = true;
  tasks_.spawn("renew the session", renew(1ms));
}

void SessionClient::cancel() {
  tasks_.stop();
  if (draining_) draining_->stop();
}

awaitable<void> SessionClient::join() {
  co_await tasks_.join();
  if (draining_) co_await draining_->join();
}

awaitable<void> SessionClient::close_session() {
  auto session = std::exchange(session_, 0);
  // Also if the session has expired: renewals call the LeaseHolder, which may be destroyed next.
  if (draining_) {
    draining_->stop();
    co_await draining_->join();
  }
  if (leases_) co_await leases_->end();
  if (session == 0) co_return;
  wire::Operation operation;
  operation.mutable_close_session()->set_session(session);
  std::ignore = co_await operate(client_.arc_of_ino(session), std::move(operation));  // Otherwise it expires by itself.
}

awaitable<void> SessionClient::renew(Duration first_after) {
  for (auto pause = first_after;; pause = runtime_.jitter(kSessionRenewEvery, 0.1)) {
    co_await runtime_.sleep(pause);
    for (const auto arc : verifier_.unstable_arcs()) tasks_.spawn("verify writes", verify_arc(arc));
    if (session_ == 0) continue;
    if (const auto known = router_.leader_of(client_.arc_of_ino(session_)); known && !router_.health().is_congested())
      tasks_.spawn("meet nodes", router_.meet_nodes(*known));
    std::map<ArcNumber, std::vector<std::uint64_t>> by_arc;
    by_arc[client_.arc_of_ino(session_)];
    for (const auto& [ino, count] : opens_) by_arc[client_.arc_of_ino(ino)].push_back(ino);
    for (auto& [arc, inos] : by_arc) {
      if (asserting_.count(arc) >= kRenewalsInFlightMax && router_.health().is_overloaded()) continue;
      const bool has_locks =
          holder_ != nullptr && std::ranges::any_of(inos, std::bind_front(&LeaseHolder::has_locks, holder_));
      tasks_.spawn("assert opens", assert_opens(arc, std::move(inos), has_locks));
    }
  }
}

awaitable<Result<void>> SessionClient::confirm_session() {
  return confirm(client_.arc_of_ino(session_), renewed_, false);
}

awaitable<Result<void>> SessionClient::confirm_locks(ArcNumber arc) {
  return confirm(arc, locks_renewed_.try_emplace(arc, Time::min()).first->second, true);
}

awaitable<Result<void>> SessionClient::confirm(ArcNumber arc, const Time& renewed, bool has_locks) {
  const auto session = session_;
  const auto since = runtime_.now();
  for (bool may_ask = true;;) {
    if (session_ == 0 || session_ != session) co_return Error{Errc::session_closed, "the session has expired"};
    if (runtime_.now() < renewed + kSessionSureFor) co_return Result<void>();
    if (!may_ask)
      co_return Error{Errc::unavailable, "no node can confirm that the mount's session and locks are valid"};
    const auto before = renewed, again_at = runtime_.now() + kConfirmAgainAfter;
    co_await assert_opens(arc, {}, has_locks);
    if (renewed == before && session_ == session)
      co_await runtime_.sleep(std::max<Duration>(again_at - runtime_.now(), {}));
    // A busy node may answer so late that its answer proves nothing any more. It lives, so it is asked again.
    may_ask = renewed != before;
    if (!may_ask && !is_shut_out_) {
      const auto now = runtime_.now();
      may_ask = now < co_await router_.give_up_at(arc, since);
    }
  }
}

awaitable<void> SessionClient::assert_opens(ArcNumber arc, std::vector<std::uint64_t> inos, bool has_locks) {
  const auto asked = runtime_.now();
  const AtEnd ended([this, entry = asserting_.insert(arc)] { asserting_.erase(entry); });
  Request request;
  auto& opens = *request.header.mutable_assert_opens();
  opens.set_arc(arc);
  auto session = session_;
  opens.set_session(session);
  opens.set_has_locks(has_locks);
  opens.set_transient(client_.is_transient());
  opens.mutable_inos()->Add(inos.begin(), inos.end());
  if (work_ && arc == client_.arc_of_ino(session)) {
    *opens.mutable_work() = work_();
    router_.health().add_faults(*opens.mutable_work()->mutable_link_faults());
  }
  if (low_water_mark_ && arc == client_.arc_of_ino(session)) opens.set_low_water_mark(low_water_mark_());
  if (arc == client_.arc_of_ino(session)) {
    std::set<ArcNumber> open_arcs;
    for (const auto& [ino, count] : opens_) open_arcs.insert(client_.arc_of_ino(ino));
    opens.mutable_open_arcs()->Add(open_arcs.begin(), open_arcs.end());
    opens.set_drained(drained_);
  }
  auto reply = co_await router_.call_arc(arc, std::move(request), kSessionRenewEvery);
  if (reply && session_ == session && arc == client_.arc_of_ino(session)) {
    if (!is_sure()) ++lapses_;
    renewed_ = std::max(renewed_, asked);
  }
  if (reply && session_ == session && has_locks) {
    for (const auto& revoked : reply->header.query().revocations()) holder_->locks_revoked(revoked);
    auto& renewed = locks_renewed_.try_emplace(arc, asked).first->second;
    renewed = std::max(renewed, asked);
  }
  if (reply.code() == Errc::session_closed && session_ == session) session_ = 0;
  if (reply && reply->header.has_orphans() && orphan_watch_) orphan_watch_(reply->header.orphans());
  if (const auto number = reply && session_ == session ? reply->header.drain() : 0;
      number != 0 && number != drained_ && !tasks_.stopping() && (!draining_ || draining_->size() == 0))
    draining_.emplace(runtime_).spawn("drain for a demotion", drain(number));
  if (reply) is_shut_out_ = false;
  if (reply.code() == Errc::not_permitted && !std::exchange(is_shut_out_, true) && shut_out_) shut_out_(reply.error());
}

/// After a failure, the reply to the next renewal asks again.
awaitable<void> SessionClient::drain(std::uint64_t number) {
  if (holder_ != nullptr && !co_await holder_->drain()) co_return;
  drained_ = number;
  if (session_ != 0) tasks_.spawn("assert opens", assert_opens(client_.arc_of_ino(session_), {}, false));
}

void SessionClient::opened(std::uint64_t ino) {
  ++opens_[ino];
}

void SessionClient::released(std::uint64_t ino) {
  auto open = opens_.find(ino);
  if (open != opens_.end() && --open->second == 0) opens_.erase(open);
}

// ---- Relaxed durability ----

bool SessionClient::verifies() const {
  return router_.relaxed() && holder_ != nullptr;
}

bool SessionClient::take_verified(ArcNumber arc, const wire::Reply& reply, const wire::Transaction* sent) {
  if (!reply.has_verified()) return true;
  // The entries of a transaction over several arcs are synced before it is answered.
  const bool is_late = sent != nullptr && is_alone(*sent) && reply.has_answer() && reply.answer().error() == 0;
  const auto outcome = verifier_.take(arc, reply.verified(), is_late ? &sent->parts(0) : nullptr);
  if (outcome.rollback) holder_->rolled_back(*outcome.rollback);
  if (outcome.writes_changed) facts_changed();
  return !reply.verified().refused();
}

awaitable<Result<Reply>> SessionClient::call_verified(ArcNumber arc, Request request, Duration deadline) {
  for (;;) {
    if (verifies()) verifier_.prepare(arc, request.header);
    CO_TRY(auto reply, co_await router_.call_arc(arc, request, deadline));
    if (request.header.has_sync_arc() && !reply.header.has_verified()) verifier_.forget(arc);
    if (take_verified(arc, reply.header)) co_return reply;
  }
}

awaitable<void> SessionClient::verify_arc(ArcNumber arc) {
  Request request;
  request.header.mutable_sync_arc()->set_arc(arc);
  request.header.mutable_sync_arc()->set_verify_only(true);
  std::ignore = co_await call_verified(arc, std::move(request), kSessionRenewEvery);  // The next renewal asks again.
}

awaitable<Result<void>> SessionClient::sync_replacements(const wire::Transaction& transaction) {
  for (const auto& part : transaction.parts())
    for (const auto& step : part.steps()) {
      const auto arc = client_.arc_of_ino(step.insert().ino());
      if (step.insert().expected() != 0 && arc != transaction.parts(0).arc() && verifier_.has_writes(arc))
        CO_TRY_VOID(co_await sync_arc(arc));
    }
  co_return Result<void>();
}

awaitable<Result<void>> SessionClient::sync_arc(ArcNumber arc) {
  const auto change = unsynced_.contains(arc) ? unsynced_[arc] : 0;
  Request request;
  request.header.mutable_sync_arc()->set_arc(arc);
  CO_TRY_VOID(co_await call_verified(arc, std::move(request)));
  // The arc stays in the list until a sync has succeeded, so that another sync() that begins meanwhile waits for it,
  // too. If the arc has been changed again since, it stays.
  if (auto found = unsynced_.find(arc); found != unsynced_.end() && found->second == change) unsynced_.erase(found);
  co_return Result<void>();
}

awaitable<Result<void>> SessionClient::sync(std::optional<ArcNumber> also) {
  if (!router_.relaxed()) co_return Result<void>();
  auto arcs = unsynced_;
  if (also) arcs.try_emplace(*also, 0);
  for (const auto arc : verifier_.unstable_arcs())
    if (verifier_.has_writes(arc)) arcs.try_emplace(arc, 0);
  for (const auto& [number, change] : arcs) CO_TRY_VOID(co_await sync_arc(number));
  co_return Result<void>();
}

}  // namespace chordfs
