#include <fmt/format.h>

#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
awaitable<Result<int>> forget(RingClient& client, std::string typed) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  CO_TRY(const auto lost, find_lost(look.health, typed));
  for (const auto& status : look.statuses) {
    Request request;
    request.header.mutable_forget_node()->set_node(lost.identity.bytes());
    const auto at = endpoint_of(status.peer());
    auto forgotten = answered(co_await client.call(at, std::move(request), kClientCallTimeout));
    if (!forgotten) co_return Error{forgotten.code(), fmt::format("{}: {}", at.text(), forgotten.error().context)};
  }
  fmt::print("{} is forgotten\n", printable(lost.at.text()));
  co_return kDone;
}
}  // namespace

void add_forget(Program& program) {
  auto node = std::make_shared<std::string>();
  const auto sub = add(program,
                       {.name = "forget",
                        .what = "Removes a permanently lost node from `chordfs status`",
                        .example = "chordfs forget 10.0.0.7:6000",
                        .json = ""},
                       [node](const Shared& shared) {
                         return with_client(shared, [&](RingClient& client) { return forget(client, *node); });
                       });
  sub.option("NODE", *node, "PORT, HOST:PORT, or the first digits of the node's ID").required().check(wrong_node);
}

}  // namespace chordfs::cli
