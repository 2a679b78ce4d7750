#include "daemon/node/cluster/self_check.h"

#include <algorithm>

#include "proto/base/reached.h"
#include "proto/base/tunable.h"

namespace chordfs {

namespace {
constexpr Duration kLagSampleEvery = 200ms, kSelfCheckEvery = 500ms, kTestEvery = 2s, kTestTimeout = 2s,
                   kRateKeptFor = 60s;
/// A port that has fallen back to 100 Mbit/s stays below this, in bytes a second.
constexpr std::uint64_t kFastRate = 16'000'000, kRateMax = 1'000'000'000;
/// A link with less traffic is idle, and is not tested.
TUNABLE(std::uint64_t, kLinkInUseRate, 64'000, 4000);
constexpr int kSlowFactor = 6;
/// Among links that are all slower than this, the results differ mostly by chance.
constexpr std::uint64_t kComparedRateMin = 4'000'000;
constexpr Duration kStarvedLagMin = 15ms;
constexpr std::size_t kRecentSamples = 3;
constexpr int kLateSamplesMin = 2;
/// A sound hard disk is faster, so it is no fault beside SSDs.
constexpr Duration kSickSyncMin = 70ms;
/// Other programs often share the first disk. A quick sync within this time shows that it was only their burst.
constexpr Duration kDiskBurstMax = 2500ms;
constexpr std::size_t kTestBytesFirst = 32U << 10, kTestBytesMax = 512U << 10;
/// A transfer of this length is long enough to be timed.
constexpr Duration kTimedMin = 60ms;
/// TCP's slow start needs about so many round trips for the last step.
constexpr int kSlowStartRounds = 4;
constexpr std::size_t kPeersComparedMin = 2, kPeersComparedMax = 3;
constexpr int kRoundsForSlowNode = 2, kUnsureRoundsMax = 3, kTestsForSlowLink = 3;
/// Tests take at most one of so many parts of a thin link's time, and less while no peer has a faster one.
constexpr int kTestShare = 40, kThinRingTestShare = 400;
/// A node that is slow only under load would otherwise take its arcs back again and again.
constexpr Duration kHoldMin = 10s, kHoldMax = 160s;

std::uint64_t rate_of(std::uint64_t bytes, Duration took) {
  return std::min(static_cast<std::uint64_t>(static_cast<double>(bytes) / (std::max<Duration>(took, 1us) / 1.0s)),
                  kRateMax);
}

std::uint64_t microseconds_in(Duration time) {
  return static_cast<std::uint64_t>(time / 1us);
}

bool is_far_below(std::uint64_t rate, std::uint64_t other) {
  return rate < kFastRate && std::max(rate * kSlowFactor, kComparedRateMin) < other;
}
}  // namespace

SelfCheck::SelfCheck(RingClient& client, Transport& transport, const RosterWatch& roster, Endpoint self,
                     std::function<Duration()> sync_time, std::function<void(bool)> changed)
    : runtime_(client.runtime()),
      client_(client),
      transport_(transport),
      roster_(roster),
      self_(std::move(self)),
      sync_time_(std::move(sync_time)),
      changed_(std::move(changed)),
      tasks_(runtime_) {}

void SelfCheck::start() {
  samples_.fill({runtime_.now(), 0s, transport_.traffic()});
  tasks_.spawn("sample lag and traffic", take_samples());
  tasks_.spawn("test this node", run());
}

awaitable<void> SelfCheck::stop() {
  tasks_.stop();
  co_await tasks_.join();
}

awaitable<void> SelfCheck::take_samples() {
  for (;;) {
    // A fixed period could fall in step with that of a CPU quota.
    const auto pause = runtime_.jitter(kLagSampleEvery);
    const auto due = runtime_.now() + pause;
    const auto used = runtime_.cpu_time();
    co_await runtime_.sleep(pause);
    const auto lag = std::max<Duration>(runtime_.now() - due - (runtime_.cpu_time() - used), 0s);
    samples_.at(sampled_++ % kSamples) = {runtime_.now(), lag, transport_.traffic()};
  }
}

Duration SelfCheck::lag() const {
  auto samples = samples_;
  std::ranges::sort(samples, {}, &Sample::lag);
  return samples[kSamples / 2].lag;
}

bool SelfCheck::is_starved() const {
  // The median of all samples shows a new load only after seconds.
  int late_samples = 0;
  for (std::size_t age = 1; age <= kRecentSamples; ++age)
    if (samples_.at((sampled_ + kSamples - age) % kSamples).lag >= kStarvedLagMin) ++late_samples;
  return lag() >= kStarvedLagMin || late_samples >= kLateSamplesMin;
}

NetworkTraffic SelfCheck::traffic_rates() const {
  const auto& earlier = samples_.at((sampled_ + kSamples / 2) % kSamples);
  const auto now = transport_.traffic();
  const auto passed = runtime_.now() - earlier.at;
  return {rate_of(now.sent - earlier.traffic.sent, passed), rate_of(now.received - earlier.traffic.received, passed)};
}

awaitable<void> SelfCheck::run() {
  for (;;) {
    co_await runtime_.sleep(runtime_.jitter(kSelfCheckEvery));
    co_await test_cpu_and_disk();
    const auto rates = traffic_rates();
    const bool is_in_doubt =
        slow_rounds_ > 0 || std::ranges::any_of(links_, [](const auto& one) { return one.second.slow_tests > 0; });
    if (runtime_.now() >= test_at_ &&
        (is_in_doubt || is_asked_for_rate_ || std::max(rates.sent, rates.received) >= kLinkInUseRate))
      co_await test_links();
    update_verdict();
  }
}

/// Returns the nodes of other machines that answer directly, beginning with another one each time.
std::vector<Endpoint> SelfCheck::next_peers() {
  std::vector<Endpoint> peers;
  for (const auto& node : roster_.known().nodes())
    if (auto at = endpoint_of(node.peer()); node.state() <= wire::Roster::LEAVING && at != self_ &&
                                            !transport_.is_local(at) && !client_.health().is_link_broken(at) &&
                                            !client_.health().is_slow(at))
      peers.push_back(std::move(at));
  if (!peers.empty()) std::ranges::rotate(peers, peers.begin() + static_cast<std::ptrdiff_t>(++turn_ % peers.size()));
  return peers;
}

awaitable<void> SelfCheck::test_cpu_and_disk() {
  if (sync_time_() < kSickSyncMin) disk_sound_at_ = runtime_.now();
  const auto own_lag = lag() < kStarvedLagMin ? 0 : microseconds_in(lag());
  const auto own_sync = runtime_.now() < disk_sound_at_ + kDiskBurstMax ? 0 : microseconds_in(sync_time_());
  auto peers = own_lag + own_sync > 0 ? next_peers() : std::vector<Endpoint>();
  peers.resize(std::min(peers.size(), kPeersComparedMax));
  std::size_t better_cpus = 0, better_disks = 0;
  for (const auto& peer : peers) {
    const auto reply = co_await client_.call(peer, ping_request(client_.ring()), kTestTimeout);
    // A lost ping does not show that this disk has recovered.
    if (!reply && own_sync > 0 && found_.sync_microseconds() > 0) co_return;
    if (!reply) break;
    const auto& its = reply->header.ping();
    if (its.has_lag_microseconds() && its.lag_microseconds() < own_lag / kSlowFactor) ++better_cpus;
    if (its.has_sync_microseconds() && its.sync_microseconds() < own_sync / kSlowFactor) ++better_disks;
    if (better_cpus + better_disks == 0) break;
  }
  found_.set_lag_microseconds(better_cpus < kPeersComparedMin ? 0 : own_lag);
  found_.set_sync_microseconds(better_disks < kPeersComparedMin ? 0 : own_sync);
}

awaitable<void> SelfCheck::test_links() {
  auto peers = next_peers();
  std::erase_if(links_, [&](const auto& one) { return std::ranges::count(peers, one.first) == 0; });
  const auto doubted =
      std::ranges::find_if(peers, [this](const Endpoint& peer) { return links_[peer].slow_tests > 0; });
  if (doubted != peers.end()) std::rotate(peers.begin(), doubted, doubted + 1);
  peers.resize(std::min(peers.size(), kPeersComparedMax));
  const auto began = runtime_.now();
  std::vector<Measured> all;
  for (const auto& peer : peers) {
    if (auto one = co_await measure(peer)) all.push_back(*std::move(one));
    if (!all.empty() && all.back().rate >= kFastRate) break;
  }
  judge_links(all);
  tested_at_ = runtime_.now();
  const auto is_thin = [](const Measured& one) { return std::max(one.rate, one.peers_rate) < kComparedRateMin; };
  const auto share = !is_slow_ && std::ranges::all_of(all, is_thin) ? kThinRingTestShare : kTestShare;
  const auto pause = std::clamp<Duration>(share * (tested_at_ - began), kTestEvery,
                                          is_slow_ || best_rate_ >= kFastRate ? kHoldMin : kRateKeptFor);
  // A peer may have had no result yet, or only one from before it was busy.
  const bool is_unsure = best_rate_ < kFastRate && (std::ranges::count(all, 0U, &Measured::peers_rate) > 0 ||
                                                    (slow_rounds_ > 0 && slow_rounds_ < kRoundsForSlowNode));
  unsure_rounds_ = is_unsure ? unsure_rounds_ + 1 : 0;
  is_asked_for_rate_ = is_unsure && unsure_rounds_ <= kUnsureRoundsMax;
  test_at_ = tested_at_ + (is_asked_for_rate_ ? kSelfCheckEvery : pause);
}

awaitable<Result<SelfCheck::Measured>> SelfCheck::measure(Endpoint peer) {
  // The first ping may have to connect.
  CO_TRY_VOID(answered(co_await client_.call(peer, ping_request(client_.ring(), kEmptyTestBytes), kTestTimeout)));
  const auto sent = runtime_.now();
  CO_TRY(const auto reply,
         answered(co_await client_.call(peer, ping_request(client_.ring(), kEmptyTestBytes), kTestTimeout)));
  if (!reply.header.ping().has_lag_microseconds()) co_return Error{Errc::not_supported, "the node is older than 0.5"};
  const auto took = runtime_.now() - sent;
  const auto round_trip = links_[peer].round_trip = std::min(links_[peer].round_trip, took);
  Measured measured{.peer = peer, .rate = kRateMax, .peers_rate = reply.header.ping().link_bytes_per_second()};
  for (const bool is_inbound : {false, true}) {
    CO_TRY(const auto rate, co_await measure_one_way(peer, is_inbound, std::max(took, kSlowStartRounds * round_trip)));
    measured.rate = std::min(measured.rate, rate);
    measured.is_inbound = is_inbound;
    if (rate < kFastRate) break;
  }
  if (measured.rate < kFastRate) {
    auto request = ping_request(client_.ring(), kEmptyTestBytes);
    request.header.mutable_ping()->set_wants_speed_test(true);
    std::ignore = co_await client_.call(peer, std::move(request), kTestTimeout);
  }
  co_return measured;
}

awaitable<Result<std::uint64_t>> SelfCheck::measure_one_way(Endpoint peer, bool is_inbound, Duration overhead) {
  for (auto bytes = kTestBytesFirst;; bytes *= 4) {
    auto request = ping_request(client_.ring(), is_inbound ? 0 : bytes, is_inbound ? bytes : 0);
    const auto sent = runtime_.now();
    CO_TRY_VOID(answered(co_await client_.call(peer, std::move(request), kTestTimeout)));
    // The overhead may be that of a lost packet.
    const auto took = std::max(runtime_.now() - sent - overhead, (runtime_.now() - sent) / 8);
    if (took >= kTimedMin || bytes >= kTestBytesMax) co_return rate_of(bytes, took);
  }
}

void SelfCheck::judge_links(const std::vector<Measured>& all) {
  const auto best = all.empty() ? Measured() : std::ranges::max(all, {}, &Measured::rate);
  const auto peers_rate = all.empty() ? 0 : std::ranges::min(all, {}, &Measured::peers_rate).peers_rate;
  best_rate_ = best.rate;
  for (const auto& one : all) {
    auto& link = links_[one.peer];
    link.rate = one.rate;
    if (one.peers_rate == 0 && one.rate < kFastRate) continue;
    link.slow_tests = is_far_below(one.rate, std::min(best.rate, one.peers_rate)) ? link.slow_tests + 1 : 0;
  }
  if (best.rate < kFastRate && peers_rate == 0 && all.size() >= kPeersComparedMin && unsure_rounds_ < kUnsureRoundsMax)
    return;
  const auto traffic = traffic_rates();
  const auto rate = std::max(best.rate, best.is_inbound ? traffic.received : traffic.sent);
  // A process without a CPU cannot time its link.
  const bool is_slow = all.size() >= kPeersComparedMin && is_far_below(rate, peers_rate) && !is_starved();
  slow_rounds_ = is_slow ? std::min(slow_rounds_ + 1, kRoundsForSlowNode) : 0;
  found_.set_link_bytes_per_second(slow_rounds_ == kRoundsForSlowNode ? std::max<std::uint64_t>(rate, 1) : 0);
  found_.set_peers_bytes_per_second(slow_rounds_ == kRoundsForSlowNode ? peers_rate : 0);
}

void SelfCheck::update_verdict() {
  const auto now = runtime_.now();
  if (found_.link_bytes_per_second() > 0 || found_.lag_microseconds() > 0) {
    if (now >= found_at_ + hold_) hold_ = now < found_at_ + 2 * kHoldMax ? std::min(2 * hold_, kHoldMax) : kHoldMin;
    found_at_ = now;
    cause_ = found_;
  }
  // A disk is timed alone, so its verdict does not depend on the load, and needs no hold.
  const bool is_held = now < found_at_ + hold_, is_slow = is_held || found_.sync_microseconds() > 0;
  if (!is_held) cause_ = found_;
  REACHED_IF(is_slow, "node declares itself slow");
  if (std::exchange(is_slow_, is_slow) != is_slow) changed_(is_slow);
}

void SelfCheck::answer(wire::PingReply& reply, const wire::PingRequest& request) {
  const auto now = runtime_.now();
  if (request.wants_size_test()) {
    // A ring that is not upgraded from version 0.2 has no roster.
    const auto peers = roster_.known().nodes().empty() ? client_.health().possible_relays(self_) : next_peers();
    for (const auto& peer : peers) client_.health().check(peer);
  }
  // Only a fast result can put the asker in the wrong, so a slow one stays for long. Even a recent fast one may be from
  // before all links became slow.
  if (request.wants_speed_test() &&
      now >= (best_rate_ > kComparedRateMin ? rate_dropped_at_ + 2 * kTestEvery : tested_at_ + 10 * kRateKeptFor)) {
    best_rate_ = 0;
    rate_dropped_at_ = now;
    is_asked_for_rate_ = true;
    test_at_ = now;
  }
  reply.set_link_bytes_per_second(best_rate_);
  reply.set_lag_microseconds(microseconds_in(lag()));
  if (const auto time = sync_time_(); time > 0s) reply.set_sync_microseconds(microseconds_in(time));
}

void SelfCheck::add_work(wire::NodeWork& work) const {
  if (is_slow_) *work.mutable_slowness() = cause_;
  for (const auto& [peer, link] : links_) {
    if (link.slow_tests < kTestsForSlowLink) continue;
    auto& fault = *work.add_link_faults();
    fault.set_kind(wire::LinkFault::SLOW);
    fault.set_to(peer.text());
    fault.set_bytes_per_second(link.rate);
  }
}

}  // namespace chordfs
