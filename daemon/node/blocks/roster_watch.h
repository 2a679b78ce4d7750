#pragma once
// The RosterWatch sends this node's heartbeats to the leader of arc 0, and keeps the roster that the replies bring.
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <functional>
#include <map>
#include <set>
#include <string>

#include "proto/client/ring_client.h"
#include "proto/rpc/adaptive_timeout.h"

namespace chordfs {

class RosterWatch {
 public:
  struct Hooks {
    /// Returns what this node says of itself.
    std::function<wire::Roster::Node()> self;
    /// Returns true if `chordfs recover` has given the node up.
    std::function<bool(const Uuid&)> is_fenced;
  };

  RosterWatch(RingClient& client, Duration evict_after, Hooks hooks);
  void start() { tasks_.spawn("send heartbeats", run()); }
  awaitable<void> stop();

  /// Its number is 0 until arc 0 has answered.
  const wire::Roster& known() const { return roster_; }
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

  RingClient& client_;
  const Duration period_;
  const Hooks hooks_;
  wire::Roster roster_;
  std::uint64_t highest_ = 0;
  std::map<std::string, wire::Peer> mentioned_;
  std::set<std::string> to_forget_;
  bool is_hurried_ = false;
  Signal wake_;
  AdaptiveTimeout timeout_{3s, 60s};
  TaskGroup tasks_;
};

}  // namespace chordfs
