#pragma once
// A CallWatch decides how long one call goes on. Its timeout counts only the time in which no bytes move, so a slow
// link makes nobody send anything twice.
// Owner: the call. Thread: the Runtime's.

#include "proto/rpc/health/peer_health.h"

namespace chordfs {

/// A node that answers pings may hold a put for so long while nothing moves.
inline constexpr Duration kPutStallMax = 20s;
/// A call with such a timeout waits for long work, so it also ends when its peer stops answering pings, or it is lost.
inline constexpr Duration kLongCallMin = 1min;

class CallWatch {
 public:
  /// `to` outlives this.
  CallWatch(Runtime& runtime, PeerHealth& health, const Endpoint& to, const wire::Request& request, Duration timeout);

  /// The result refers to this object.
  Transport::KeepWaiting callback() {
    return [this](CallState state) { return look(state); };
  }
  Time begun() const { return begun_; }

 private:
  Duration look(CallState state);
  bool is_lost(CallState state);
  void note_progress(CallState state);
  bool has_better_way() const;

  Runtime& runtime_;
  PeerHealth& health_;
  const Endpoint& to_;
  const Duration timeout_;
  const bool is_put_, is_get_, is_ping_;
  const bool is_passed_on_;  ///< The peer answers only when it has sent the block to others.
  const bool has_other_holders_;
  const bool leaves_slow_node_;
  Time begun_, moved_at_{}, alive_at_{}, until_{};
  bool has_looked_ = false;
};

}  // namespace chordfs
