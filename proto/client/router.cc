#include "proto/client/router.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <boost/asio/this_coro.hpp>
#include <chrono>

#include "proto/base/reached.h"
#include "proto/base/text/printable.h"
#include "proto/base/tunable.h"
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

/// A node that does not lead refuses a request only when it has received all of it. So a payload of this size waits
/// until a small request has found the leader, also if the cache names one.
TUNABLE(std::size_t, kProbedBytesMin, 128U << 10, 2048);
/// A slow upload is no outage, so the timeout begins anew after one that must be repeated. But only so often.
constexpr int kUploadsRepeatedMax = 3;

Request leader_probe(ArcNumber arc) {
  Request request;
  request.header.mutable_arc_view()->set_arc(arc);
  return request;
}

/// How often nodes are asked whether an arc's majority lives, and how long each may take to answer.
constexpr Duration kAskAroundEvery = 400ms, kAskAroundTime = 5s;
/// All calls share this budget for those questions. Without it they multiply the load of a ring that is slow, until
/// they alone keep it overloaded.
constexpr Duration kTimePerProbe = 50ms, kProbeBurst = 64 * kTimePerProbe;
/// Under overload, probes, retries and the hedged hops of lookups are so much rarer.
constexpr int kOverloadBackoff = 8;

Duration backed_off(const PeerHealth& health, Duration pause) {
  return health.is_overloaded() ? kOverloadBackoff * pause : pause;
}

Duration retry_pause(Router& router, ArcCall& call) {
  auto& runtime = router.runtime();
  return std::min<Duration>(runtime.jitter(backed_off(router.health(), call.pause())), call.until() - runtime.now());
}

/// Before a call is given up, nodes are asked once more whether the arc's majority lives. They get kFirstAnswer,
/// because all of them may be slow; once one has answered, the others get only kLastAnswer.
constexpr Duration kLastAnswer = 2s, kFirstAnswer = 15s;

/// While a ring is down or starting, a lookup tries every node that the client knows. In a large ring the call then
/// backs off in proportion, or a thousand mounts would send the first nodes hundreds of thousands of requests a second.
constexpr std::ptrdiff_t kHopsWithoutBackoff = 8;
constexpr Duration kBackoffPerHop = 50ms;

/// How often an arc without a majority is asked again by those who wait for one.
constexpr Duration kWaitEvery = 500ms;

/// Passes on when a majority of the arc was last known to live, if the reply says so.
void heed(Patience& patience, const Reply& reply, Time now) {
  if (reply.header.has_majority_heard())
    patience.majority_lived(now - wire::from_milliseconds(reply.header.majority_heard()));
}

/// False: no answer.
awaitable<bool> ask_for_majority(Router& router, ArcNumber arc, Endpoint node, Duration within,
                                 std::weak_ptr<Patience> call) {
  auto reply = co_await router.call(node, leader_probe(arc), within);
  if (auto patience = call.lock(); patience && reply) {
    heed(*patience, *reply, router.runtime().now());
    patience->answers(node);
  }
  co_return reply.has_value();
}

struct LastQuestion {
  int asking = 0;
  bool answered = false;
  Signal progress = {};
};

awaitable<void> ask_last(Router& router, ArcNumber arc, Endpoint node, std::weak_ptr<Patience> call,
                         std::shared_ptr<LastQuestion> question) {
  UnderWay asking(question->asking, question->progress);
  if (co_await ask_for_majority(router, arc, std::move(node), kFirstAnswer, std::move(call))) question->answered = true;
}

}  // namespace

Router::Router(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via, Hooks hooks)
    : runtime_(runtime),
      own_routing_(transport.routing() != nullptr ? nullptr : std::make_unique<RoutingTransport>(runtime, transport)),
      transport_(own_routing_ ? *own_routing_ : transport),
      health_(transport_.routing()->health()),
      hooks_(std::move(hooks)),
      via_(via.begin(), via.end()),
      asks_(runtime) {}

void Router::cancel() {
  asks_.stop();
  if (own_routing_) own_routing_->cancel();
}

awaitable<void> Router::join() {
  co_await asks_.join();
  if (own_routing_) co_await own_routing_->join();
}

void Router::resume(const SessionFacts& facts) {
  adopt(facts.ring, ArcMap(facts.arc_bits));
  relaxed_ = facts.relaxed;
  via_.assign(facts.peers.begin(), facts.peers.end());
  for (const auto& peer : via_) health_.know(peer);
}

std::optional<Endpoint> Router::leader_of(ArcNumber arc) const {
  const auto known = cache_.find(arc);
  return known == cache_.end() ? std::nullopt : std::optional(known->second);
}

void Router::adopt(Uuid ring, ArcMap arcs) {
  ring_ = ring;
  arcs_ = arcs;
  transport_.routing()->set_ring(ring);
}

awaitable<Result<void>> Router::connect() {
  auto introductions =
      co_await ask_for_rings(runtime_, transport_, asks_, std::vector<Endpoint>(via_.begin(), via_.end()));
  CO_TRY(auto info, agreed(introductions, ""));
  Uuid::parse(info.ring(), ring_);
  adopt(ring_, ArcMap(static_cast<int>(info.arc_bits())));
  relaxed_ = info.relaxed();
  for (const auto& peer : info.peers()) add_peer(endpoint_of(peer));
  co_return Result<void>();
}

void Router::add_peer(Endpoint peer) {
  if (std::find(via_.begin(), via_.end(), peer) != via_.end()) return;
  // The first half of the list stays, because it begins with the nodes that a person named: a host name may lead to
  // another machine tomorrow. From the second half the oldest goes, because nodes move.
  if (via_.size() >= kViaMax) via_.erase(via_.begin() + kViaMax / 2);
  health_.know(peer);
  via_.push_back(std::move(peer));
  hooks_.peers_changed();
}

awaitable<void> Router::meet_nodes(Endpoint node) {
  Request request;
  request.header.mutable_ring_info();
  auto reply = answered(co_await call(std::move(node), std::move(request), kClientCallTimeout));
  if (!reply) co_return;
  for (const auto& peer : reply->header.ring_info().peers()) add_peer(endpoint_of(peer));
}

awaitable<Result<Reply>> Router::ask_holder(wire::Peer to, Request request, Duration timeout) {
  if (!health_.silent_for(to)) {
    auto reply = co_await call(endpoint_of(to), std::move(request), timeout);
    const auto refusal = reply ? static_cast<Errc>(reply->header.error()) : Errc::ok;
    if (refusal == Errc::unreachable || refusal == Errc::wrong_ring)
      health_.note_absent(to);
    else if (reply.code() != Errc::timed_out || !health_.silent_for(to))
      co_return reply;
  }
  co_return Error{Errc::unreachable, endpoint_of(to).text() + " does not answer"};
}

awaitable<Result<Reply>> Router::call_holder(wire::Peer to, Request request, Duration timeout) {
  auto reply = co_await ask_holder(std::move(to), std::move(request), timeout);
  co_return answered(std::move(reply));
}

awaitable<Result<Reply>> Router::call(Endpoint to, Request request, Duration timeout) {
  request.header.set_ring(ring_.bytes());
  ++counters_.calls;
  auto reply = co_await transport_.call(to, std::move(request), timeout);
  if (reply) expiry_.note_reply(to, reply->header, runtime_.now());
  quotas_ = quotas_ || (reply && reply->header.quotas());
  mirrors_ = mirrors_ || (reply && (reply->header.mirrors() || reply->header.drain() != 0));
  if (reply) hooks_.replied(reply->header);
  co_return reply;
}

awaitable<Result<Location>> Router::locate(Id id) {
  co_return co_await search(id, nullptr, std::nullopt, Time::max(), {});
}

/// `known`: the cache to use. `dead`: a node that was found dead just now, which the lookup is to avoid.
awaitable<Result<Location>> Router::search(Id id, Locations* known, std::optional<Endpoint> dead, Time until,
                                           Duration hop) {
  Lookup::Config config{.ring = ring_, .locations = known, .counters = &counters_.lookups, .until = until};
  // A long timeout costs little if a node is silent, because the lookup soon asks others as well. If the node is only
  // slow, its answer still counts.
  if (until != Time::max()) config.timeout = hop;
  config.patience = backed_off(health_, config.patience);
  Lookup search(runtime_, transport_, asks_, config, id);
  if (dead) search.avoid(*dead);
  for (const auto& door : via_) search.candidates().offer(door);
  auto found = co_await search.run();
  if (const auto excess = std::ssize(search.hops()) - kHopsWithoutBackoff;
      found.code() == Errc::unavailable && excess > 0 && until != Time::max() && runtime_.now() < until)
    co_await runtime_.sleep(std::min<Duration>(runtime_.jitter(excess * kBackoffPerHop), until - runtime_.now()));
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

awaitable<Result<std::vector<Endpoint>>> Router::candidates(ArcNumber arc, std::optional<Endpoint> dead, Time until,
                                                            Duration hop) {
  CO_TRY(auto location, co_await search(arcs_.point(arc), &locations_, std::move(dead), until, hop));
  std::vector<Endpoint> nodes{endpoint_of(location.owner)};
  for (const auto& peer : location.successors) nodes.push_back(endpoint_of(peer));
  co_return nodes;
}

/// The call went to the node that the cache suggested, and that node answered it. This counts as a lookup of one hop.
void Router::count_guess() {
  ++counters_.lookups.lookups;
  ++counters_.lookups.cache_hits;
  ++counters_.lookups.hops;
}

std::optional<Position> Router::begin(ArcCall& call) {
  // Nodes that were silent lately are asked last. So a frozen node costs one timeout, and not one for each arc that it
  // led.
  for (const auto& node : health_.suspects()) call.doubt(node);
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
awaitable<bool> Router::goes_on(const ArcCall& call, Time begun, std::optional<Time> since) {
  const auto timeout = hooks_.timeout();
  if (outages_.failed(call.arc(), begun, runtime_.now()) && timeout > 0s)
    spdlog::warn("calls wait for the ring {}: {}",
                 timeout == kNoTimeout ? "without a timeout" : fmt::format("for up to {} s", timeout / 1s),
                 printable(call.given_up().context));
  auto limit = Time::max();
  if (since && timeout > 0s) limit = co_await give_up_at(call.arc(), *since);
  // The majority has lived during this attempt, so its answers may merely be late.
  if (call.until() > begun + kClientDeadline + kClientCallTimeout)
    limit = std::max(limit, runtime_.now() + kLastAnswer);
  const auto question = std::make_shared<LastQuestion>();
  const auto ask_all = [&] {
    for (const auto& node : call.known())
      asks_.spawn("last question", ask_last(*this, call.arc(), node, call.patience(), question));
    return runtime_.now() + kLastAnswer;
  };
  const auto asked = runtime_.now();
  for (auto again = ask_all(); question->asking > 0 && runtime_.now() >= call.until();) {
    const auto until = std::min(asked + (question->answered ? kLastAnswer : kFirstAnswer), limit);
    if (runtime_.now() >= until) break;
    // The questions may have been lost in an outage that is over by now.
    if (runtime_.now() >= again) again = ask_all();
    co_await question->progress.wait_for(runtime_, std::min(until, again) - runtime_.now());
  }
  co_return runtime_.now() < call.until();
}

/// Asks a node again and again, until the call ends, whether a majority of the arc lives.
awaitable<void> Router::watch_majority(ArcNumber arc, Endpoint node, std::weak_ptr<Patience> call) {
  for (; !call.expired(); co_await runtime_.sleep(runtime_.jitter(backed_off(health_, kAskAroundEvery)))) {
    if (probes_paid_at_ >= runtime_.now() + kProbeBurst) {
      REACHED("probes of waiting calls exceed their budget");
      continue;
    }
    probes_paid_at_ = std::max(probes_paid_at_, runtime_.now()) + backed_off(health_, kTimePerProbe);
    std::ignore = co_await ask_for_majority(*this, arc, node, kAskAroundTime, call);
  }
}

/// Asks the ring which nodes hold the arc.
awaitable<Result<void>> Router::find_nodes(ArcCall& call) {
  const auto until = call.until();
  if (call.looked_up()) {
    ++counters_.retries;
    co_await runtime_.sleep(retry_pause(*this, call));
  }
  auto nodes = co_await candidates(call.arc(), call.take_dead(), until, call.hop_time());
  if (nodes) {
    // A lookup leaves out a node that was too slow for it, which may be the arc's only voter.
    auto known = *nodes;
    for (const auto& node : call.known())
      if (std::ranges::count(*nodes, node) == 0) known.push_back(node);
    call.know(known);
  }
  if (call.begins_to_watch())
    for (const auto& one : call.known())
      asks_.spawn("watch a majority", watch_majority(call.arc(), one, call.patience()));
  for (const auto& answering : call.patience()->take_answering()) call.answers(answering);
  if (nodes.code() == Errc::cancelled || nodes.code() == Errc::not_permitted) co_return nodes.error();
  call.found(std::move(nodes), runtime_.now());
  co_return Result<void>();
}

awaitable<Result<Reply>> Router::ask(const ArcCall& call, Endpoint node, Request& request, ArcCall::Asked& asked,
                                     Attempts* attempts) {
  const auto began = runtime_.now();
  asked.timeout = call.patience()->for_node(node, began, kPerMegabyte * static_cast<int>(request.payload.size() >> 20));
  if (asked.timeout > kClientCallTimeout || request.header.has_patience())
    request.header.set_patience(wire::milliseconds_of(std::max(asked.timeout, kClientCallTimeout)));
  hooks_.prepare(request, node);
  const auto live_before = attempts != nullptr ? attempts->live_until : Time::min();
  if (attempts != nullptr) {
    expiry_.stamp(*request.header.mutable_transaction(), node, began + asked.timeout);
    attempts->live_until = std::max(live_before, began + asked.timeout);
  }
  auto reply = co_await this->call(node, request, asked.timeout);
  asked.took = runtime_.now() - began;
  // The transport has waited longer on purpose, so this process was not stopped.
  if (health_.is_overloaded()) asked.timeout = std::max<Duration>(asked.timeout, asked.took - 1ms);
  asked.node = std::move(node);
  asked.replied = reply.has_value();
  asked.code = reply ? static_cast<Errc>(reply->header.error()) : reply.code();
  // A node that refuses this attempt may still extend the deadline of an earlier one that it works on.
  if (attempts != nullptr && asked.code != Errc::timed_out &&
      (!reply || asked.code == Errc::not_owner || live_before == Time::min()))
    attempts->live_until = live_before;
  if (reply) {
    asked.context = reply->header.context();
    if (reply->header.has_hint()) asked.leader = endpoint_of(reply->header.hint());
    // A leader that was late once in this call is asked again as soon as it answers a ping.
    if (reply->header.has_announced_leader() && !health_.is_suspect(reply->header.announced_leader()))
      asked.announced_leader = endpoint_of(reply->header.announced_leader());
    heed(*call.patience(), *reply, runtime_.now());
  }
  co_return reply;
}

/// What is remembered of nodes, beyond this call.
void Router::learn(ArcNumber arc, const ArcCall::Asked& asked, const std::optional<Position>& guess) {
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
      if (!asked.gone()) return;
      counters_.lookups.stale += locations_.forget(asked.node);
      std::erase_if(cache_, [&asked](const auto& known) { return known.second == asked.node; });
      return;
    default:
      if (asked.replied) cache_[arc] = asked.node;
  }
}

awaitable<Result<Reply>> Router::call_arc(ArcNumber arc, Request request, Duration deadline) {
  // Who names a time of his own looks after something himself.
  if (hooks_.timeout() == 0s || deadline != kClientDeadline)
    co_return co_await try_arc(arc, std::move(request), deadline);
  int uploads = 0;
  bool is_repeated = false;
  const AtEnd count_down([&] { calls_repeated_ -= is_repeated ? 1 : 0; });
  for (auto since = runtime_.now();;) {
    bool has_uploaded = false;
    bool* const uploaded = uploads < kUploadsRepeatedMax ? &has_uploaded : nullptr;
    auto asked = co_await ask_leader(arc, request, deadline, since, nullptr, uploaded);
    if (has_uploaded) {
      ++uploads;
      since = runtime_.now();
      continue;
    }
    const bool names_holders = asked && !asked->header.full().empty();
    auto reply = answered(std::move(asked));
    if (reply.code() != Errc::unavailable || names_holders) co_return reply;
    if (const auto now = runtime_.now(); now >= co_await give_up_at(arc, since)) co_return reply;
    const bool has_answered = outages_.since(arc, runtime_.now()) == runtime_.now();
    if (has_answered && !std::exchange(is_repeated, true)) ++calls_repeated_;
    co_await runtime_.sleep(runtime_.jitter(kWaitEvery));
  }
}

awaitable<Time> Router::give_up_at(ArcNumber arc, Time since) {
  const auto task = task_begun(runtime_, co_await asio::this_coro::cancellation_state);
  const auto outage = outages_.since(arc, runtime_.now());
  co_return std::max(task.value_or(since), std::min(since, outage)) + hooks_.timeout();
}

awaitable<Result<Reply>> Router::try_arc(ArcNumber arc, Request request, Duration deadline, std::optional<Time> since,
                                         Attempts* attempts) {
  auto reply = co_await ask_leader(arc, std::move(request), deadline, since, attempts, nullptr);
  co_return answered(std::move(reply));
}

awaitable<Result<Reply>> Router::ask_leader(ArcNumber arc, Request request, Duration deadline,
                                            std::optional<Time> since, Attempts* attempts, bool* has_uploaded) {
  const auto begun = runtime_.now();
  ++runtime_.counts().of("requests to arcs");
  ArcCall call(arc, runtime_.now(), deadline);
  const auto leader =
      waits_for(runtime_, co_await asio::this_coro::cancellation_state, [&call] { return call.words(); });
  const auto guess = begin(call);
  const bool is_large = request.payload.size() >= kProbedBytesMin;
  std::optional<Endpoint> probed;
  for (;;) {
    if (runtime_.now() >= call.until() && !co_await goes_on(call, begun, since)) break;
    auto node = call.next();
    if (!node) {
      CO_TRY_VOID(co_await find_nodes(call));
      continue;
    }
    if (attempts != nullptr) CO_TRY_VOID(attempts->prepare(request.header));
    std::optional<Request> probe;
    if (is_large && std::exchange(probed, std::nullopt) != node) probe = leader_probe(arc);
    ArcCall::Asked asked;
    const auto moves = is_large ? runtime_.counts().of(kSlowUploadWaits) : 0;
    auto& sent = probe ? *probe : request;
    auto reply = co_await ask(call, *std::move(node), sent, asked, probe ? nullptr : attempts);
    learn(arc, asked, guess);
    const auto then = call.take(asked, runtime_.now());
    if (has_uploaded != nullptr && is_large && !probe && then != ArcCall::Then::answered &&
        asked.took > Patience::kNodeMax && runtime_.counts().of(kSlowUploadWaits) != moves) {
      *has_uploaded = true;
      break;
    }
    switch (then) {
      case ArcCall::Then::answered:
        if (const auto outage = outages_.answered(arc, runtime_.now()); outage && hooks_.timeout() > 0s)
          spdlog::info("the ring answers again after {} s", *outage / 1s);
        if (probe && reply) {
          REACHED("leader is found before a block is sent");
          probed = asked.node;
          call.again(std::move(asked.node));
          break;
        }
        if (reply && guess && asked.node == guess->at && !call.looked_up()) count_guess();
        co_return reply;
      case ArcCall::Then::same_node:
        co_await runtime_.sleep(retry_pause(*this, call));
        call.again(std::move(asked.node));
        break;
      case ArcCall::Then::next_node:
        break;
    }
  }
  co_return call.given_up();
}

}  // namespace chordfs
