#include "tools/cli/access/members.h"

#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

awaitable<Result<wire::Answer>> change_members(RingClient& client, wire::Operation operation) {
  co_return accepted(co_await client.operate(0, std::move(operation)));
}

std::string id_of(const wire::Invite& invite) {
  constexpr std::size_t kIdBytes = 4;
  return hex(invite.hash().substr(0, kIdBytes));
}

awaitable<Result<Endpoint>> way_in(RingClient& client) {
  CO_TRY(const auto location, co_await client.locate(client.arcs().point(0)));
  co_return endpoint_of(location.owner);
}

}  // namespace chordfs::cli
