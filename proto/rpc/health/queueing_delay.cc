#include "proto/rpc/health/queueing_delay.h"

#include <algorithm>
#include <utility>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
constexpr Duration kHighDelay = 40ms, kDelayCountedMax = 500ms;
/// A process that backs off takes few samples.
constexpr Duration kDelayKeptFor = 8s;
constexpr int kDelaySamples = 8;
}  // namespace

void QueueingDelay::add(const Endpoint& node, Duration delay, Time sent, Time now) {
  if (now > std::exchange(sampled_at_, now) + 2 * kDelayKeptFor) mean_ = {};
  const bool is_late = delay > kHighDelay;
  if (is_late && std::exchange(last_late_, node) == node) return;
  if (mean_ <= kHighDelay) high_since_ = now;
  // A few very late replies must not pass for a general delay.
  mean_ += (std::min({delay, 2 * mean_ + 3 * kHighDelay, kDelayCountedMax}) - mean_) / kDelaySamples;
  if (!is_late || sent <= high_since_) return;
  REACHED("replies of several nodes are late");
  confirmed_ = mean_;
  confirmed_at_ = now;
}

Duration QueueingDelay::get(Time now) const {
  return now < confirmed_at_ + kDelayKeptFor ? confirmed_ : Duration();
}

}  // namespace chordfs
