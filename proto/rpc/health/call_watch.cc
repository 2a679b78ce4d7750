#include "proto/rpc/health/call_watch.h"

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/rpc/health/prober.h"

namespace chordfs {

namespace {
constexpr Duration kLookAtBlockEvery = 100ms, kLookAtCallEvery = 250ms, kStalledAfter = 3s;
/// A starved node misses pings for seconds, and its work must not begin anew for that.
constexpr Duration kLostAfter = 2s, kSilentPeerMax = 10s;
/// On a full link TCP doubles its pause after each loss.
constexpr Duration kPauseMax = 60s;
/// The replies that keep arriving may all be those of other calls.
constexpr Duration kReceivingMax = 10min;
/// The busiest node is far later than the mean. If calls gave up before it answers, all its work would be wasted.
constexpr int kQueueingDelaysWaitedFor = 24;
/// A ping waits less, because a session outlasts a broken link only if its relay is found soon.
constexpr Duration kQueueingWaitMax = 6s, kPingQueueingWaitMax = 800ms;

/// Returns true for a request to one holder of a block, whose sender can go on without that node.
bool is_for_holder(const wire::Request& request) {
  return request.put_block().direct() || (request.put_block().passed_on() && request.put_block().version() != 0) ||
         request.get_block().direct() || !request.get_block().to().empty() || !request.drop_block().to().empty() ||
         request.has_buckets();
}
}  // namespace

CallWatch::CallWatch(Runtime& runtime, PeerHealth& health, const Endpoint& to, const wire::Request& request,
                     Duration timeout)
    : runtime_(runtime),
      health_(health),
      to_(to),
      timeout_(timeout),
      is_put_(carried_by(request).has_put_block()),
      is_get_(carried_by(request).has_get_block()),
      is_ping_(carried_by(request).has_ping()),
      is_passed_on_(is_put_ && !request.put_block().passed_on() &&
                    !(request.relay().has_origin() && carried_by(request).put_block().passed_on())),
      has_other_holders_(is_for_holder(carried_by(request))),
      leaves_slow_node_(request.put_block().direct() && !health.is_slow(to)),
      begun_(runtime.now()) {}

Duration CallWatch::look(CallState state) {
  const auto now = runtime_.now();
  if (!std::exchange(has_looked_, true)) {
    // If the first look is late, a name lookup or a pause of this process has taken the time, and not the peer.
    begun_ = moved_at_ = alive_at_ = now - std::min(timeout_, kSlowCallAfter);
    until_ = begun_ + std::min<Duration>(timeout_, 24h);
  }
  // A renewal's short timeout ends with its lease.
  if (const auto delay = health_.queueing_delay();
      delay > 0s && timeout_ >= kPingPatience && timeout_ < kLongCallMin && !health_.is_link_broken(to_))
    until_ = std::max(
        until_, begun_ + timeout_ +
                    std::min(kQueueingDelaysWaitedFor * delay, is_ping_ ? kPingQueueingWaitMax : kQueueingWaitMax));
  note_progress(state);
  if (has_better_way()) return 0s;
  const bool is_long = timeout_ >= kLongCallMin;
  if (is_long) health_.check(to_);
  if ((is_long || has_other_holders_) && is_lost(state)) return 0s;
  if (now - moved_at_ >= timeout_ && now < until_ && !is_ping_) {
    // Only a node that answers pings may use up a long pause.
    health_.check(to_);
    if (health_.is_link_broken(to_)) return 0s;
  }
  if (!is_put_ && !is_get_ && !has_other_holders_) return std::clamp<Duration>(until_ - now, 0s, kLookAtCallEvery);
  if (now - moved_at_ >= kStalledAfter) health_.note_stall(to_);
  // Bytes that move show that the node lives, but not that it has declared itself slow.
  if (now - moved_at_ >= kSlowCallAfter || leaves_slow_node_) health_.check(to_);
  if (state != CallState::unknown) {
    if (is_put_ && !health_.is_link_broken(to_) && now < moved_at_ + kPutStallMax) return kLookAtBlockEvery;
    // The connections to one node take turns on a full link.
    if (health_.is_moving(to_) && now < moved_at_ + kPauseMax) return kLookAtBlockEvery;
  }
  return std::clamp<Duration>(until_ - now, 0s, kLookAtBlockEvery);
}

bool CallWatch::is_lost(CallState state) {
  if (state != CallState::unknown && !health_.is_link_broken(to_)) alive_at_ = runtime_.now();
  return runtime_.now() - alive_at_ >= (state == CallState::unknown ? kLostAfter : kSilentPeerMax);
}

void CallWatch::note_progress(CallState state) {
  const auto now = runtime_.now();
  const auto age = now - begun_;
  const bool moves_on = is_passed_on_ && state == CallState::held && health_.uploading_at(to_) > moved_at_;
  const bool is_upload = state == CallState::sending || moves_on;
  if (!is_upload && (state != CallState::receiving || age > kReceivingMax)) return;
  REACHED_IF(age > timeout_, "call outlasts its timeout while its bytes move");
  if (is_put_ && is_upload) ++runtime_.counts().of(kSlowUploadWaits);
  // A transfer may pause for as long as it has lasted. So a node that dies on a fast link is still missed soon.
  const auto pause = std::min(age, kPauseMax);
  moved_at_ = now;
  until_ = std::max(until_, now + std::max(pause, std::min(timeout_, kPauseMax)));
  health_.note_progress(to_, now + pause, state);
}

bool CallWatch::has_better_way() const {
  if (is_ping_ || !health_.has_faults()) return false;
  return health_.relay_for(to_) || health_.drops_large(to_) || (has_other_holders_ && health_.is_link_broken(to_)) ||
         (leaves_slow_node_ && health_.is_slow(to_));
}

}  // namespace chordfs
