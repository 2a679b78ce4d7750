#pragma once
// The Router brings a request to the leader of an arc. It asks the node that answered for the arc last, or else the one
// that the location cache names, or else looks the arc up in the ring. It follows redirects, and retries until the
// deadline.
//
// Owner: RingClient. Thread: the Runtime's. Call cancel() and join() before destruction.
// Errors: unavailable if no majority of the arc answered in time; the request may then have been executed.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "proto/client/arc_call.h"
#include "proto/client/client.h"
#include "proto/client/locations.h"
#include "proto/client/lookup.h"
#include "proto/client/routing/outages.h"
#include "proto/client/routing/request_expiry.h"
#include "proto/rpc/health/routing_transport.h"
#include "proto/rpc/transport.h"

namespace chordfs {

class Router {
 public:
  struct Counters {
    std::uint64_t calls = 0, redirects = 0, retries = 0;
    LookupCounters lookups;
  };
  struct Hooks {
    /// Completes a request with what depends on the node that it goes to.
    std::function<void(Request&, const Endpoint&)> prepare;
    std::function<void(const wire::Reply&)> replied;
    std::function<void()> peers_changed;
    /// Returns how long calls wait for an arc that is unavailable.
    std::function<Duration()> timeout;
  };

  /// The clients of a node share its RoutingTransport. Any other transport gets one here.
  Router(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via, Hooks hooks);

  /// Learns the ring's identity and its arcs from the nodes in `via`. All that answer must be of one ring.
  awaitable<Result<void>> connect();
  /// A node knows its ring, and calls this instead of connect().
  void adopt(Uuid ring, ArcMap arcs);
  /// A restarted mount calls this instead of connect().
  void resume(const SessionFacts& facts);
  void cancel();
  awaitable<void> join();

  PeerHealth& health() { return health_; }
  Runtime& runtime() { return runtime_; }
  const Uuid& ring() const { return ring_; }
  const ArcMap& arcs() const { return arcs_; }
  bool relaxed() const { return relaxed_; }
  bool has_quotas() const { return quotas_; }
  bool has_mirrors() const { return mirrors_; }
  const Counters& counters() const { return counters_; }
  std::vector<Endpoint> peers() const { return {via_.begin(), via_.end()}; }
  /// Returns the node that answered for the arc last, if that is cached.
  std::optional<Endpoint> leader_of(ArcNumber arc) const;

  /// Adds a node by which the ring can be entered when the others do not answer.
  void add_peer(Endpoint peer);
  /// Adds the peers that this node knows, so that the ring is found even after all its nodes have changed addresses.
  awaitable<void> meet_nodes(Endpoint node);
  bool is_local(const Endpoint& node) const { return transport_.is_local(node); }

  /// Sends one request to one node, without a retry.
  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout);
  /// Does the same for a holder of blocks. unreachable: the node is silent, or has fallen silent during the call, so
  /// the request may have been executed.
  awaitable<Result<Reply>> ask_holder(wire::Peer to, Request request, Duration timeout);
  /// Calls ask_holder(), and returns the error in a reply.
  awaitable<Result<Reply>> call_holder(wire::Peer to, Request request, Duration timeout);
  /// Sends the request to the arc's leader. With the default deadline, attempts are repeated until the timeout, unless
  /// the refusal names holders to avoid: the caller can then choose another bucket.
  awaitable<Result<Reply>> call_arc(ArcNumber arc, Request request, Duration deadline = kClientDeadline);
  /// Sends the request to the arc's leader, in one attempt. If no node answers at all, that takes longer than the
  /// deadline, because the nodes may only be slow; but it does not go on beyond the client's timeout, counted `since`.
  /// With `attempts` the request is a transaction that expires.
  awaitable<Result<Reply>> try_arc(ArcNumber arc, Request request, Duration deadline = kClientDeadline,
                                   std::optional<Time> since = {}, Attempts* attempts = nullptr);
  /// Client describes these.
  awaitable<Time> give_up_at(ArcNumber arc, Time since);
  bool has_outage() const { return calls_repeated_ > 0 || outages_.any(runtime_.now()); }
  awaitable<Result<Location>> locate(Id id);
  /// Returns one node's status with all its pages. The timeout is for each of them.
  awaitable<Result<wire::Status>> status_of(Endpoint node, wire::StatusRequest request, Duration timeout);
  /// With `patience` the walk ends when some nodes have answered, and then none for so long.
  awaitable<Result<std::vector<wire::Status>>> walk(wire::StatusRequest request, std::optional<Duration> patience = {});

 private:
  struct Walk;

  /// Works as try_arc(), but leaves an error in the reply. With `has_uploaded` the attempt ends, and sets that, when a
  /// large payload has moved for longer than any timeout and must be sent again.
  awaitable<Result<Reply>> ask_leader(ArcNumber arc, Request request, Duration deadline, std::optional<Time> since,
                                      Attempts* attempts, bool* has_uploaded);
  void count_guess();
  awaitable<Result<Location>> search(Id id, Locations* known, std::optional<Endpoint> dead, Time until, Duration hop);
  awaitable<Result<std::vector<Endpoint>>> candidates(ArcNumber arc, std::optional<Endpoint> dead, Time until,
                                                      Duration hop);
  /// Chooses the first node to ask. Returns its position if that is only a guess of the location cache.
  std::optional<Position> begin(ArcCall& call);
  awaitable<bool> goes_on(const ArcCall& call, Time begun, std::optional<Time> since);
  awaitable<void> watch_majority(ArcNumber arc, Endpoint node, std::weak_ptr<Patience> call);
  awaitable<Result<void>> find_nodes(ArcCall& call);
  awaitable<Result<Reply>> ask(const ArcCall& call, Endpoint node, Request& request, ArcCall::Asked& asked,
                               Attempts* attempts);
  void learn(ArcNumber arc, const ArcCall::Asked& asked, const std::optional<Position>& guess);
  awaitable<void> visit(std::shared_ptr<Walk> walk, Endpoint node);

  Runtime& runtime_;
  const std::unique_ptr<RoutingTransport> own_routing_;
  Transport& transport_;
  PeerHealth& health_;
  const Hooks hooks_;
  std::deque<Endpoint> via_;
  Uuid ring_;
  ArcMap arcs_;
  bool relaxed_ = false;
  bool quotas_ = false, mirrors_ = false;
  std::map<ArcNumber, Endpoint> cache_;
  Time probes_paid_at_ = Time::min();  ///< The token bucket of watch_majority() is full again then.
  Outages outages_;
  /// These calls have found their data unavailable, and wait for it. Their arcs may answer, as when a class is down.
  std::size_t calls_repeated_ = 0;
  RequestExpiry expiry_;
  Locations locations_;
  Counters counters_;
  TaskGroup asks_;  ///< Requests of lookups and walks run here, because they may outlast their caller.
};

}  // namespace chordfs
