#pragma once
// The RosterWatch sends this node's heartbeats to the leader of arc 0, and keeps the roster that the replies bring.
// It also stores the roster, so that `chordfs status` knows all nodes after a restart without arc 0.
// Owner: Node. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <functional>
#include <map>
#include <set>
#include <string>

#include "daemon/node/shared/ring_clock.h"
#include "daemon/store/disk.h"
#include "proto/client/ring_client.h"
#include "proto/cluster/cluster_map.h"
#include "proto/rpc/adaptive_timeout.h"

namespace chordfs {

class RosterWatch {
 public:
  struct Hooks {
    /// Returns what this node says of itself.
    std::function<wire::Roster::Node()> self;
    /// Returns true if `chordfs recover` has given the node up.
    std::function<bool(const Uuid&)> is_fenced;
    std::function<ClassSet()> nearly_full;
    std::function<wire::NodeSpace()> space;
    std::function<void()> changed;
  };

  RosterWatch(RingClient& client, RingClock& clock, Disk& disk, Duration evict_after, Hooks hooks);

  /// Reads the stored roster. One that cannot be read is fetched again.
  awaitable<void> load();
  void start();
  awaitable<void> stop();

  /// Its number is 0 until arc 0 has answered for the first time.
  const wire::Roster& known() const { return roster_; }
  void take(wire::Roster roster);

  /// Returns true while arc 0 answers the heartbeats.
  bool is_current() const;
  bool is_in_maintenance(const Uuid& node) const;
  bool is_out(const Uuid& node) const;

  /// Returns true if a node or a disk is missing that may come back.
  bool lacks_capacity() const { return lacks_capacity_; }

  /// After start(), this returns true unless the last answer to a heartbeat said that much of the class is nearly full.
  bool has_space(ClassNumber number) const { return has_space_[number]; }

  /// Puts this node in maintenance for at least so long.
  awaitable<Result<void>> begin_maintenance(std::chrono::seconds time, Duration deadline);

  /// Another node knows the roster of this number.
  void heard(std::uint64_t number);
  /// Sends the next heartbeat now, because this node has news.
  void hurry();
  /// A table lists this node, and the roster does not.
  void mention(const wire::Peer& node);
  void forget(const Uuid& node);

 private:
  awaitable<void> send_heartbeat(OneShot<Result<Reply>> done);
  awaitable<void> run();
  wire::Heartbeat next_heartbeat();
  /// Returns true if the roster has taken in everything that this node has to say.
  bool is_up_to_date();

  bool has_space_changed() const;

  std::string key() const;
  awaitable<void> save();

  RingClient& client_;
  RingClock& clock_;
  Disk& disk_;
  const Duration period_;
  const Hooks hooks_;
  wire::Roster roster_;
  const std::uint64_t run_;
  std::map<Uuid, std::int64_t> maintenance_until_;
  bool lacks_capacity_ = false;
  ClassSet has_space_;
  std::uint64_t highest_ = 0, saved_ = 0;
  std::map<std::string, wire::Peer> mentioned_;
  std::set<std::string> to_forget_;
  wire::NodeSpace told_space_;
  Time answered_at_ = Time::min();
  bool is_hurried_ = false;
  Signal wake_;
  AdaptiveTimeout timeout_{3s, 60s};
  TaskGroup tasks_;
};

}  // namespace chordfs
