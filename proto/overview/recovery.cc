#include "proto/overview/recovery.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <ranges>
#include <tuple>

#include "proto/rpc/endpoint.h"
#include "proto/wire/epochs.h"

namespace chordfs {

namespace {
/// One arc, as those say who have a copy and follow nobody.
struct Orphaned {
  bool led = false;
  bool relies_on_lost = false;
  std::uint64_t term = 0;
  const wire::Status::Arc* best = nullptr;
  Endpoint at;
  std::set<std::string> replicas;  ///< These nodes answer, and have one.
};

auto how_much(const wire::Status::Arc& row) {
  return std::tuple(row.whole(), row.last_term(), row.last());
}

bool has_live_majority(const wire::Status::Arc& row) {
  int balance = 0;
  for (const auto& member : row.members())
    if (!member.learner()) balance += member.live() ? 1 : -1;
  return balance > 0;
}

/// Returns true if the replica follows a lost leader, or leads with the votes of lost members.
bool relies_on(const std::function<bool(const wire::Peer&)>& is_lost, const wire::Status::Arc& row) {
  const auto is_counted = [&](const auto& member) { return member.live() && is_lost(member.peer()); };
  return (row.has_leader() && is_lost(row.leader())) || std::ranges::any_of(row.members(), is_counted) ||
         (!row.members().empty() && !has_live_majority(row));
}

constexpr Duration kRecoverPollEvery = 200ms;
constexpr Duration kLedWithin = 30s;

std::string names_of(const std::set<Endpoint>& nodes) {
  std::string text;
  for (const auto& node : nodes) text += (text.empty() ? "" : ", ") + node.text();
  return text;
}

awaitable<Result<std::vector<wire::Status>>> look_at_the_rest(RingClient& client, std::set<std::string> given_up) {
  CO_TRY(auto statuses, co_await client.walk_with_placement());
  std::erase_if(statuses, [](const wire::Status& status) { return status.stalled_milliseconds() > 0; });
  for (const auto& status : statuses)
    if (given_up.contains(status.peer().node()))
      co_return Error{Errc::invalid, endpoint_of(status.peer()).text() + " still answers, so it is not lost"};
  co_return statuses;
}

/// Together the lost nodes are still a majority of the old voters. So those that are left must turn them away.
awaitable<Result<void>> fence(RingClient& client, const Recovery& recovery) {
  CO_TRY(const auto statuses, co_await look_at_the_rest(client, recovery.given_up));
  for (const auto& status : statuses)
    for (const auto& node : recovery.given_up) {
      Request request;
      request.header.mutable_forget_node()->set_node(node);
      request.header.mutable_forget_node()->set_fence(true);
      const auto at = endpoint_of(status.peer());
      auto done = answered(co_await client.call(at, std::move(request), kClientDeadline));
      if (!done) co_return Error{done.code(), fmt::format("{}: {}", at.text(), done.error().context)};
    }
  co_return Result<void>();
}

}  // namespace

std::vector<wire::Peer> absent_nodes(const std::vector<wire::Status>& statuses) {
  std::map<std::string, wire::Peer> nodes;
  const auto add = [&](const wire::Peer& node) { nodes[node.node()] = node; };
  for (const auto& status : statuses) {
    for (const auto& node : status.roster().nodes())
      if (node.state() != wire::Roster::FORGOTTEN) add(node.peer());
    for (const auto& row : status.arcs()) {
      if (row.has_leader()) add(row.leader());
      std::ranges::for_each(row.voters(), add);
      std::ranges::for_each(row.members(), add, &wire::Status::Arc::Member::peer);
    }
  }
  for (const auto& status : statuses) nodes.erase(status.peer().node());
  std::vector<wire::Peer> absent;
  std::ranges::copy(nodes | std::views::values, std::back_inserter(absent));
  return absent;
}

Recovery plan_recovery(const ArcMap& arcs, const std::vector<wire::Status>& statuses, const std::set<Endpoint>& lost) {
  std::vector<Orphaned> all(arcs.count());
  std::set<std::string> here;
  for (const auto& status : statuses) here.insert(status.peer().node());
  const auto is_lost = [&](const wire::Peer& node) {
    return lost.contains(endpoint_of(node)) && !here.contains(node.node());
  };
  for (const auto& status : statuses) {
    for (const auto& row : status.arcs()) {
      if (row.arc() >= arcs.count()) continue;
      auto& arc = all[row.arc()];
      arc.led |= row.has_leader();
      arc.replicas.insert(status.peer().node());
      arc.relies_on_lost |= relies_on(is_lost, row);
      arc.term = std::max(arc.term, row.term());
      if (arc.best && how_much(*arc.best) >= how_much(row)) continue;
      arc.best = &row;
      arc.at = endpoint_of(status.peer());
    }
  }
  Recovery recovery;
  for (ArcNumber number = 0; number < arcs.count(); ++number) {
    const auto& arc = all[number];
    recovery.undecided += arc.relies_on_lost ? 1 : 0;
    recovery.highest_term = std::max(recovery.highest_term, arc.term);
    if (arc.led) continue;
    if (!arc.best || !arc.best->whole()) {
      recovery.gone.push_back(number);
      continue;
    }
    std::vector<Endpoint> missing;
    for (const auto& voter : arc.best->voters())
      if (!here.contains(voter.node())) missing.push_back(endpoint_of(voter));
    // Those that are left are about to choose a leader. The best replica may have missed that a voter was removed.
    const auto has_replica = [&](const wire::Peer& voter) { return arc.replicas.contains(voter.node()); };
    if (2 * std::ranges::count_if(arc.best->voters(), has_replica) > arc.best->voters_size()) continue;
    std::ranges::copy_if(missing, std::inserter(recovery.silent, recovery.silent.end()),
                         [&](const Endpoint& voter) { return !lost.contains(voter); });
    for (const auto& voter : arc.best->voters())
      if (!here.contains(voter.node())) recovery.given_up.insert(voter.node());
    Recovery::Step step{.at = arc.at, .order = {}};
    step.order.set_arc(number);
    step.order.set_term(arc.term + kTermsSkipped);
    step.order.set_last(arc.best->last());
    step.order.set_last_term(arc.best->last_term());
    recovery.steps.push_back(std::move(step));
  }
  return recovery;
}

awaitable<Result<Recovery>> look_for_recovery(RingClient& client, std::set<Endpoint> lost) {
  // For a second after a failure, survivors still believe in their leader. Their arcs would be left out of the plan.
  for (const auto until = client.runtime().now() + kLedWithin;; co_await client.runtime().sleep(kRecoverPollEvery)) {
    CO_TRY(const auto statuses, co_await look_at_the_rest(client, {}));
    const auto absent = absent_nodes(statuses);
    for (const auto& status : statuses)
      if (const auto at = endpoint_of(status.peer());
          lost.contains(at) && std::ranges::none_of(absent, [&](const auto& peer) { return endpoint_of(peer) == at; }))
        co_return Error{Errc::invalid, at.text() + " still answers, so it is not lost"};
    auto recovery = plan_recovery(client.arcs(), statuses, lost);
    if (recovery.undecided == 0 && recovery.silent.empty()) co_return recovery;
    if (recovery.undecided == 0)
      co_return Error{Errc::unavailable, names_of(recovery.silent) +
                                             ": no answer, and these nodes may have the newest replicas: start them, "
                                             "or add them to the lost nodes in this command"};
    if (client.runtime().now() > until)
      co_return Error{Errc::invalid,
                      fmt::format("{} arcs are still in contact with {}: stop these nodes before you declare them lost",
                                  recovery.undecided, names_of(lost))};
  }
}

awaitable<Result<void>> carry_out(RingClient& client, Recovery recovery, std::set<Endpoint> lost,
                                  std::function<void(std::size_t)> progress) {
  CO_TRY_VOID(co_await fence(client, recovery));
  for (const auto& step : recovery.steps) {
    Request request;
    *request.header.mutable_take_over() = step.order;
    auto done = answered(co_await client.call(step.at, std::move(request), kClientCallTimeout));
    if (!done) co_return Error{done.code(), fmt::format("{}: {}", step.at.text(), done.error().context)};
  }
  const auto until = client.runtime().now() + kLedWithin;
  for (;;) {
    CO_TRY(auto statuses, co_await look_at_the_rest(client, recovery.given_up));
    const auto left = plan_recovery(client.arcs(), statuses, lost).steps.size();
    progress(left);
    if (left == 0) co_return Result<void>();
    if (client.runtime().now() > until) co_return Error{Errc::timed_out, fmt::format("{} arcs have no leader", left)};
    co_await client.runtime().sleep(kRecoverPollEvery);
  }
}

}  // namespace chordfs
