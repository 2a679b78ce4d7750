// This part of the Node helps others to test their links, and to get around a broken one.
#include "daemon/node/blocks/block_service.h"
#include "daemon/node/cluster/self_check.h"
#include "daemon/node/node.h"
#include "proto/base/reached.h"
#include "proto/rpc/health/relay.h"
#include "proto/wire/times.h"

namespace chordfs {

namespace {
constexpr std::size_t kChainedBytesMax = 32U << 20;
}

awaitable<Reply> Node::ping(Request request) {
  auto reply = co_await ring_->handle(request.header);
  if (!reply.header.has_ping()) co_return reply;
  reply.payload = ping_payload(request.header.ping().reply_bytes());
  reply.header.mutable_ping()->set_is_uploading(routing_.health().is_uploading());
  if (self_check_) self_check_->answer(*reply.header.mutable_ping(), request.header.ping());
  co_return reply;
}

bool Node::is_in_ring(const Endpoint& node) const {
  const auto is_it = [&](const wire::Peer& peer) { return peer.port() == node.port && peer.host() == node.host; };
  return std::ranges::any_of(roster_->known().nodes(), is_it, &wire::Roster::Node::peer) ||
         std::ranges::any_of(ring_->known_peers(), is_it);
}

awaitable<Reply> Node::relay(Request request, Sender sender) {
  auto& relay = *request.header.mutable_relay();
  const auto& carried = relay.request();
  if (!serving_) co_return error_reply({Errc::busy, "this node is starting"});
  // Keys travel only over a connection whose other end the sender has checked itself.
  if (carried.has_relay() || carried.has_enrol() || carried.has_secure())
    co_return error_reply({Errc::bad_message, "this request cannot be relayed"});
  if (relay.has_origin()) {
    // Raft's messages have no replies, so nothing else would show that the way back is broken too.
    if (carried.has_raft() && origin_of(relay, sender).role == Role::node)
      routing_.health().check(endpoint_of(carried.raft().from()));
    auto reply =
        co_await handle({std::move(*relay.mutable_request()), std::move(request.payload)}, origin_of(relay, sender));
    reply.header.set_is_relayed(true);
    co_return reply;
  }
  auto to = endpoint_of(relay.to());
  if (!is_in_ring(to)) co_return error_reply({Errc::not_found, to.text() + " is no node of this ring"});
  REACHED("request is relayed");
  ++runtime_.counts().of("relayed requests");
  set_origin(relay, sender);
  request.header.set_ring(ring_id_.bytes());
  const auto timeout = wire::from_milliseconds(relay.timeout_milliseconds());
  if (timeout == 0s) {
    // No call would account for its memory.
    if (sender.role != Role::node || !request.payload.empty())
      co_return error_reply({Errc::bad_message, "only the one-way messages of nodes are relayed"});
    transport_.post(std::move(to), std::move(request));
    co_return Reply();
  }
  std::size_t chained = 0;
  const AtEnd sent([&] { chained_bytes_ -= chained; });
  if (const auto& put = carried.put_block(); put.passed_on() && request.payload.empty()) {
    auto get = whole_block(table_in(put), put.block(), Priority::user);
    get.set_here(true);
    auto own = co_await block_service_->get(std::move(get));
    if (!own) co_return error_reply(own.error());
    if (chained_bytes_ >= kChainedBytesMax)
      co_return error_reply({Errc::busy, "this node is passing on too many blocks"});
    chained_bytes_ += chained = own->payload.size();
    request.payload = std::move(own->payload);
  }
  auto reply = co_await transport_.call(std::move(to), std::move(request), timeout);
  co_return reply ? *std::move(reply) : error_reply(reply.error());
}

}  // namespace chordfs
