#include "proto/client/ring_client.h"

#include "proto/rpc/endpoint.h"

namespace chordfs {

RingClient::RingClient(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via)
    : router_(runtime, transport, via,
              {.prepare = [this](Request& request, const Endpoint& node) { session_.name_lease(request, node); },
               .replied = [this](const wire::Reply& reply) { blocks_.learn(reply); },
               .peers_changed = [this] { session_.facts_changed(); },
               .timeout = [this] { return timeout(); }}) {}

awaitable<void> RingClient::stop() {
  session_.cancel();
  blocks_.cancel();
  router_.cancel();
  co_await session_.join();
  co_await blocks_.join();
  co_await router_.join();
}

awaitable<Result<std::vector<wire::Status>>> RingClient::walk(bool with_blocks) {
  wire::StatusRequest request;
  request.set_blocks(with_blocks);
  return router_.walk(std::move(request));
}

awaitable<Result<RingSpace>> RingClient::recent_space(ClassNumber storage_class) {
  // The same call may also wait for a new leader, and a node's failure must delay it by less than 3 s in all.
  constexpr Duration kLeaderWaitMax = 500ms, kStragglerWaitMax = 1s;
  if (const auto leader = space_from_ ? space_from_ : router_.leader_of(0); leader && !health().is_suspect(*leader)) {
    Request request;
    request.header.mutable_space()->set_storage_class(storage_class);
    const auto reply = answered(co_await router_.call(*leader, std::move(request), kLeaderWaitMax));
    if (reply) co_return RingSpace{reply->header.ring_space().total(), reply->header.ring_space().free()};
  }
  CO_TRY(const auto nodes, co_await router_.walk({}, kStragglerWaitMax));
  for (const auto& node : nodes)
    if (!node.arcs().empty() && node.arcs(0).arc() == 0 && node.arcs(0).has_leader())
      space_from_ = endpoint_of(node.arcs(0).leader());
  co_return space_of(nodes, storage_class);
}

awaitable<Result<std::vector<wire::Status>>> RingClient::walk_with_placement(bool with_blocks) {
  wire::StatusRequest request;
  request.set_blocks(with_blocks);
  request.set_placement(true);
  return router_.walk(std::move(request));
}

void RingClient::resume(const SessionFacts& facts, std::uint64_t generation) {
  number_blocks_for(generation);
  router_.resume(facts);
  session_.resume(facts, generation);
}

}  // namespace chordfs
