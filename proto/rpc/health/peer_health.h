#pragma once
// PeerHealth is all that a process knows of how well it reaches each node: whether the node answers, on which path,
// and how fast. All of it is advice. A wrong verdict costs time, and never correctness (README.md in this folder).
// Owner: RoutingTransport. Thread: the Runtime's. Limits: beyond kPeersMax, nodes without a fault are forgotten.

#include <array>
#include <map>
#include <set>
#include <span>

#include "proto/rpc/endpoint.h"
#include "proto/rpc/health/queueing_delay.h"

namespace chordfs {

/// How long the last few transfers of one kind took, scaled to one size.
class TransferTimes {
 public:
  void add(std::size_t bytes, Duration took, Time now);
  /// Returns the longest that so many bytes should take, or nothing without a recent transfer.
  std::optional<Duration> expected(std::size_t bytes, Time now) const;
  void note_success(Time now) { succeeded_at_ = now; }
  Time succeeded_at() const { return succeeded_at_; }
  /// Returns true if each of these transfers took several times as long as each of the other's.
  bool is_far_behind(const TransferTimes& other, Time now) const;
  /// Returns true now and then, when one transfer should try whether the node has recovered.
  bool take_retry(Time now);

 private:
  std::span<const Duration> times() const { return std::span(times_).first(std::min(added_, times_.size())); }

  std::array<Duration, 4> times_{};
  std::size_t added_ = 0;
  Time added_at_{}, retry_at_{}, succeeded_at_ = Time::min();
};

class PeerHealth {
 public:
  static constexpr std::size_t kPeersMax = 4096;
  enum class Transfer : std::uint8_t { read, put };
  using Probe = std::function<void(const Endpoint&)>;

  /// `probe` starts pinging a node. It is not called for that node again before probe_ended().
  PeerHealth(Runtime& runtime, Probe probe) : runtime_(runtime), probe_(std::move(probe)) {}

  // ---- What callers have seen ----

  /// The node may serve as a relay.
  void know(const Endpoint& node) { at(node); }
  void heard(const Endpoint& node, const wire::Reply& reply);
  /// The node has answered a request that costs it no work.
  void note_round_trip(const Endpoint& node, Time sent);
  /// Has the node pinged, without a verdict yet.
  void check(const Endpoint& node);
  /// The node has not answered what was sent to it at `asked`.
  void timed_out(const Endpoint& node, Time asked);
  /// The same for a ping, or for an attempt to connect.
  void failed(const Endpoint& node, Time asked);
  /// A block has not moved for seconds.
  void note_stall(const Endpoint& node) { at(node).has_stalled = true; }
  /// Something answers at the node's address, but not this node.
  void note_absent(const wire::Peer& node);
  /// Bytes are moving over a slow link, which explains any silence until then.
  void note_progress(const Endpoint& node, Time until, CallState direction);
  /// An arc's leader, which may be this process, does not hear the node with this identity.
  void note_unheard(const std::string& node, Duration holds_for);
  void note_slow(const Endpoint& node, bool is_slow);
  TransferTimes& times(const Endpoint& node, Transfer kind) { return at(node).times.at(std::to_underlying(kind)); }

  // ---- Verdicts. Pings go on for as long as somebody asks about the node, or calls it. ----

  /// Returns nothing unless no path to the node works. A silent node gets no requests for blocks.
  std::optional<Duration> silent_for(const wire::Peer& node);
  /// A suspect is silent, or has just timed out. It is asked last.
  bool is_suspect(const Endpoint& node) const;
  bool is_suspect(const wire::Peer& node) {
    return has_faults() && (silent_for(node) || is_suspect(endpoint_of(node)));
  }
  std::vector<Endpoint> suspects() const;
  /// Returns false if no node is a suspect, relayed or slow.
  bool has_faults() const { return !probed_.empty(); }
  /// Returns for how long the node has owed the answer to a ping, if it does.
  std::optional<Duration> pinged_for(const Endpoint& node) const;
  bool is_unheard(const std::string& node) const;
  std::vector<std::string> unheard() const;
  bool is_slow(const Endpoint& node) const { return of(node).is_slow; }
  bool is_moving(const Endpoint& node) const;
  /// Returns true while requests of this process move over a slow link.
  bool is_uploading() const { return runtime_.now() < uploading_until_; }
  /// Bytes of a slow call last left this process then.
  Time uploaded_at() const { return uploaded_at_; }
  Duration queueing_delay() const { return queueing_delay_.get(runtime_.now()); }
  /// Returns true while the replies of several nodes are late. Retries and rebalancing slow down meanwhile.
  bool is_overloaded() const { return queueing_delay() > 0s; }
  /// Returns true then, and until some seconds after a slow upload to a healthy node. Periodic traffic backs off.
  bool is_congested() const { return runtime_.now() < congested_until_ || is_overloaded(); }
  /// The node last said then that its own uploads move.
  Time uploading_at(const Endpoint& node) const { return of(node).uploading_at; }
  /// Returns true if the node has the zone of this process. The first question has it pinged.
  bool is_in_own_zone(const Endpoint& node);
  void set_own_zone(std::string zone) { zone_ = std::move(zone); }
  void add_faults(google::protobuf::RepeatedPtrField<wire::LinkFault>& faults) const;

  // ---- Paths ----

  bool is_link_broken(const Endpoint& node) const { return broken_since(of(node)).has_value(); }
  bool drops_large(const Endpoint& node) const { return of(node).drops_large_since.has_value(); }
  std::optional<Endpoint> relay_for(const Endpoint& node) const;
  /// Call this for each message to the node.
  void note_use(const Endpoint& node);

  // ---- For the Prober ----

  void ping_sent(const Endpoint& node);
  bool needs_size_test(const Endpoint& node) const;
  void size_test_ended(const Endpoint& node, bool has_passed);
  /// Returns the nodes that could relay to this one, the most recently heard first.
  std::vector<Endpoint> possible_relays(const Endpoint& node) const;
  void set_relay(const Endpoint& node, std::optional<Endpoint> relay);
  bool needs_probe(const Endpoint& node) const;
  void probe_ended(const Endpoint& node);

 private:
  /// These last only while the node is probed.
  struct Faults {
    std::optional<Time> unanswered_since, drops_large_since;
    bool has_timed_out = false, has_failed = false, has_stalled = false, is_slow = false;
    int failed_size_tests = 0;
    std::optional<Endpoint> relay;
    Time relayed_since{};
    std::map<std::string, Time> absent_since;  ///< By identity.
  };
  struct Peer : Faults {
    Time heard_at = Time::min(), pinged_at = Time::min(), size_tested_at = Time::min(), used_at = Time::min();
    Time moving_until = Time::min(), uploading_at = Time::min();
    Duration quickest = 1h;
    Time quickest_at{};
    std::optional<std::string> zone;
    std::array<TransferTimes, 2> times;
  };

  Peer& at(const Endpoint& node);
  const Peer& of(const Endpoint& node) const;
  std::optional<Time> broken_since(const Peer& peer) const;
  void probe(const Endpoint& node);

  Runtime& runtime_;
  const Probe probe_;
  std::string zone_;
  std::map<Endpoint, Peer> peers_;
  std::set<Endpoint> probed_;
  QueueingDelay queueing_delay_;
  std::map<std::string, Time> unheard_until_;
  Time uploaded_at_ = Time::min();
  Time uploading_until_ = Time::min(), congested_until_ = Time::min(), dropped_large_at_ = Time::min();
};

}  // namespace chordfs
