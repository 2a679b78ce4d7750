#include "proto/client/leases.h"

#include <algorithm>
#include <tuple>
#include <utility>

#include "proto/base/reached.h"
#include "proto/client/client.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr Duration kPauseAfterFailure = 200ms, kFindLeaderAgainAfter = 1s;
/// A renewal is sent so that its reply is expected this long before the lease ends, but not more often than this.
constexpr Duration kRenewalMargin = 60ms;
/// At this pace the leases lapse, but the leader still waits for the mount when it recalls something.
constexpr Duration kBackedOffRenewalEvery = kLeaseHold - kLeaseRound;
}  // namespace

std::uint64_t LeaseKeeper::incarnation(const Endpoint& node) const {
  auto known = nodes_.find(node);
  return known == nodes_.end() ? 0 : known->second.incarnation;
}

std::pair<std::uint64_t, std::uint64_t> LeaseKeeper::granted(ArcNumber arc) const {
  auto found = held_.find(arc);
  return found == held_.end() ? std::pair<std::uint64_t, std::uint64_t>()
                              : std::pair(found->second.lease, found->second.number);
}

LeaseKeeper::NodeState& LeaseKeeper::renew_at(ArcNumber arc, const Endpoint& node, std::uint64_t session) {
  auto& held = held_[arc];
  if (held.node != node) {
    if (auto old = nodes_.find(held.node); old != nodes_.end()) old->second.arcs.erase(arc);
    held = {.node = node, .used = held.used};
  }
  auto [place, fresh] = nodes_.try_emplace(node);
  auto& state = place->second;
  state.session = session;
  if (state.arcs.insert(arc).second) {
    held.find_leader_at = runtime_.now() + kLeaseFor;
    state.leads_all = false;
  }
  if (fresh && !tasks_.stopping()) tasks_.spawn("renew leases", renew(node));
  return state;
}

std::uint64_t LeaseKeeper::answered(ArcNumber arc, const Endpoint& node, std::uint64_t session, Grant grant) {
  if (session == 0) return 0;
  auto& held = held_[arc];
  const auto now = runtime_.now();
  held.used = now;
  auto& state = renew_at(arc, node, session);
  state.answered_at = now;
  if (grant.lease == 0) return 0;
  held.number = grant.lease == held.lease ? std::max(held.number, grant.number) : grant.number;
  held.lease = grant.lease;
  if (grant.lease != state.incarnation) return 0;
  if (grant.confirmed && now < grant.asked + kLeaseFor) renewed(held, grant.term, grant.asked);
  return grant.term == held.term && holds(arc, held.stamp) ? held.stamp : 0;
}

void LeaseKeeper::renewed(Held& held, std::uint64_t term, Time sent) {
  // What ran out meanwhile, or was granted by a leader of another term, is not brought back.
  const bool goes_on = held.stamp != 0 && held.term == term && runtime_.now() < held.until;
  if (!goes_on) held.stamp = ++stamps_;
  held.term = term;
  held.until = goes_on ? std::max(held.until, sent + kLeaseFor) : sent + kLeaseFor;
  held.find_leader_at = held.until;
}

bool LeaseKeeper::holds(ArcNumber arc, std::uint64_t stamp, Duration ahead) {
  if (stamp == 0) return false;
  auto found = held_.find(arc);
  if (found == held_.end() || found->second.stamp != stamp) return false;
  const auto now = runtime_.now();
  if (now + ahead >= found->second.until) return false;
  found->second.used = now;
  return true;
}

std::uint64_t LeaseKeeper::stamp(ArcNumber arc) {
  auto found = held_.find(arc);
  if (found == held_.end()) return 0;
  found->second.used = runtime_.now();
  return holds(arc, found->second.stamp) ? found->second.stamp : 0;
}

void LeaseKeeper::take(NodeState& state, const wire::Leases& leases, Time sent) {
  const bool anew = state.incarnation != leases.incarnation();
  state.incarnation = leases.incarnation();
  if (anew) {
    state.told = 0;
    state.done.clear();
    for (auto arc : state.arcs) held_[arc].stamp = 0;
  }
  std::size_t confirmed = 0;
  for (const auto& one : leases.held()) {
    if (!state.arcs.contains(one.arc())) continue;
    renewed(held_[one.arc()], one.term(), sent);
    ++confirmed;
  }
  state.leads_all = confirmed == state.arcs.size();
}

Request LeaseKeeper::request_to(const NodeState& state) const {
  Request request;
  auto& renewal = *request.header.mutable_renew_leases();
  renewal.set_session(state.session);
  renewal.set_incarnation(state.incarnation);
  renewal.set_told(state.told);
  renewal.set_knows_unleased(true);
  renewal.set_knows_releases(true);
  for (const auto& [number, ino] : state.done) {
    renewal.add_done(number);
    if (hooks_.is_open(ino)) renewal.add_open(ino);
  }
  for (const auto recall : hooks_.holder->flushing()) renewal.add_flushing(recall.subject());
  return request;
}

void LeaseKeeper::hear_of_recalls(const Endpoint& node, const wire::Leases& leases) {
  auto& state = nodes_[node];
  // What it does not name any more it has heard, unless this reply is older than the recall.
  const std::set<std::uint64_t> named(leases.numbers().begin(), leases.numbers().end());
  std::erase_if(state.done,
                [&](const auto& one) { return one.first <= leases.recall() && !named.contains(one.first); });
  for (int i = 0; i < std::min(leases.inos_size(), leases.numbers_size()); ++i) {
    const auto number = leases.numbers(i);
    if (number <= state.told) continue;
    const auto recall = Recall::parse(leases.inos(i), i < leases.writing_size() && leases.writing(i));
    if (hooks_.holder->recalled(recall))
      state.done.emplace(number, recall.ino);
    else if (!tasks_.stopping())
      tasks_.spawn("give a lease back", give_back(node, leases.incarnation(), number, recall));
  }
  state.told = std::max(state.told, leases.recall());
}

/// Said at once, beside the renewal that is under way, for somebody waits; and again with those that follow.
awaitable<void> LeaseKeeper::give_back(Endpoint node, std::uint64_t incarnation, std::uint64_t number, Recall recall) {
  co_await hooks_.holder->give_back(recall);
  auto state = nodes_.find(node);
  if (state == nodes_.end() || state->second.incarnation != incarnation) co_return;
  state->second.done.emplace(number, recall.ino);
  std::ignore = co_await hooks_.call(node, request_to(state->second), kLeaseFor);
}

awaitable<void> LeaseKeeper::end() {
  held_.clear();
  auto tell = [](LeaseKeeper& keeper, Endpoint node, Request request) -> awaitable<void> {
    std::ignore = co_await keeper.hooks_.call(std::move(node), std::move(request), kLeaseFor);
  };
  TaskGroup telling(runtime_);
  for (const auto& [node, state] : nodes_) {
    auto request = request_to(state);
    request.header.mutable_renew_leases()->set_over(true);
    telling.spawn("end leases", tell(*this, node, std::move(request)));
  }
  co_await telling.join();
}

awaitable<void> LeaseKeeper::renew(Endpoint node) {
  constexpr Duration kRenewalTakesMax = (kLeaseFor - kRenewalMargin) / 2;
  Duration hold = kLeaseRound;
  bool has_backed_off = false;
  for (auto sent = runtime_.now(), flushed_at = Time::min();;) {
    auto& state = nodes_[node];
    // A process that was stopped gets one round to show which arcs it uses.
    const auto last_sent = std::exchange(sent, runtime_.now());
    std::erase_if(state.arcs, [&](ArcNumber arc) {
      const auto& held = held_[arc];
      return std::max(held.used, flushed_at) + kLeaseIdle < last_sent || held.node != node;
    });
    if (state.arcs.empty() || tasks_.stopping()) break;
    has_backed_off = backs_off(state, has_backed_off);
    if (!has_backed_off || !state.leads_all) find_leaders(node, state);
    // A new leader waits only kWriterGrace for the first renewal.
    if (has_backed_off && std::ranges::none_of(state.arcs, [this](ArcNumber arc) { return held_[arc].term == 0; })) {
      REACHED("renewals back off on a full link");
      co_await runtime_.sleep(std::max<Duration>(last_sent + kBackedOffRenewalEvery - sent, 0s));
      if (held_.empty()) break;
      sent = runtime_.now();
      state.took = {};
    }
    auto request = request_to(state);
    // A long flush uses no lease, but the leader would take the mount for dead without its renewals.
    if (!request.header.renew_leases().flushing().empty()) flushed_at = sent;
    request.header.mutable_renew_leases()->mutable_arcs()->Add(state.arcs.begin(), state.arcs.end());
    // The node holds each renewal for kLeaseRound. With a long round trip the lease would end between two replies. A
    // shorter hold comes first, because overlapping renewals would add to the queue of a full link.
    hold = std::clamp<Duration>(hold - (state.took - kRenewalTakesMax) / 4, 0s, kLeaseRound);
    if (hold < kLeaseRound) request.header.set_patience(wire::milliseconds_of(hold));
    const bool overlaps = state.incarnation != 0 && state.took > kRenewalTakesMax;
    const auto next_after = std::max(kLeaseFor - kRenewalMargin - state.took, kRenewalMargin);
    const OneShot<bool> answered;
    if (overlaps) {
      tasks_.spawn("renew leases once", renew_once(node, std::move(request), answered));
    } else {
      co_await renew_once(node, std::move(request), answered);
    }
    if (co_await answered.wait_for(runtime_, next_after) == false)
      co_await runtime_.sleep(runtime_.jitter(kPauseAfterFailure));
  }
  nodes_.erase(node);
}

bool LeaseKeeper::backs_off(const NodeState& state, bool has_backed_off) const {
  const auto now = runtime_.now();
  // Without a lease every call asks the leader, which ends the backoff.
  if (now < state.answered_at + 2 * kLeaseFor || !state.done.empty() || !hooks_.is_congested()) return false;
  return has_backed_off || std::ranges::all_of(state.arcs, [&](ArcNumber arc) { return now >= held_.at(arc).until; });
}

void LeaseKeeper::find_leaders(const Endpoint& node, const NodeState& state) {
  for (const auto arc : state.arcs)
    if (auto& held = held_[arc]; runtime_.now() >= held.find_leader_at) {
      held.find_leader_at = Time::max();
      tasks_.spawn("find an arc's leader", find_leader(arc, node));
    }
}

/// A lookup is no use of the arc, so the lookups end when it has been idle for kLeaseIdle.
awaitable<void> LeaseKeeper::find_leader(ArcNumber arc, Endpoint former) {
  const auto is_needed = [&] {
    const auto held = held_.find(arc);
    const auto state = nodes_.find(former);
    return held != held_.end() && held->second.find_leader_at == Time::max() && state != nodes_.end() &&
           state->second.arcs.contains(arc) && !tasks_.stopping();
  };
  const auto turn = co_await lookups_.acquire();
  if (!is_needed()) co_return;
  const auto leader = co_await hooks_.find_leader(arc);
  if (!is_needed()) co_return;
  REACHED_IF(leader && *leader != former, "idle mount follows its arc to the new leader");
  held_[arc].find_leader_at = runtime_.now() + runtime_.jitter(kFindLeaderAgainAfter);
  // The former leader's session may have been replaced since.
  if (leader) renew_at(arc, *leader, nodes_[nodes_.contains(*leader) ? *leader : former].session);
}

awaitable<void> LeaseKeeper::renew_once(Endpoint node, Request request, OneShot<bool> answered) {
  const auto sent = runtime_.now();
  const auto incarnation = request.header.renew_leases().incarnation();
  const auto reply = co_await hooks_.call(node, std::move(request), kLeaseFor);
  const bool is_good = reply && reply->header.error() == 0 && reply->header.has_leases();
  answered.set(is_good);
  const auto state = nodes_.find(node);
  // Of overlapping renewals, only the first that begins a new incarnation counts.
  if (state == nodes_.end() || state->second.incarnation != incarnation) co_return;
  if (!is_good) {
    state->second.took = {};
    state->second.leads_all = false;
    co_return;
  }
  const auto& leases = reply->header.leases();
  // A reply that brings a recall comes early, and says nothing about the next one.
  if (leases.inos().empty()) state->second.took = runtime_.now() - sent;
  // In this order: what is given back at once is given back to this incarnation.
  take(state->second, leases, sent);
  if (std::exchange(state->second.peers, leases.peers()) != leases.peers()) hooks_.knows_others(node);
  hear_of_recalls(node, leases);
}

}  // namespace chordfs
