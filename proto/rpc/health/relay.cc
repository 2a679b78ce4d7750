#include "proto/rpc/health/relay.h"

#include <fmt/format.h>

#include <algorithm>

namespace chordfs {

Request wrap_for_relay(const Endpoint& to, Request request, Duration timeout) {
  Request outer{.header = {}, .payload = std::move(request.payload)};
  outer.header.set_ring(request.header.ring());
  auto& relay = *outer.header.mutable_relay();
  relay.mutable_to()->set_host(to.host);
  relay.mutable_to()->set_port(to.port);
  const auto milliseconds = std::chrono::ceil<std::chrono::milliseconds>(std::clamp<Duration>(timeout, 0s, 24h));
  relay.set_timeout_milliseconds(static_cast<std::uint32_t>(milliseconds.count()));
  *relay.mutable_request() = std::move(request.header);
  return outer;
}

Result<Reply> unwrap_reply(const Endpoint& to, Result<Reply> reply) {
  if (reply ? reply->header.is_relayed() : reply.code() == Errc::cancelled) return reply;
  const auto failed = answered(std::move(reply));
  const bool may_have_arrived = failed || failed.code() == Errc::timed_out || failed.code() == Errc::cancelled;
  return {may_have_arrived ? Errc::timed_out : Errc::unreachable,
          fmt::format("cannot reach {} through another node: {}", to.text(),
                      failed ? "its reply is malformed" : failed.error().context)};
}

void set_origin(wire::Relay& relay, const Sender& sender) {
  auto& origin = *relay.mutable_origin();
  origin.set_role(std::to_underlying(sender.role));
  origin.set_key(sender.key.bytes());
  origin.set_name(sender.name);
  origin.set_plain(sender.plain);
}

Sender origin_of(const wire::Relay& relay, const Sender& relayed_by) {
  const auto& origin = relay.origin();
  Sender sender{.role = role_of(origin.role()),
                .name = is_member_name(origin.name()) ? origin.name() : "",
                .plain = origin.plain() || relayed_by.plain};
  if (!Uuid::parse(origin.key(), sender.key)) sender.role = Role::none;
  return sender;
}

}  // namespace chordfs
