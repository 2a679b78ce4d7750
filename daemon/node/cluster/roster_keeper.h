#pragma once
// The RosterKeeper maintains the roster while this node leads arc 0. It enters nodes from their heartbeats, and marks
// those as out that have been silent or unreachable for too long (eviction.h). Heartbeats that change nothing cost no
// log entry.
//
// Owner: Node. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.
// Limits: kRosterNodesMax.

#include <functional>
#include <map>
#include <optional>
#include <string>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/ring_clock.h"
#include "daemon/node/shared/settings_watch.h"
#include "proto/rpc/health/peer_health.h"
#include "proto/wire/storage_class.h"

namespace chordfs {

inline constexpr int kRosterNodesMax = 10'000;

/// Returns a number above `before`, and above all that leaders of earlier terms have given. So numbers also grow after
/// `chordfs recover` has taken log entries back.
constexpr std::uint64_t next_version(std::uint64_t before, std::uint64_t term) {
  return std::max(before + 1, term << 32U);
}

class RosterKeeper {
 public:
  /// `replicas` returns how many replicas the ring is to have, once the settings are known for sure. `changed` gets
  /// each new roster.
  RosterKeeper(Runtime& runtime, RingClock& clock, Arcs& arcs, PeerHealth& health, const SettingsWatch& settings,
               std::function<int()> replicas, Duration evict_after, std::function<void(const wire::Roster&)> changed);
  void start() { tasks_.spawn("keep the roster", run()); }
  awaitable<void> stop();

  /// Waits a moment for the roster to take the heartbeat in. not_owner: this node does not lead arc 0.
  awaitable<Result<Reply>> heartbeat(wire::Heartbeat beat);

  /// Returns once the roster has the change. Errors: not_owner, busy, stale, not_found, invalid.
  awaitable<Result<Reply>> set_maintenance(wire::MaintenanceRequest request);

  /// Reads the committed roster. Errors: those of a query; not_supported until arc 0 is upgraded.
  awaitable<Result<wire::Roster>> read();

  /// Returns the usable space of the nodes that send heartbeats. Errors: not_owner, not_supported.
  Result<Reply> space(ClassNumber number) const;

 private:
  struct Reach {
    Duration unreachable{};  ///< For so long heartbeats have come, while no path led to the node.
    Duration unchecked{};    ///< The time since the node was last pinged.
    bool was_pinged = false, is_reached = false;
  };
  struct Heard {
    std::optional<wire::Roster::Node> report;
    std::uint64_t known = 0;  ///< The node had the roster of this number when it sent the report.
    Duration silence{};       ///< This is counted in steps, so that a leader that was suspended blames no other node.
    Duration period{};
    ClassSet nearly_full = {};
    bool has_returned = false;  ///< It was away, and the roster does not say so yet.
    std::optional<wire::NodeSpace> space = {};
    Reach reach = {};
  };

  awaitable<void> run();
  awaitable<Result<void>> step();
  awaitable<Result<void>> commit(wire::Roster next);
  wire::Roster next_roster() const;
  std::set<std::string> find_evicted(const wire::Roster& roster) const;
  void update(wire::Roster::Node& node, bool is_evicted) const;
  void check_reachability(Duration passed);
  bool is_unreachable(const Heard& heard) const;
  void look_at_space();
  void set_state(wire::Roster::Node& node, wire::Roster::State state) const;
  void add_new_nodes(wire::Roster& roster) const;
  void update_classes(wire::Roster& roster) const;
  void update_weights(wire::Roster& roster) const;
  const wire::Roster::Node* report_of(const wire::Roster::Node& node) const;

  Runtime& runtime_;
  RingClock& clock_;
  Arcs& arcs_;
  PeerHealth& health_;
  const SettingsWatch& settings_;
  const std::function<int()> replicas_;
  const Duration evict_after_;
  const std::function<void(const wire::Roster&)> tell_;
  std::uint64_t term_ = 0;  ///< What follows belongs to this term.
  std::optional<wire::Roster> roster_;
  std::map<std::string, Heard> heard_;
  std::map<std::string, wire::Peer> mentioned_;
  std::set<std::string> to_forget_, to_fence_;
  std::set<std::string> not_replaced_;  ///< These live on, although another node has adopted a disk of theirs.
  ClassSet without_space_;
  Semaphore one_change_{1};
  Time changed_at_{};
  Signal wake_, changed_;
  TaskGroup tasks_;
};

}  // namespace chordfs
