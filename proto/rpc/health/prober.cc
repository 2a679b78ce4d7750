#include "proto/rpc/health/prober.h"

#include <algorithm>

#include "proto/base/at_end.h"
#include "proto/base/reached.h"
#include "proto/rpc/health/call_watch.h"
#include "proto/rpc/health/relay.h"

namespace chordfs {

namespace {
constexpr Duration kPingPatienceMax = 2s, kRelayPatience = 1s, kProbePauseFirst = 100ms, kProbePauseMax = 1s;
/// This fills a jumbo frame.
constexpr std::size_t kFullSizeBytes = 9216;
/// A long round trip may mean a full queue, which drops large packets more often than small ones.
constexpr int kRoundTripsPerSizeTest = 100;
/// TCP has connected or failed by the first of these.
constexpr Duration kSizeTestTimeoutMin = 1200ms, kSizeTestTimeoutMax = 8s;
constexpr Duration kUnqueuedRoundTripMax = 20ms;
constexpr std::size_t kRelaysTriedFirst = 3;
}  // namespace

Bytes ping_payload(std::size_t bytes) {
  return bytes == 0 ? Bytes() : Bytes::take(std::string(std::min(bytes, kPingBytesMax), '\0'));
}

Request ping_request(const Uuid& ring, std::size_t bytes, std::size_t reply_bytes) {
  Request request{.header = {}, .payload = ping_payload(bytes)};
  request.header.set_ring(ring.bytes());
  request.header.mutable_ping()->set_reply_bytes(static_cast<std::uint32_t>(reply_bytes));
  return request;
}

void Prober::start(const Endpoint& node) {
  if (ring_.empty() || tasks_.stopping()) return health_.probe_ended(node);
  tasks_.spawn("probe a node", run(node));
}

awaitable<void> Prober::run(Endpoint node) {
  const AtEnd ended([&] { health_.probe_ended(node); });
  for (Duration pause{};; pause = std::clamp(2 * pause, kProbePauseFirst, kProbePauseMax)) {
    co_await runtime_.sleep(runtime_.jitter(pause));
    const bool was_whole = pause == 0s || !health_.is_link_broken(node);
    co_await test_link(node, was_whole ? kPingPatience : kPingPatienceMax);
    if (health_.is_link_broken(node)) co_await find_relay(node, was_whole);
    if (!health_.needs_probe(node)) co_return;
  }
}

awaitable<Result<Reply>> Prober::call(Endpoint to, Request request, Duration timeout) {
  CallWatch watch(runtime_, health_, to, request.header, timeout);
  co_return co_await network_.call_while(to, std::move(request), timeout, watch.callback());
}

awaitable<void> Prober::test_link(Endpoint node, Duration patience) {
  const auto sent = runtime_.now();
  health_.ping_sent(node);
  const auto reply = co_await call(node, ping_request(ring_), patience);
  if (!reply) {
    health_.failed(node, sent);
    co_return;
  }
  health_.heard(node, reply->header);
  health_.note_round_trip(node, sent);
  // A node that refuses pings closes the connection on a payload.
  if (!reply->header.has_ping()) health_.size_test_ended(node, true);
  if (!health_.needs_size_test(node)) co_return;
  const auto timeout =
      std::min(kSizeTestTimeoutMin + kRoundTripsPerSizeTest * (runtime_.now() - sent), kSizeTestTimeoutMax);
  const auto began = runtime_.now();
  const auto large = co_await call(node, ping_request(ring_, kFullSizeBytes, kFullSizeBytes), timeout);
  // An earlier failure has another cause, such as a lack of descriptors.
  if (!large && runtime_.now() - began < kSizeTestTimeoutMin) co_return;
  health_.size_test_ended(node, large.has_value());
  // The node keeps its arcs until it has a verdict too. Two verdicts in a row would take longer than a recall waits.
  if (large || health_.drops_large(node) || began - sent >= kUnqueuedRoundTripMax) co_return;
  auto request = ping_request(ring_, kEmptyTestBytes);
  request.header.mutable_ping()->set_wants_size_test(true);
  std::ignore = co_await call(node, std::move(request), kPingPatience);
}

/// Most silent nodes are dead, so only the first round tries several relays.
awaitable<void> Prober::find_relay(Endpoint node, bool is_first) {
  auto relays = health_.possible_relays(node);
  std::erase(relays, self_);
  if (relays.empty()) co_return;
  const auto present = health_.relay_for(node);
  if (!is_first) std::swap(relays.front(), relays[runtime_.below(relays.size())]);
  relays.resize(std::min(relays.size(), is_first ? kRelaysTriedFirst : 1));
  if (present) relays.insert(relays.begin(), *present);
  const auto bytes = health_.drops_large(node) ? kFullSizeBytes : 0;
  for (const auto& relay : relays) {
    if (!health_.is_link_broken(node)) break;
    auto request = wrap_for_relay(node, ping_request(ring_, bytes, bytes), kPingPatience);
    auto called = co_await call(relay, std::move(request), kRelayPatience);
    if (!called && relay == present) health_.check(relay);
    const auto reply = answered(unwrap_reply(node, std::move(called)));
    if (!reply) continue;
    REACHED("broken link gets a relay");
    health_.heard(node, reply->header);
    health_.set_relay(node, relay);
    co_return;
  }
  if (!health_.is_moving(node)) health_.set_relay(node, std::nullopt);
}

}  // namespace chordfs
