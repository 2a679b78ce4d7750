#include "proto/client/ring_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <chrono>

#include "proto/client/introductions.h"
#include "proto/client/under_way.h"
#include "proto/rpc/endpoint.h"
#include "proto/wire/limits.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr std::size_t kViaMax = 32;
/// How much longer a node may take for each megabyte of a request, which several nodes write to their disks. It is so
/// short that, if the node is frozen, enough of the call's time is left for the leader that follows it.
constexpr Duration kPerMegabyte = 125ms;
/// A node that did not answer is asked last for so long, or until it answers something. If it leads the arc all the
/// same, other nodes name it as the leader, and it is asked at once.
constexpr Duration kSilentFor = 10s;
/// If an attempt to connect fails within this time, the machine has refused it: no process listens there. If it fails
/// later, the node counts as silent.
constexpr Duration kRefusedWithin = 500ms;
/// How often nodes are asked whether an arc's majority lives, and how long each may take to answer.
constexpr Duration kAskAroundEvery = 400ms, kAskAroundTime = 5s;
/// Before a call is given up, nodes are asked once more whether the arc's majority lives. They get kFirstAnswer,
/// because all of them may be slow; once one has answered, the others get only kLastAnswer.
constexpr Duration kLastAnswer = 2s, kFirstAnswer = 15s;
/// How often an arc without a majority is asked again by those who wait for one.
constexpr Duration kWaitEvery = 500ms;
/// While a transaction waits, arcs remember what they answered to all later ones of its session: at most so many.
constexpr std::uint64_t kLaterOnesMax = 500'000;
/// The facts of a session change once for so many transactions.
constexpr std::uint64_t kSeqsAtOnce = 256;
constexpr std::size_t kWalkNodesMax = 10'000;
constexpr int kWalkParallel = 16;        // So that a few frozen nodes cost one timeout together.
constexpr Duration kVisitTime = 2500ms;  // Enough for a busy node, which must not be reported as dead.

wire::GetBlock part_of(ArcNumber arc, const std::string& block, std::uint32_t offset, std::uint32_t length) {
  wire::GetBlock part;
  part.set_arc(arc);
  part.set_block(block);
  part.set_offset(offset);
  part.set_length(length);
  return part;
}

/// Passes on when a majority of the arc was last known to live, if the reply says so.
void heed(Patience& patience, const Reply& reply, Time now) {
  if (reply.header.has_majority_heard())
    patience.majority_lived(now - wire::from_milliseconds(reply.header.majority_heard()));
}

/// False: no answer.
awaitable<bool> ask_for_majority(RingClient& client, ArcNumber arc, Endpoint node, Duration within,
                                 std::weak_ptr<Patience> call) {
  Request request;
  request.header.mutable_arc_view()->set_arc(arc);
  auto reply = co_await client.call(node, std::move(request), within);
  if (auto patience = call.lock(); patience && reply) {
    heed(*patience, *reply, client.runtime().now());
    patience->answers(node);
  }
  co_return reply.has_value();
}

/// Asks a node again and again, until the call ends, whether a majority of the arc lives.
awaitable<void> watch_majority(RingClient& client, ArcNumber arc, Endpoint node, std::weak_ptr<Patience> call) {
  while (!call.expired()) {
    std::ignore = co_await ask_for_majority(client, arc, node, kAskAroundTime, call);
    co_await client.runtime().sleep(client.runtime().jitter(kAskAroundEvery));
  }
}

struct LastQuestion {
  int asking = 0;
  bool answered = false;
  Signal progress = {};
};

awaitable<void> ask_last(RingClient& client, ArcNumber arc, Endpoint node, std::weak_ptr<Patience> call,
                         std::shared_ptr<LastQuestion> question) {
  UnderWay asking(question->asking, question->progress);
  if (co_await ask_for_majority(client, arc, std::move(node), kFirstAnswer, std::move(call))) question->answered = true;
}
}  // namespace

RingClient::RingClient(Runtime& runtime, Transport& transport, std::vector<Endpoint> via)
    : runtime_(runtime), transport_(transport), via_(via.begin(), via.end()), tasks_(runtime), asks_(runtime) {}

RingClient::~RingClient() = default;

void RingClient::adopt(Uuid ring, ArcMap arcs) {
  ring_ = ring;
  arcs_ = arcs;
}

awaitable<Result<void>> RingClient::connect() {
  auto introductions =
      co_await ask_for_rings(runtime_, transport_, asks_, std::vector<Endpoint>(via_.begin(), via_.end()));
  CO_TRY(auto info, agreed(introductions, ""));
  Uuid::parse(info.ring(), ring_);
  arcs_ = ArcMap(static_cast<int>(info.arc_bits()));
  relaxed_ = info.relaxed();
  for (const auto& peer : info.peers()) add_peer(endpoint_of(peer));
  co_return Result<void>();
}

void RingClient::add_peer(Endpoint peer) {
  if (std::find(via_.begin(), via_.end(), peer) != via_.end()) return;
  // The first half of the list stays, because it begins with the nodes that a person named: a host name may lead to
  // another machine tomorrow. From the second half the oldest goes, because nodes move.
  if (via_.size() >= kViaMax) via_.erase(via_.begin() + kViaMax / 2);
  via_.push_back(std::move(peer));
  facts_changed();
}

void RingClient::was_silent(const Endpoint& node) {
  silent_until_[node] = runtime_.now() + kSilentFor;
}

awaitable<void> RingClient::stop() {
  tasks_.stop();
  asks_.stop();
  co_await tasks_.join();
  co_await asks_.join();
}

awaitable<Result<Reply>> RingClient::call(Endpoint to, Request request, Duration timeout) {
  request.header.set_ring(ring_.bytes());
  ++counters_.calls;
  auto reply = co_await transport_.call(std::move(to), std::move(request), timeout);
  quotas_ = quotas_ || (reply && reply->header.quotas());
  co_return reply;
}

awaitable<Result<Location>> RingClient::locate(Id id) {
  co_return co_await search(id, nullptr, std::nullopt, Time::max(), {});
}

/// `known`: the cache to use. `dead`: a node that was found dead just now, which the lookup is to avoid.
awaitable<Result<Location>> RingClient::search(Id id, Locations* known, std::optional<Endpoint> dead, Time until,
                                               Duration hop) {
  Lookup::Config config{.ring = ring_, .locations = known, .counters = &counters_.lookups, .until = until};
  // A long timeout costs little if a node is silent, because the lookup soon asks others as well. If the node is only
  // slow, its answer still counts.
  if (until != Time::max()) config.timeout = hop;
  Lookup search(runtime_, transport_, asks_, std::move(config), id);
  if (dead) search.avoid(*dead);
  for (const auto& door : via_) search.candidates().offer(door);
  auto found = co_await search.run();
  if (!found) co_return found.error();
  Location location;
  location.arc = arcs_.arc_of(id);
  location.point = arcs_.point(location.arc);
  location.hops = search.hops();
  std::set<Uuid> seen;
  for (const auto& position : *found) {
    if (!seen.insert(position.node).second) continue;
    auto peer = to_peer(position.node, position.at);
    if (seen.size() == 1)
      location.owner = std::move(peer);
    else
      *location.successors.emplace(location.successors.end()) = std::move(peer);
    // The client can enter the ring by any of these nodes later, when the node that it came in by is gone.
    add_peer(position.at);
  }
  co_return location;
}

awaitable<Result<std::vector<Endpoint>>> RingClient::candidates(ArcNumber arc, std::optional<Endpoint> dead, Time until,
                                                                Duration hop) {
  CO_TRY(auto location, co_await search(arcs_.point(arc), &locations_, std::move(dead), until, hop));
  std::vector<Endpoint> nodes{endpoint_of(location.owner)};
  for (const auto& peer : location.successors) nodes.push_back(endpoint_of(peer));
  co_return nodes;
}

/// The call went to the node that the cache suggested, and that node answered it. This counts as a lookup of one hop.
void RingClient::count_guess() {
  ++counters_.lookups.lookups;
  ++counters_.lookups.cache_hits;
  ++counters_.lookups.hops;
}

std::optional<Position> RingClient::begin(ArcCall& call) {
  // Nodes that were silent lately are asked last. So a frozen node costs one timeout, and not one for each arc that it
  // led.
  std::erase_if(silent_until_, [now = runtime_.now()](const auto& one) { return one.second <= now; });
  for (const auto& [silent, until] : silent_until_) call.doubt(silent);
  call.know(via_);
  if (auto known = cache_.find(call.arc()); known != cache_.end()) {
    call.begin(known->second);
    return std::nullopt;
  }
  auto guess = locations_.owner(arcs_.point(call.arc()));
  if (guess) call.begin(guess->at);
  return guess;
}

/// The call's time is over. True if a majority of the arc turns out to live, so that the call goes on: nodes that were
/// silent may only be slow, and their answers may have come while this process had no processor.
awaitable<bool> RingClient::goes_on(const ArcCall& call) {
  const auto question = std::make_shared<LastQuestion>();
  for (const auto& node : call.known())
    asks_.spawn("last question", ask_last(*this, call.arc(), node, call.patience(), question));
  const auto asked = runtime_.now();
  while (question->asking > 0 && runtime_.now() >= call.until()) {
    const auto left = asked + (question->answered ? kLastAnswer : kFirstAnswer) - runtime_.now();
    if (left <= Duration::zero()) break;
    co_await question->progress.wait_for(runtime_, left);
  }
  co_return runtime_.now() < call.until();
}

/// Asks the ring which nodes hold the arc.
awaitable<Result<void>> RingClient::find_nodes(ArcCall& call) {
  const auto until = call.until();
  if (call.looked_up()) {
    ++counters_.retries;
    co_await runtime_.sleep(std::min(runtime_.jitter(call.pause()), Duration(until - runtime_.now())));
  }
  auto nodes = co_await candidates(call.arc(), call.take_dead(), until, call.hop_time());
  if (nodes) call.know(*nodes);
  if (call.begins_to_watch())
    for (const auto& one : call.known())
      asks_.spawn("watch a majority", watch_majority(*this, call.arc(), one, call.patience()));
  for (const auto& answering : call.patience()->take_answering()) {
    call.answers(answering);
    silent_until_.erase(answering);
  }
  if (nodes.code() == Errc::cancelled) co_return nodes.error();
  call.found(std::move(nodes), runtime_.now());
  co_return Result<void>();
}

awaitable<Result<Reply>> RingClient::ask(const ArcCall& call, Endpoint node, Request& request, ArcCall::Asked& asked) {
  const auto began = runtime_.now();
  asked.timeout = call.patience()->for_node(node, began, kPerMegabyte * static_cast<int>(request.payload.size() >> 20));
  if (asked.timeout > kClientCallTimeout || request.header.has_patience())
    request.header.set_patience(wire::milliseconds_of(std::max(asked.timeout, kClientCallTimeout)));
  if (leases_) name_lease(request, node);
  auto reply = co_await this->call(node, request, asked.timeout);
  asked.took = runtime_.now() - began;
  asked.node = std::move(node);
  asked.replied = reply.has_value();
  asked.code = reply ? static_cast<Errc>(reply->header.error()) : reply.code();
  if (reply) {
    asked.context = reply->header.context();
    if (reply->header.has_hint()) asked.leader = endpoint_of(reply->header.hint());
    heed(*call.patience(), *reply, runtime_.now());
  }
  co_return reply;
}

/// What is remembered of nodes, beyond this call.
void RingClient::learn(ArcNumber arc, const ArcCall::Asked& asked, const std::optional<Position>& guess) {
  if (asked.replied) silent_until_.erase(asked.node);
  switch (asked.code) {
    case Errc::not_owner:
      ++counters_.redirects;
      cache_.erase(arc);
      if (guess && asked.node == guess->at) counters_.lookups.stale += locations_.drop_wrong(arcs_.point(arc), *guess);
      return;
    case Errc::wrong_ring:
    case Errc::unreachable:
    case Errc::timed_out:
    case Errc::busy:
    case Errc::locked:
      ++counters_.retries;
      if (asked.heard()) return;
      // The node was silent, or this process already has too much waiting to be sent to it (`busy` without a reply).
      cache_.erase(arc);
      if (asked.code != Errc::unreachable || asked.took > kRefusedWithin) was_silent(asked.node);
      if (!asked.gone()) return;
      counters_.lookups.stale += locations_.forget(asked.node);
      std::erase_if(cache_, [&asked](const auto& known) { return known.second == asked.node; });
      return;
    default:
      if (asked.replied) cache_[arc] = asked.node;
  }
}

awaitable<Result<Reply>> RingClient::call_arc(ArcNumber arc, Request request, Duration deadline) {
  // Who names a time of his own looks after something himself.
  if (!waits_for_majorities() || deadline != kClientDeadline)
    co_return co_await try_arc(arc, std::move(request), deadline);
  for (;;) {
    auto reply = co_await try_arc(arc, request);
    if (reply.code() != Errc::unavailable || !waits_for_majorities()) co_return reply;
    co_await runtime_.sleep(runtime_.jitter(kWaitEvery));
  }
}

awaitable<Result<Reply>> RingClient::try_arc(ArcNumber arc, Request request, Duration deadline) {
  ++runtime_.counts().of("requests to arcs");
  ArcCall call(arc, runtime_.now(), deadline);
  const auto leader =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [&call] { return call.words(); });
  const auto guess = begin(call);
  while (runtime_.now() < call.until() || co_await goes_on(call)) {
    auto node = call.next();
    if (!node) {
      CO_TRY_VOID(co_await find_nodes(call));
      continue;
    }
    ArcCall::Asked asked;
    auto reply = co_await ask(call, *std::move(node), request, asked);
    learn(arc, asked, guess);
    switch (call.take(asked, runtime_.now())) {
      case ArcCall::Then::answered:
        if (reply && guess && asked.node == guess->at && !call.looked_up()) count_guess();
        co_return answered(std::move(reply));
      case ArcCall::Then::same_node:
        co_await runtime_.sleep(std::min(runtime_.jitter(call.pause()), Duration(call.until() - runtime_.now())));
        call.again(std::move(asked.node));
        break;
      case ArcCall::Then::next_node:
        break;
    }
  }
  co_return call.given_up();
}

awaitable<Result<wire::QueryAnswer>> RingClient::query(ArcNumber arc, wire::Query query) {
  CO_TRY(auto answer, co_await look(arc, std::move(query)));
  if (answer.error() != 0) co_return Error{static_cast<Errc>(answer.error()), answer.context()};
  co_return answer;
}

awaitable<Result<wire::QueryAnswer>> RingClient::look(ArcNumber arc, wire::Query query) {
  const auto session = session_;
  Request request;
  auto& ask = *request.header.mutable_query();
  ask.set_arc(arc);
  ask.set_session(session);
  ask.set_leased(lease_stamp(arc) != 0);
  // A mount asks for outboxes and sums again and again, even when no program uses it. That must not keep its leases
  // alive. What a snapshot says needs no lease.
  const bool leases = !query.has_list_outbox() && !query.has_get_sum() && !query.has_settle() && query.at() == 0;
  *ask.mutable_query() = std::move(query);
  const auto asked = runtime_.now();
  CO_TRY(auto reply, co_await call_arc(arc, std::move(request)));
  auto& answer = *reply.header.mutable_query();
  if (leases) stamp(arc, session, asked, answer);
  co_return std::move(answer);
}

template <class Answer>
void RingClient::stamp(ArcNumber arc, std::uint64_t session, Time asked, Answer& answer) {
  std::uint64_t stamp = 0;
  if (auto from = cache_.find(arc); leases_ && from != cache_.end() && session == session_)
    stamp = leases_->answered(
        arc, from->second, session,
        {answer.lease(), answer.lease_term(), answer.lease_number(), answer.lease_confirmed(), asked});
  answer.set_lease(stamp);
}

/// Tells the node under which incarnation of this client's leases it is to lease its answer.
void RingClient::name_lease(Request& request, const Endpoint& node) const {
  const auto lease = leases_->incarnation(node);
  if (request.header.has_query()) request.header.mutable_query()->set_lease(lease);
  if (!request.header.has_transaction() || request.header.transaction().lease() == lease) return;
  request.header.mutable_transaction()->set_lease(lease);
  request.header.mutable_transaction()->set_lease_number(0);  // It counts the grants of another incarnation.
}

void RingClient::lease(LeaseHolder& holder) {
  leases_.emplace(runtime_, tasks_,
                  LeaseKeeper::Hooks{.call =
                                         [this](Endpoint node, Request request, Duration timeout) {
                                           request.header.mutable_renew_leases()->set_generation(generation_);
                                           return call(std::move(node), std::move(request), timeout);
                                         },
                                     .is_open = [this](std::uint64_t ino) { return opens_.contains(ino); },
                                     .knows_others =
                                         [this](const Endpoint& node) {
                                           if (!tasks_.stopping()) tasks_.spawn("meet nodes", meet_nodes(node));
                                         },
                                     .holder = &holder});
}

awaitable<Result<wire::Answer>> RingClient::operate(ArcNumber arc, wire::Operation operation) {
  Request request;
  request.header.mutable_operation()->set_arc(arc);
  *request.header.mutable_operation()->mutable_operation() = std::move(operation);
  CO_TRY(auto reply, co_await call_arc(arc, std::move(request)));
  co_return std::move(*reply.header.mutable_answer());
}

/// A sequence number in use; while it is, no arc may forget its answer.
struct RingClient::Outstanding {
  Outstanding(RingClient& c, std::uint64_t number) : client(c), seq(number) { client.outstanding_.insert(seq); }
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
  RingClient& client;
  std::uint64_t seq;
  bool answered = false;
};

awaitable<Result<wire::Answer>> RingClient::transact(wire::Transaction transaction, std::uint64_t opened) {
  return send(std::move(transaction), {.opened = opened});
}

std::uint64_t RingClient::take_seq() {
  if (next_seq_ == unused_seq_) {
    unused_seq_ += kSeqsAtOnce;
    facts_changed();
  }
  return next_seq_++;
}

awaitable<Result<wire::Answer>> RingClient::send(wire::Transaction transaction, Sending how) {
  if (transaction.parts().empty()) co_return Error{Errc::invalid, "a transaction without parts"};
  const auto session = session_;
  auto place = co_await places_.acquire();
  if (session == 0 || session != session_) {
    outstanding_.erase(how.seq);
    co_return Error{Errc::session_closed, "this client has no session"};
  }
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
  if (relaxed_ && request.header.transaction().transaction().parts_size() == 1) unsynced_[arc] = ++changes_;
  const auto asked = runtime_.now();
  const auto is_to_go_on = [&] {
    return how.in_vain || (waits_for_majorities() && next_seq_ - number.seq < kLaterOnesMax);
  };
  const auto again = is_to_go_on() ? std::optional(request) : std::nullopt;
  auto reply = co_await try_arc(arc, std::move(request));
  // Each attempt has the same number, so it happens at most once.
  while (again && is_to_go_on() && !reply && reply.code() != Errc::cancelled && reply.code() != Errc::session_closed &&
         session_ == session) {
    if (how.in_vain) how.in_vain();
    place = {};  // Others may have to do with arcs that answer.
    place = co_await places_.acquire();
    reply = co_await try_arc(arc, *again);
  }
  number.answered = reply.has_value();
  if (!reply) {
    if (reply.code() == Errc::session_closed && session_ == session) session_ = 0;
    co_return reply.error();
  }
  auto& answer = *reply->header.mutable_answer();
  auto code = static_cast<Errc>(answer.error());
  if (code == Errc::session_closed && session_ == session) session_ = 0;
  if (code != Errc::ok && code != Errc::stale) co_return Error{code, answer.context()};
  stamp(arc, session, asked, answer);
  co_return std::move(answer);
}

awaitable<Result<void>> RingClient::open_session(std::string name) {
  if (session_ != 0) co_return Result<void>();
  wire::Operation operation;
  operation.mutable_open_session()->set_name(std::move(name));
  const auto asked = runtime_.now();
  // If a retry opens a second session, nobody renews the first, and it expires.
  CO_TRY(auto answer, co_await operate(random_arc(), std::move(operation)));
  if (answer.error() != 0) co_return Error{static_cast<Errc>(answer.error()), answer.context()};
  session_ = last_session_ = answer.session();
  renewed_ = asked;
  facts_changed();
  if (!std::exchange(renewing_, true))
    tasks_.spawn("renew the session", renew(runtime_.jitter(kSessionRenewEvery, 0.1)));
  co_return Result<void>();
}

void RingClient::facts_changed() {
  if (keep_facts_ && last_session_ != 0)
    keep_facts_({ring_, arcs_.bits(), relaxed_, {via_.begin(), via_.end()}, last_session_, unused_seq_});
}

void RingClient::resume(const SessionFacts& facts, std::uint64_t generation) {
  Client::resume(facts, generation);
  adopt(facts.ring, ArcMap(facts.arc_bits));
  relaxed_ = facts.relaxed;
  via_.assign(facts.peers.begin(), facts.peers.end());
  session_ = last_session_ = facts.session;
  next_seq_ = unused_seq_ = facts.unused_seq;
  generation_ = generation;
  // The facts say neither when the session was renewed last, nor which arcs it has changed.
  renewed_ = runtime_.now() - kSessionSureFor;
  for (ArcNumber arc = 0; relaxed_ && arc < arcs_.count(); ++arc) unsynced_[arc] = ++changes_;
  renewing_ = true;
  tasks_.spawn("renew the session", renew(1ms));
}

awaitable<void> RingClient::close_session() {
  auto session = std::exchange(session_, 0);
  if (session == 0) co_return;
  if (leases_) co_await leases_->end();
  wire::Operation operation;
  operation.mutable_close_session()->set_session(session);
  std::ignore = co_await operate(arc_of_ino(session), std::move(operation));  // Otherwise it expires by itself.
}

awaitable<void> RingClient::meet_nodes(Endpoint node) {
  Request request;
  request.header.mutable_ring_info();
  auto reply = answered(co_await call(std::move(node), std::move(request), kClientCallTimeout));
  if (!reply) co_return;
  for (const auto& peer : reply->header.ring_info().peers()) add_peer(endpoint_of(peer));
}

awaitable<void> RingClient::renew(Duration first_after) {
  for (auto pause = first_after;; pause = runtime_.jitter(kSessionRenewEvery, 0.1)) {
    co_await runtime_.sleep(pause);
    if (session_ == 0) continue;
    if (auto known = cache_.find(arc_of_ino(session_)); known != cache_.end())
      tasks_.spawn("meet nodes", meet_nodes(known->second));
    std::map<ArcNumber, std::vector<std::uint64_t>> by_arc;
    by_arc[arc_of_ino(session_)];
    for (const auto& [ino, count] : opens_) by_arc[arc_of_ino(ino)].push_back(ino);
    for (auto& [arc, inos] : by_arc) tasks_.spawn("assert opens", assert_opens(arc, std::move(inos)));
  }
}

awaitable<Result<void>> RingClient::confirm_session() {
  Time renewed_before;
  do {
    renewed_before = renewed_;
    if (session_ == 0) co_return Error{Errc::session_closed, "the session has expired"};
    if (is_session_sure()) co_return Result<void>();
    co_await assert_opens(arc_of_ino(session_), {});
    if (session_ == 0) co_return Error{Errc::session_closed, "the session has expired"};
    if (is_session_sure()) co_return Result<void>();
    // A busy node may answer so late that its answer proves nothing any more. It lives, so it is asked again.
  } while (waits_for_majorities() || renewed_ != renewed_before);
  co_return Error{Errc::unavailable, "whether the session is still open, nobody says"};
}

awaitable<void> RingClient::assert_opens(ArcNumber arc, std::vector<std::uint64_t> inos) {
  const auto asked = runtime_.now();
  Request request;
  auto& opens = *request.header.mutable_assert_opens();
  opens.set_arc(arc);
  auto session = session_;
  opens.set_session(session);
  opens.mutable_inos()->Add(inos.begin(), inos.end());
  if (work_ && arc == arc_of_ino(session)) *opens.mutable_work() = work_();
  auto reply = co_await call_arc(arc, std::move(request), kSessionRenewEvery);
  if (reply && session_ == session && arc == arc_of_ino(session)) renewed_ = std::max(renewed_, asked);
  if (reply.code() == Errc::session_closed && session_ == session) session_ = 0;
}

void RingClient::opened(std::uint64_t ino) {
  ++opens_[ino];
}

void RingClient::released(std::uint64_t ino) {
  auto open = opens_.find(ino);
  if (open != opens_.end() && --open->second == 0) opens_.erase(open);
}

awaitable<Result<void>> RingClient::put_block(std::string block, Bytes contents) {
  auto arc = arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_crc(crc32c(contents.view()));
  put.set_block(std::move(block));
  request.payload = std::move(contents);
  CO_TRY_VOID(co_await call_arc(arc, std::move(request)));
  co_return Result<void>();
}

awaitable<Result<Bytes>> RingClient::get_block(std::string block, std::uint32_t offset, std::uint32_t length) {
  auto arc = arc_of_block(block);
  ++runtime_.counts().of(kBlocksAskedFor);
  Request request;
  *request.header.mutable_get_block() = part_of(arc, block, offset, length);
  CO_TRY(auto reply, co_await call_arc(arc, std::move(request)));
  if (crc32c(reply.payload.view()) != reply.header.block().crc())
    co_return Error{Errc::corrupt, fmt::format("block {} of arc {} was altered on its way", hex(block), arc)};
  co_return std::move(reply.payload);
}

awaitable<Result<std::uint32_t>> RingClient::copy_block(std::string block, std::string from, std::uint32_t offset,
                                                        std::uint32_t length) {
  auto arc = arc_of_block(block);
  Request request;
  auto& put = *request.header.mutable_put_block();
  put.set_arc(arc);
  put.set_block(std::move(block));
  *put.mutable_from() = part_of(arc_of_block(from), from, offset, length);
  CO_TRY(auto reply, co_await call_arc(arc, std::move(request)));
  co_return reply.header.block().crc();
}

awaitable<Result<void>> RingClient::sync_arc(ArcNumber arc) {
  const auto change = unsynced_.contains(arc) ? unsynced_[arc] : 0;
  Request request;
  request.header.mutable_sync_arc()->set_arc(arc);
  CO_TRY_VOID(co_await call_arc(arc, std::move(request)));
  // The arc stays in the list until a sync has succeeded, so that another sync() that begins meanwhile waits for it,
  // too. If the arc has been changed again since, it stays.
  if (auto found = unsynced_.find(arc); found != unsynced_.end() && found->second == change) unsynced_.erase(found);
  co_return Result<void>();
}

awaitable<Result<void>> RingClient::sync(ArcNumber arc) {
  if (!relaxed_) co_return Result<void>();
  auto arcs = unsynced_;
  arcs.try_emplace(arc, 0);
  for (const auto& [number, change] : arcs) CO_TRY_VOID(co_await sync_arc(number));
  co_return Result<void>();
}

awaitable<Result<void>> RingClient::drop_blocks(ArcNumber arc, std::vector<std::string> blocks) {
  Request request;
  request.header.mutable_drop_block()->set_arc(arc);
  for (auto& block : blocks) request.header.mutable_drop_block()->add_blocks(std::move(block));
  CO_TRY_VOID(co_await call_arc(arc, std::move(request)));
  co_return Result<void>();
}

/// The whole ring, each node asked once, several at a time.
struct RingClient::Walk {
  bool with_blocks = false;
  std::map<std::string, wire::Status> found = {};
  std::deque<Endpoint> next = {};
  std::set<Endpoint> seen = {};
  int asking = 0;
  Error last{Errc::unreachable, "no node answered"};
  Signal progress = {};

  void meet(Endpoint node) {
    if (seen.size() < kWalkNodesMax && seen.insert(node).second) next.push_back(std::move(node));
  }
  void meet(const wire::Position& position) {
    if (!position.peer().node().empty()) meet(endpoint_of(position.peer()));
  }
  void take(wire::Status status) {
    for (const auto& position : status.positions()) {
      meet(position.predecessor());
      for (const auto& successor : position.successors()) meet(successor);
    }
    auto id = status.peer().node();
    found.emplace(std::move(id), std::move(status));
  }
};

awaitable<void> RingClient::visit(std::shared_ptr<Walk> walk, Endpoint node) {
  UnderWay asking(walk->asking, walk->progress);
  Request request;
  request.header.mutable_status()->set_blocks(walk->with_blocks);
  auto reply = answered(co_await call(std::move(node), std::move(request), kVisitTime));
  if (reply)
    walk->take(std::move(*reply->header.mutable_status()));
  else
    walk->last = reply.error();
}

awaitable<Result<std::vector<wire::Status>>> RingClient::walk(bool with_blocks) {
  auto walk = std::make_shared<Walk>(with_blocks);
  for (const auto& door : via_) walk->meet(door);
  while (!asks_.stopping() && walk->last.code != Errc::cancelled) {
    if (walk->asking < kWalkParallel && !walk->next.empty()) {
      auto node = std::move(walk->next.front());
      walk->next.pop_front();
      asks_.spawn("walk", visit(walk, std::move(node)));
    } else if (walk->asking > 0) {
      co_await walk->progress.wait();
    } else {
      break;
    }
  }
  if (asks_.stopping()) co_return Error{Errc::cancelled, "walk the ring"};
  if (walk->found.empty() || walk->last.code == Errc::cancelled) co_return walk->last;
  std::vector<wire::Status> nodes;
  for (auto& [id, status] : walk->found) nodes.push_back(std::move(status));
  co_return nodes;
}

}  // namespace chordfs
