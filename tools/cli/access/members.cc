#include "tools/cli/access/members.h"

#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

awaitable<Result<wire::Answer>> change_members(RingClient& client, wire::Operation operation) {
  co_return accepted(co_await client.operate(0, std::move(operation)));
}

awaitable<Result<Members>> list_members(RingClient& client) {
  Members all;
  for (std::string after;;) {
    wire::Query query;
    query.mutable_list_members()->set_after(after);
    CO_TRY(auto page, co_await client.query(0, std::move(query)));
    for (auto& invite : *page.mutable_invites()) all.invites.push_back(std::move(invite));
    for (auto& member : *page.mutable_members()) all.members.push_back(std::move(member));
    if (page.end() || all.members.empty()) co_return all;
    after = all.members.back().key();
  }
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
