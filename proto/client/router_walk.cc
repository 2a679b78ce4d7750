// This part of the Router asks every node of the ring for its status.
#include <algorithm>
#include <limits>
#include <set>

#include "proto/client/router.h"
#include "proto/client/under_way.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/health/prober.h"
#include "proto/rpc/health/relay.h"

namespace chordfs {

namespace {

constexpr std::size_t kWalkNodesMax = 10'000;

constexpr int kWalkParallel = 16;  // So that a few frozen nodes cost one timeout together.

constexpr Duration kVisitTime = 2500ms;  // Enough for a busy node, which must not be reported as dead.
constexpr Duration kBusyNodeWaitMax = 15s, kShedAfterMin = 1s;
constexpr Duration kRelayWaitMax = 5s, kLookForRelayEvery = 20ms;

}  // namespace

/// The whole ring, several nodes at a time.
struct Router::Walk {
  wire::StatusRequest request;
  std::map<std::string, wire::Status> found = {};
  std::deque<Endpoint> next = {};
  std::set<Endpoint> seen = {};
  std::set<std::string> out = {},
                        linked = {};  ///< The roster has evicted these, and other nodes have those as neighbours.
  std::set<Endpoint> out_endpoints = {}, failed = {};
  std::deque<Endpoint> to_retry = {};  ///< These have failed once, and may be reachable through a relay.
  int asking = 0;
  std::optional<Endpoint> overloaded = {};
  Error last{Errc::unreachable, "no node answered"};
  Signal progress = {};

  void meet(Endpoint node) {
    if (seen.size() < kWalkNodesMax && seen.insert(node).second) next.push_back(std::move(node));
  }
  void take(wire::Status status) {
    const auto follow = [&](const wire::Position& link) {
      if (link.peer().node().empty() || link.peer().node() == status.peer().node()) return;
      linked.insert(link.peer().node());
      meet(endpoint_of(link.peer()));
    };
    for (const auto& position : status.positions()) {
      follow(position.predecessor());
      std::ranges::for_each(position.successors(), follow);
    }
    // The roster also names nodes that Chord has dropped. Only a newer one is worth sending again.
    if (status.roster().number() > request.roster()) {
      request.set_roster(status.roster().number());
      out.clear();
      out_endpoints.clear();
      for (const auto& node : status.roster().nodes()) {
        if (node.state() == wire::Roster::OUT) {
          out.insert(node.peer().node());
          out_endpoints.insert(endpoint_of(node.peer()));
        }
        if (node.state() != wire::Roster::FORGOTTEN) meet(endpoint_of(node.peer()));
      }
    }
    auto id = status.peer().node();
    found.emplace(std::move(id), std::move(status));
  }

  /// Returns a node that has answered, unless the ring misses `node` too.
  std::optional<Endpoint> witness_for(const Endpoint& node) const {
    if (out_endpoints.contains(node)) return std::nullopt;
    std::optional<Endpoint> witness;
    for (const auto& [id, status] : found) {
      if (out.contains(id)) continue;
      if (std::ranges::contains(status.suspected(), node.text())) return std::nullopt;
      if (!witness) witness = endpoint_of(status.peer());
    }
    return witness;
  }

  /// Has the node visited again if only the link to it is broken. A dead node must not cost the wait for a relay.
  static awaitable<void> retry(Router& router, std::shared_ptr<Walk> walk, Endpoint node) {
    const UnderWay retrying(walk->asking, walk->progress);
    const auto witness = walk->witness_for(node);
    if (!witness) co_return;
    auto ping = wrap_for_relay(node, ping_request(router.ring_), kPingPatience);
    auto relayed = co_await router.call(*witness, std::move(ping), 2 * kPingPatience);
    if (!answered(unwrap_reply(node, std::move(relayed)))) co_return;
    const auto until = router.runtime_.now() + kRelayWaitMax;
    while (router.health_.is_suspect(node) && router.runtime_.now() < until)
      co_await router.runtime_.sleep(kLookForRelayEvery);
    walk->next.push_back(std::move(node));
  }
};

awaitable<Result<wire::Status>> Router::status_of(Endpoint node, wire::StatusRequest request, Duration timeout) {
  wire::Status status;
  for (request.set_from_arc(0);;) {
    Request message;
    *message.header.mutable_status() = request;
    CO_TRY(auto reply, answered(co_await call(node, std::move(message), timeout)));
    auto& page = *reply.header.mutable_status();
    const auto next = page.next_arc();
    if (request.from_arc() == 0) {
      status = std::move(page);
    } else {
      if (page.peer().node() != status.peer().node())
        co_return Error{Errc::unreachable, "another node has its address"};
      status.mutable_arcs()->MergeFrom(page.arcs());
      status.mutable_blocks()->mutable_surveys()->MergeFrom(page.blocks().surveys());
      status.mutable_blocks()->mutable_tables()->MergeFrom(page.blocks().tables());
      status.set_files_total(status.files_total() + page.files_total());
    }
    if (next <= request.from_arc()) co_return status;
    request.set_from_arc(next);
    request.set_roster(std::numeric_limits<std::uint64_t>::max());
    request.clear_fingers();
  }
}

awaitable<void> Router::visit(std::shared_ptr<Walk> walk, Endpoint node) {
  UnderWay asking(walk->asking, walk->progress);
  Result<wire::Status> status;
  bool was_shed = false;
  for (const auto until = runtime_.now() + kBusyNodeWaitMax;;) {
    const auto asked = runtime_.now();
    const bool is_for_health = walk->request.placement();
    const auto ping = runtime_.schedule(asked + kSlowCallAfter, [&] {
      if (is_for_health) health_.check(node);
    });
    const AtEnd ended([&] { runtime_.cancel(ping); });
    status = co_await status_of(node, walk->request, kVisitTime);
    // An overloaded node sheds the request late, or answers only the ping. One that is starting refuses at once.
    const bool is_busy = status.code() == Errc::busy;
    const auto took = runtime_.now() - asked;
    if (is_busy) was_shed = is_for_health && took >= kShedAfterMin;
    const bool is_late =
        (status.code() == Errc::timed_out || status.code() == Errc::unreachable) && took >= kSlowCallAfter;
    if (!(is_busy ? was_shed : is_for_health && is_late && !health_.is_suspect(node))) break;
    if (runtime_.now() >= until) break;
  }
  if (!status && was_shed) walk->overloaded = node;
  if ((status.code() == Errc::timed_out || status.code() == Errc::unreachable) && walk->failed.insert(node).second)
    walk->to_retry.push_back(node);
  if (status)
    walk->take(*std::move(status));
  else
    walk->last = status.error();
}

awaitable<Result<std::vector<wire::Status>>> Router::walk(wire::StatusRequest request,
                                                          std::optional<Duration> patience) {
  auto walk = std::make_shared<Walk>(std::move(request));
  for (const auto& door : via_) walk->meet(door);
  while (!asks_.stopping() && walk->last.code != Errc::cancelled) {
    if (walk->asking < kWalkParallel && !walk->next.empty()) {
      auto node = std::move(walk->next.front());
      walk->next.pop_front();
      asks_.spawn("walk", visit(walk, std::move(node)));
      continue;
    }
    // Only now are all suspicions known. A walk with `patience` does without the nodes that are hard to reach.
    if (walk->asking == 0 && !patience && !walk->to_retry.empty()) {
      for (auto& node : std::exchange(walk->to_retry, {}))
        asks_.spawn("walk", Walk::retry(*this, walk, std::move(node)));
      continue;
    }
    if (walk->asking == 0) break;
    if (!patience || walk->found.empty() || !walk->next.empty()) {
      co_await walk->progress.wait();
    } else if (!co_await walk->progress.wait_for(runtime_, *patience)) {
      break;
    }
  }
  if (asks_.stopping()) co_return Error{Errc::cancelled, "cancelled while listing the ring's nodes"};
  // A list without this node would report it as down.
  if (walk->overloaded)
    co_return Error{Errc::busy,
                    "node " + walk->overloaded->text() + " runs, but is too busy to report its state: try again"};
  if (walk->found.empty() || walk->last.code == Errc::cancelled) co_return walk->last;
  std::vector<wire::Status> nodes;
  // An evicted node that only this client reaches, perhaps a revoked one, is no part of the ring. It may say why it is
  // not.
  for (auto& [id, status] : walk->found)
    if (!walk->out.contains(id) || walk->linked.contains(id) || status.stalled_milliseconds() > 0 ||
        walk->found.size() == 1)
      nodes.push_back(std::move(status));
  co_return nodes;
}

}  // namespace chordfs
