#include "proto/rpc/health/routing_transport.h"

#include "proto/rpc/health/call_watch.h"
#include "proto/rpc/health/relay.h"

namespace chordfs {

namespace {
constexpr Duration kQuickReplyMax = 5ms;

bool is_answered_from_memory(const wire::Request& request) {
  return request.has_find() || request.has_neighbours() || request.has_arc_view() || request.has_ring_info();
}
}  // namespace

RoutingTransport::RoutingTransport(Runtime& runtime, Transport& network)
    : runtime_(runtime),
      network_(network),
      health_(runtime, [this](const Endpoint& node) { prober_.start(node); }),
      prober_(runtime, network, health_) {}

Result<std::optional<Endpoint>> RoutingTransport::route(const Endpoint& to, const wire::Request& request) {
  if (!health_.has_faults()) return std::optional<Endpoint>();
  health_.note_use(to);
  if (auto relay = health_.relay_for(to); relay && !request.has_relay()) return relay;
  // If heartbeats went on, a node that cannot work would keep its arcs. While it still has them, a mount that stopped
  // renewing would lose its delegations.
  if (health_.drops_large(to) && !is_renewal(request))
    return {Errc::unreachable,
            "only small packets reach " + to.text() + ": check the MTU of both machines and switch ports"};
  if (request.has_relay() && health_.is_link_broken(to)) return {Errc::unreachable, to.text() + " does not answer"};
  return std::optional<Endpoint>();
}

awaitable<Result<Reply>> RoutingTransport::call(Endpoint to, Request request, Duration timeout) {
  CO_TRY(const auto relay, route(to, request.header));
  if (relay) {
    auto outer = wrap_for_relay(to, std::move(request), std::max<Duration>(timeout, 1ms));
    auto called = co_await call(*relay, std::move(outer), timeout);
    // A full send queue says nothing about the path.
    if (called.code() == Errc::busy) co_return called;
    auto reply = unwrap_reply(to, std::move(called));
    if (reply) health_.heard(to, reply->header);
    if (reply.code() == Errc::unreachable && health_.relay_for(to) == relay) health_.set_relay(to, std::nullopt);
    co_return reply;
  }
  // The reply to a Relay, or the lack of one, tells of its target.
  const bool is_relay = request.header.has_relay();
  const bool is_trivial = is_answered_from_memory(request.header);
  const auto sent = runtime_.now();
  CallWatch watch(runtime_, health_, to, request.header, timeout);
  auto reply = co_await network_.call_while(to, std::move(request), timeout, watch.callback());
  if (reply && !is_relay) health_.heard(to, reply->header);
  // A quick reply of any kind shows how near the node is, and that nothing queues.
  if (reply && (is_trivial || runtime_.now() - sent < kQuickReplyMax)) health_.note_round_trip(to, sent);
  if (reply.code() != Errc::unreachable && reply.code() != Errc::timed_out) co_return reply;
  // A short timeout proves little.
  const bool has_run_out = runtime_.now() - watch.begun() >= timeout;
  if (is_relay || (has_run_out && timeout < kPingPatience))
    health_.check(to);
  else if (reply.code() == Errc::unreachable)
    health_.failed(to, watch.begun());
  else
    health_.timed_out(to, watch.begun());
  co_return reply;
}

void RoutingTransport::post(Endpoint to, Request request) {
  const auto way = route(to, request.header);
  if (!way) return;
  if (const auto& relay = *way) return network_.post(*relay, wrap_for_relay(to, std::move(request), 0s));
  network_.post(std::move(to), std::move(request));
}

void RoutingTransport::on_death(DeathWatch watch) {
  // A firewall may refuse connections to a node that lives.
  network_.on_death([this, watch = std::move(watch)](const Endpoint& node) {
    if (!health_.relay_for(node)) watch(node);
  });
}

}  // namespace chordfs
