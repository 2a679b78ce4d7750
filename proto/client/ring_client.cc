#include "proto/client/ring_client.h"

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

awaitable<Result<std::vector<wire::Status>>> RingClient::quick_walk() {
  // The same call may also wait for a new leader, and a node's failure must delay it by less than 3 s in all.
  constexpr Duration kStragglerWaitMax = 1s;
  return router_.walk({}, kStragglerWaitMax);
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
