#include "proto/rpc/health/peer_health.h"

#include <spdlog/spdlog.h>

#include <algorithm>

#include "proto/base/reached.h"

namespace chordfs {

namespace {
/// So many bytes take about as long as a request without any.
constexpr double kBytesPerRoundTrip = 256U << 10U;
constexpr Duration kTimesKeptFor = 30s, kGapMin = 1ms, kRetryAfterMin = 1s;
constexpr int kFarBehindFactor = 3, kRetryAfterTimes = 20;

constexpr Duration kCheckEvery = 700ms, kSizeTestEvery = 2s, kProbedAfterUseFor = 30s;
constexpr int kSizeTestsForVerdict = 3, kSizeTestShare = 200;
/// A node that was frozen for a moment may answer a relay first. That is no fault of the link.
constexpr Duration kReportedAfter = 5s;
constexpr Duration kSlowLinkSilenceMax = 3s, kSlowNodeSizeTestEvery = 5min;
constexpr Duration kCongestedFor = 5s, kCheckWhileMovingEvery = 1500ms, kQueuedRoundTripMin = 50ms;
constexpr int kFaultsReportedMax = 16;
/// The path to a node may become longer for good.
constexpr Duration kQuickestKeptFor = 10min;

double scale_of(std::size_t bytes) {
  return 1 + static_cast<double>(bytes) / kBytesPerRoundTrip;
}
}  // namespace

void TransferTimes::add(std::size_t bytes, Duration took, Time now) {
  times_.at(added_++ % times_.size()) = std::chrono::duration_cast<Duration>(took / scale_of(bytes));
  added_at_ = now;
  retry_at_ = now + std::max(kRetryAfterMin, kRetryAfterTimes * std::min(took, kTimesKeptFor / 4));
}

std::optional<Duration> TransferTimes::expected(std::size_t bytes, Time now) const {
  if (added_ == 0 || now > added_at_ + kTimesKeptFor) return std::nullopt;
  return std::chrono::duration_cast<Duration>(std::ranges::max(times()) * scale_of(bytes));
}

bool TransferTimes::is_far_behind(const TransferTimes& other, Time now) const {
  const auto usual = other.expected(0, now);
  return usual && added_ >= times_.size() && std::ranges::min(times()) > kFarBehindFactor * *usual + kGapMin;
}

bool TransferTimes::take_retry(Time now) {
  if (now < retry_at_) return false;
  retry_at_ = now + kTimesKeptFor;
  return true;
}

PeerHealth::Peer& PeerHealth::at(const Endpoint& node) {
  if (peers_.size() >= kPeersMax && !peers_.contains(node))
    std::erase_if(peers_, [this](const auto& one) { return !probed_.contains(one.first); });
  return peers_[node];
}

const PeerHealth::Peer& PeerHealth::of(const Endpoint& node) const {
  static const Peer kUnknown{};
  const auto found = peers_.find(node);
  return found == peers_.end() ? kUnknown : found->second;
}

// ---- What callers have seen ----

void PeerHealth::heard(const Endpoint& node, const wire::Reply& reply) {
  auto& peer = at(node);
  if (!reply.is_relayed()) {
    peer.heard_at = runtime_.now();
    peer.unanswered_since.reset();
    peer.has_timed_out = peer.has_failed = false;
    if (!peer.drops_large_since) peer.relay.reset();
  }
  if (reply.has_ping()) {
    peer.zone = reply.ping().zone();
    peer.absent_since.erase(reply.ping().peer().node());
    if (reply.ping().is_uploading()) peer.uploading_at = runtime_.now();
  }
  if (peer.is_slow != reply.is_slow()) note_slow(node, reply.is_slow());
}

void PeerHealth::note_round_trip(const Endpoint& node, Time sent) {
  auto& peer = at(node);
  const auto now = runtime_.now();
  if (now - sent <= peer.quickest || now > peer.quickest_at + kQuickestKeptFor) {
    peer.quickest = now - sent;
    peer.quickest_at = now;
  }
  if (!peer.is_slow) queueing_delay_.add(node, now - sent - peer.quickest, sent, now);
}

void PeerHealth::probe(const Endpoint& node) {
  at(node).used_at = runtime_.now();
  if (probed_.insert(node).second) probe_(node);
}

void PeerHealth::check(const Endpoint& node) {
  if (runtime_.now() >= of(node).pinged_at + (is_moving(node) ? kCheckWhileMovingEvery : kCheckEvery)) probe(node);
}

void PeerHealth::timed_out(const Endpoint& node, Time asked) {
  auto& peer = at(node);
  if (peer.heard_at > asked) return check(node);
  peer.has_timed_out = true;
  probe(node);
}

void PeerHealth::failed(const Endpoint& node, Time asked) {
  auto& peer = at(node);
  if (peer.heard_at > asked) return check(node);
  peer.unanswered_since = peer.unanswered_since.value_or(asked);
  if (!std::exchange(peer.has_failed, true)) spdlog::debug("{} does not answer", node.text());
  // No slow link explains a refusal, which comes at once, or seconds without any byte.
  if (runtime_.now() - asked < kSlowCallAfter || runtime_.now() - *peer.unanswered_since >= kSlowLinkSilenceMax)
    peer.moving_until = Time::min();
  if (!probed_.contains(node)) probe(node);
}

void PeerHealth::note_absent(const wire::Peer& node) {
  at(endpoint_of(node)).absent_since.try_emplace(node.node(), runtime_.now());
  probe(endpoint_of(node));
}

void PeerHealth::note_progress(const Endpoint& node, Time until, CallState direction) {
  auto& peer = at(node);
  peer.moving_until = std::max(peer.moving_until, until);
  if (peer.unanswered_since) peer.unanswered_since = runtime_.now();
  if (direction == CallState::sending) {
    uploading_until_ = std::max(uploading_until_, until);
    uploaded_at_ = runtime_.now();
  }
  if (direction != CallState::receiving && !peer.is_slow)
    congested_until_ = std::max({congested_until_, until, runtime_.now() + kCongestedFor});
}

void PeerHealth::note_unheard(const std::string& node, Duration holds_for) {
  const auto now = runtime_.now();
  std::erase_if(unheard_until_, [now](const auto& one) { return one.second <= now; });
  if (unheard_until_.size() < kPeersMax) unheard_until_[node] = now + holds_for;
}

void PeerHealth::note_slow(const Endpoint& node, bool is_slow) {
  at(node).is_slow = is_slow;
  if (is_slow) probe(node);
}

// ---- Verdicts ----

std::optional<Time> PeerHealth::broken_since(const Peer& peer) const {
  if (peer.drops_large_since) return peer.drops_large_since;
  return peer.has_failed && runtime_.now() >= peer.moving_until ? peer.unanswered_since : std::nullopt;
}

std::optional<Duration> PeerHealth::silent_for(const wire::Peer& node) {
  if (!has_faults()) return std::nullopt;
  const auto address = endpoint_of(node);
  auto& peer = at(address);
  auto since = relay_for(address) ? std::nullopt : broken_since(peer);
  if (const auto absent = peer.absent_since.find(node.node()); absent != peer.absent_since.end())
    since = absent->second;
  if (since || peer.is_slow) peer.used_at = runtime_.now();
  return since.transform([this](Time at) { return runtime_.now() - at; });
}

bool PeerHealth::is_suspect(const Endpoint& node) const {
  const auto& peer = of(node);
  return ((peer.has_timed_out && !is_moving(node)) || broken_since(peer)) && !relay_for(node);
}

std::vector<Endpoint> PeerHealth::suspects() const {
  std::vector<Endpoint> nodes;
  std::ranges::copy_if(probed_, std::back_inserter(nodes), [this](const Endpoint& node) { return is_suspect(node); });
  return nodes;
}

std::optional<Duration> PeerHealth::pinged_for(const Endpoint& node) const {
  if (is_moving(node) || relay_for(node)) return std::nullopt;
  return of(node).unanswered_since.transform([this](Time at) { return runtime_.now() - at; });
}

bool PeerHealth::is_unheard(const std::string& node) const {
  const auto found = unheard_until_.find(node);
  return found != unheard_until_.end() && runtime_.now() < found->second;
}

std::vector<std::string> PeerHealth::unheard() const {
  std::vector<std::string> nodes;
  for (const auto& [node, until] : unheard_until_)
    if (runtime_.now() < until) nodes.push_back(node);
  return nodes;
}

bool PeerHealth::is_moving(const Endpoint& node) const {
  return runtime_.now() < of(relay_for(node).value_or(node)).moving_until;
}

bool PeerHealth::is_in_own_zone(const Endpoint& node) {
  if (zone_.empty()) return false;
  if (!of(node).zone) check(node);
  return of(node).zone == zone_;
}

void PeerHealth::add_faults(google::protobuf::RepeatedPtrField<wire::LinkFault>& faults) const {
  for (const auto& node : probed_) {
    const auto& peer = of(node);
    const auto relay = relay_for(node);
    // Without a relay or a small reply, nothing shows that the node lives.
    const bool is_size = peer.drops_large_since && !peer.has_failed;
    const bool is_broken = relay && runtime_.now() >= peer.relayed_since + kReportedAfter;
    if ((!is_size && !is_broken) || faults.size() >= kFaultsReportedMax) continue;
    auto& fault = *faults.Add();
    fault.set_kind(is_size ? wire::LinkFault::DROPS_LARGE : wire::LinkFault::BROKEN);
    fault.set_to(node.text());
    if (relay) fault.set_relay(relay->text());
  }
}

// ---- Paths ----

std::optional<Endpoint> PeerHealth::relay_for(const Endpoint& node) const {
  const auto& relay = of(node).relay;
  return relay && !is_link_broken(*relay) ? relay : std::nullopt;
}

void PeerHealth::note_use(const Endpoint& node) {
  auto& peer = at(node);
  // A former identity is probed only for those who ask about it.
  if (peer.absent_since.empty() || peer.has_failed || peer.drops_large_since) peer.used_at = runtime_.now();
  // The fault may be at this machine's own port. Then it must fall silent for all, so that it is replaced.
  if (peer.size_tested_at < dropped_large_at_) check(node);
}

// ---- For the Prober ----

void PeerHealth::ping_sent(const Endpoint& node) {
  auto& peer = at(node);
  peer.pinged_at = runtime_.now();
  peer.unanswered_since = peer.unanswered_since.value_or(peer.pinged_at);
}

bool PeerHealth::needs_size_test(const Endpoint& node) const {
  const auto& peer = of(node);
  const auto now = runtime_.now();
  // Behind this process's own queue large packets are late or lost anyway.
  const bool is_queued = is_congested() && peer.heard_at > peer.pinged_at + kQueuedRoundTripMin;
  if (is_queued && !peer.has_stalled && !peer.drops_large_since) return false;
  // On a thin link the tests must not take the place of the data.
  const auto pause = std::max(peer.is_slow ? kSlowNodeSizeTestEvery : kSizeTestEvery,
                              kSizeTestShare * (peer.heard_at - peer.pinged_at));
  return peer.failed_size_tests > 0 || (now >= peer.moving_until && now >= peer.size_tested_at + pause);
}

void PeerHealth::size_test_ended(const Endpoint& node, bool has_passed) {
  auto& peer = at(node);
  const auto now = peer.size_tested_at = runtime_.now();
  if (has_passed || now < peer.moving_until) {
    peer.failed_size_tests = 0;
    peer.drops_large_since.reset();
    peer.relay.reset();
  } else if (!peer.drops_large_since && ++peer.failed_size_tests == kSizeTestsForVerdict) {
    REACHED("link drops large messages");
    spdlog::debug("only small packets reach {}", node.text());
    peer.drops_large_since = dropped_large_at_ = now;
  }
}

std::vector<Endpoint> PeerHealth::possible_relays(const Endpoint& node) const {
  std::vector<Endpoint> nodes;
  for (const auto& [other, peer] : peers_)
    if (other != node && !broken_since(peer)) nodes.push_back(other);
  std::ranges::sort(nodes, std::greater(), [this](const Endpoint& one) {
    const auto& peer = of(one);
    return std::tuple(!peer.is_slow && !peer.has_timed_out, peer.heard_at, one);
  });
  return nodes;
}

void PeerHealth::set_relay(const Endpoint& node, std::optional<Endpoint> relay) {
  auto& peer = at(node);
  if (!peer.relay) peer.relayed_since = runtime_.now();
  peer.relay = broken_since(peer) ? std::move(relay) : std::nullopt;
}

bool PeerHealth::needs_probe(const Endpoint& node) const {
  const auto& peer = of(node);
  const bool has_fault = peer.unanswered_since || peer.has_timed_out || peer.failed_size_tests > 0 || peer.is_slow ||
                         !peer.absent_since.empty();
  return has_fault && runtime_.now() < peer.used_at + kProbedAfterUseFor;
}

void PeerHealth::probe_ended(const Endpoint& node) {
  static_cast<Faults&>(at(node)) = {};
  probed_.erase(node);
}

}  // namespace chordfs
