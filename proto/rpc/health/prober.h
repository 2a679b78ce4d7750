#pragma once
// The Prober pings a node until it has no fault any more. While the node does not answer, it looks for another that
// reaches it, as SWIM's indirect pings do. When it does answer, a full-sized ping shows whether large packets pass.
// Owner: RoutingTransport. Thread: the Runtime's. Call cancel() and join() before destruction.

#include "proto/base/task.h"
#include "proto/rpc/health/peer_health.h"

namespace chordfs {

/// A ping with any payload uses the connection for link tests.
inline constexpr std::size_t kEmptyTestBytes = 1;

/// A node that leaves a ping unanswered for so long is silent.
inline constexpr Duration kPingPatience = 700ms;
inline constexpr std::size_t kPingBytesMax = 1U << 20;

/// Returns so many bytes for a ping or its reply, but at most kPingBytesMax.
Bytes ping_payload(std::size_t bytes);
Request ping_request(const Uuid& ring, std::size_t bytes = 0, std::size_t reply_bytes = 0);

class Prober {
 public:
  Prober(Runtime& runtime, Transport& network, PeerHealth& health)
      : runtime_(runtime), network_(network), health_(health), tasks_(runtime) {}
  /// A node knows its own address like any other, but is no way around its own broken link.
  void set_self(Endpoint self) { self_ = std::move(self); }
  void cancel() { tasks_.stop(); }
  awaitable<void> join() { return tasks_.join(); }

  /// Nothing is probed before this.
  void set_ring(const Uuid& ring) { ring_ = ring; }
  void start(const Endpoint& node);

 private:
  awaitable<void> run(Endpoint node);
  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout);
  awaitable<void> test_link(Endpoint node, Duration patience);
  awaitable<void> find_relay(Endpoint node, bool is_first);

  Runtime& runtime_;
  Transport& network_;
  PeerHealth& health_;
  Uuid ring_;
  Endpoint self_;
  TaskGroup tasks_;
};

}  // namespace chordfs
