#include "proto/client/suspects.h"

#include <algorithm>

#include "proto/rpc/endpoint.h"

namespace chordfs {

namespace {
constexpr Duration kProbeTimeout = 2s, kProbePauseFirst = 100ms, kProbePauseMax = 1s, kProbeKeptFor = 30s;
constexpr Duration kLookAtProbeEvery = 100ms;
}  // namespace

std::optional<Duration> Suspects::silent_for(const wire::Peer& node) {
  if (probes_.empty()) return std::nullopt;
  const auto found = probes_.find({node.node(), endpoint_of(node)});
  if (found == probes_.end()) return std::nullopt;
  auto& probe = found->second;
  probe.asked_about = runtime_.now();
  const auto silence = runtime_.now() - probe.began;
  return probe.has_failed || silence >= kPingPatience ? std::optional(silence) : std::nullopt;
}

std::optional<Duration> Suspects::pinged_for(const wire::Peer& node) const {
  const auto found = probes_.find({node.node(), endpoint_of(node)});
  return found == probes_.end() ? std::nullopt : std::optional(runtime_.now() - found->second.began);
}

Suspects::Probe& Suspects::begin_probe(const wire::Peer& node) {
  const Key key(node.node(), endpoint_of(node));
  const auto [probe, is_new] = probes_.try_emplace(key, Probe{runtime_.now(), runtime_.now()});
  if (is_new) tasks_.spawn("ping a silent node", ping(key));
  return probe->second;
}

awaitable<void> Suspects::ping(Key node) {
  // The first wait keeps the probe alive until begin_probe() has returned it.
  for (Duration pause{};; pause = std::clamp(2 * pause, kProbePauseFirst, kProbePauseMax)) {
    co_await runtime_.sleep(runtime_.jitter(pause));
    Request request;
    request.header.mutable_ping();
    const auto reply = answered(co_await call_(node.second, std::move(request), kProbeTimeout));
    auto& probe = probes_.at(node);
    probe.has_failed = true;
    const bool is_back = reply && reply->header.ping().peer().node() == node.first;
    if (is_back || runtime_.now() > probe.asked_about + kProbeKeptFor) break;
  }
  probes_.erase(node);
}

awaitable<void> Suspects::deliver(Endpoint to, Request request, Duration timeout, OneShot<Result<Reply>> done) {
  done.set(answered(co_await call_(std::move(to), std::move(request), timeout)));
}

awaitable<Result<Reply>> Suspects::call(wire::Peer to, Request request, Duration timeout) {
  const auto silent = [&] { return Error{Errc::unreachable, endpoint_of(to).text() + " does not answer"}; };
  if (has(to)) co_return silent();
  const OneShot<Result<Reply>> done;
  tasks_.spawn("call a node", deliver(endpoint_of(to), std::move(request), timeout, done));
  auto ping_at = runtime_.now() + kPingAfter;
  for (auto wait = kPingAfter; !tasks_.stopping(); wait = kLookAtProbeEvery) {
    if (auto reply = co_await done.wait_for(runtime_, wait)) {
      if (reply->code() != Errc::unreachable && reply->code() != Errc::wrong_ring) co_return *std::move(reply);
      begin_probe(to).has_failed = true;
      co_return silent();
    }
    if (has(to)) co_return silent();
    if (runtime_.now() < ping_at) continue;
    begin_probe(to);
    ping_at = runtime_.now() + kPingPatience;
  }
  co_return Error{Errc::cancelled, "the program is stopping"};
}

}  // namespace chordfs
