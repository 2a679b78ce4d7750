#pragma once
// A request may lie in a socket's buffer for minutes, and arrive when its caller has long given up. So each attempt of
// a transaction expires with its timeout, and the leader logs none that has expired. The time is named on the leader's
// own monotonic clock, which its replies show. Clocks therefore need not agree, but must run at the same rate.
//
// Pure. Owner: Router. Thread: the Runtime's.

#include <cstdint>
#include <map>

#include "proto/rpc/transport.h"

namespace chordfs {

class RequestExpiry {
 public:
  void note_reply(const Endpoint& node, const wire::Reply& reply, Time now) {
    if (reply.clock_id() != 0) clocks_[node] = {reply.clock_id(), reply.clock(), now};
  }

  /// Makes the request expire at this local time or earlier. A node whose clock is unknown refuses it, and shows its
  /// clock with that.
  void stamp(wire::TransactionRequest& request, const Endpoint& node, Time expires) const {
    const auto found = clocks_.find(node);
    const auto clock = found == clocks_.end() ? Reading{.received = expires} : found->second;
    const auto ahead = expires - clock.received;
    request.set_clock_id(clock.id);
    // Unsigned, because a peer may send any number.
    request.set_expires(static_cast<std::int64_t>(static_cast<std::uint64_t>(clock.shown) +
                                                  static_cast<std::uint64_t>((ahead - ahead / kDriftOneIn).count())));
  }

 private:
  /// NTP's clock discipline corrects each of two clocks by up to 500 ppm.
  static constexpr int kDriftOneIn = 1000;

  /// The node's clock showed at least so much when the reply was received.
  struct Reading {
    std::uint64_t id = 0;
    std::int64_t shown = 0;
    Time received{};
  };

  std::map<Endpoint, Reading> clocks_;
};

}  // namespace chordfs
