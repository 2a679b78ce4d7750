#pragma once
// LeaseKeeper: which answers of the arcs' leaders may be given again without asking (daemon/node/sessions/leases.h says
// why). Each node that leads an arc that was asked lately gets one renewal after another. Over a slow link they
// overlap. When a lease runs out, the arc's new leader is looked up, so that it can recall an idle mount's delegations.
//
// Owner: RingClient. Thread: the Runtime's. Errors: none; a lease that cannot be renewed runs out.

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "proto/base/task.h"
#include "proto/client/recall.h"
#include "proto/client/session/safety_timeouts.h"
#include "proto/id/id.h"
#include "proto/rpc/transport.h"

namespace chordfs {

/// A mount that keeps writing a contended file holds its write delegation for a time between these two.
inline constexpr Duration kWriterHoldMin = 10ms, kWriterHoldMax = 100ms;
/// While only such writers wait, it may hold it for up to so long.
inline constexpr Duration kExtendedHoldMax = 300ms;
/// Arcs that were not asked for so long are not renewed.
inline constexpr Duration kLeaseIdle = 20s;

class LeaseHolder;

class LeaseKeeper {
 public:
  struct Hooks {
    std::function<awaitable<Result<Reply>>(Endpoint, Request, Duration)> call;
    std::function<bool(std::uint64_t ino)> is_open;
    std::function<void(const Endpoint&)> knows_others;  ///< The node has heard of new addresses.
    std::function<awaitable<std::optional<Endpoint>>(ArcNumber)> find_leader;
    std::function<bool()> is_congested = [] { return false; };
    LeaseHolder* holder = nullptr;  ///< Outlives this.
  };
  LeaseKeeper(Runtime& runtime, TaskGroup& tasks, Hooks hooks)
      : runtime_(runtime), tasks_(tasks), hooks_(std::move(hooks)) {}

  /// An answer for the arc came from there, with this lease (0: none). Returns a stamp to keep with the answer; 0: it
  /// must not be given again.
  struct Grant {
    std::uint64_t lease = 0, term = 0, number = 0;
    bool confirmed = false;  ///< It is a renewal for the arc as well.
    Time asked{};
  };
  std::uint64_t answered(ArcNumber arc, const Endpoint& node, std::uint64_t session, Grant grant);
  /// To ask this node with; 0: it grants us nothing yet.
  std::uint64_t incarnation(const Endpoint& node) const;
  /// The last grant of the arc's leader that came here: its incarnation and number.
  std::pair<std::uint64_t, std::uint64_t> granted(ArcNumber arc) const;
  /// What was granted with this stamp holds now, and for so long from now on unless it is recalled.
  bool holds(ArcNumber arc, std::uint64_t stamp, Duration ahead = {});
  /// Of what is granted now; 0: nothing holds. The arc counts as in use either way.
  std::uint64_t stamp(ArcNumber arc);
  /// Nothing is used any more. Nodes are told, because whoever changes something next would wait until it has run out.
  awaitable<void> end();

 private:
  struct Held {
    Endpoint node;
    std::uint64_t term = 0;
    std::uint64_t stamp = 0;
    Time until{};
    Time used{};
    std::uint64_t lease = 0, number = 0;
    Time find_leader_at{};  ///< Time::max() while a lookup is queued or in flight.
  };
  struct NodeState {
    std::uint64_t session = 0;
    std::uint64_t incarnation = 0;
    std::set<ArcNumber> arcs;
    std::uint64_t told = 0;
    std::uint64_t peers = 0;
    Time answered_at{};                           ///< It last answered a program's request then.
    bool leads_all = false;                       ///< The last renewal has confirmed all of `arcs`.
    Duration took{};                              ///< The last renewal took so long.
    std::map<std::uint64_t, std::uint64_t> done;  ///< Recalls that it may not have heard yet: number → inode.
  };
  /// Has the arc's lease renewed at this node from now on.
  NodeState& renew_at(ArcNumber arc, const Endpoint& node, std::uint64_t session);
  awaitable<void> renew(Endpoint node);
  /// Returns true while leases that have lapsed on a full link are not worth the traffic that would keep them.
  bool backs_off(const NodeState& state, bool has_backed_off) const;
  void find_leaders(const Endpoint& node, const NodeState& state);
  awaitable<void> find_leader(ArcNumber arc, Endpoint former);
  awaitable<void> renew_once(Endpoint node, Request request, OneShot<bool> answered);
  awaitable<void> give_back(Endpoint node, std::uint64_t incarnation, std::uint64_t number, Recall recall);
  Request request_to(const NodeState& state) const;
  void hear_of_recalls(const Endpoint& node, const wire::Leases& leases);
  void take(NodeState& state, const wire::Leases& leases, Time sent);
  void renewed(Held& held, std::uint64_t term, Time sent);

  Runtime& runtime_;
  TaskGroup& tasks_;
  const Hooks hooks_;
  std::map<ArcNumber, Held> held_;
  std::map<Endpoint, NodeState> nodes_;  ///< Those to which renew() runs.
  std::uint64_t stamps_ = 0;
  /// After an outage of the whole ring, all leases of all mounts have run out.
  Semaphore lookups_{4};
};

}  // namespace chordfs
