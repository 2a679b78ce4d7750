#include "proto/client/ring_client.h"

namespace chordfs {

RingClient::RingClient(Runtime& runtime, Transport& transport, const std::vector<Endpoint>& via)
    : router_(runtime, transport, via,
              {.prepare = [this](Request& request, const Endpoint& node) { session_.name_lease(request, node); },
               .peers_changed = [this] { session_.facts_changed(); },
               .waits_for_majorities = [this] { return waits_for_majorities(); }}) {}

awaitable<void> RingClient::stop() {
  session_.cancel();
  router_.cancel();
  co_await session_.join();
  co_await router_.join();
}

void RingClient::resume(const SessionFacts& facts, std::uint64_t generation) {
  number_blocks_for(generation);
  router_.resume(facts);
  session_.resume(facts, generation);
}

}  // namespace chordfs
