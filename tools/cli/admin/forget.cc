#include <fmt/format.h>

#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/layouts.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {

/// Until the roster has the decision, a restart of the nodes would undo it.
awaitable<Result<void>> wait_for_roster(RingClient& client, ClusterMap map, Uuid node) {
  wire::Query query;
  query.mutable_get_roster();
  for (const auto until = client.runtime().now() + kClientDeadline;
       map.roster != 0 && map.find(node.bytes()) != nullptr;) {
    if (client.runtime().now() >= until)
      co_return Error{Errc::timed_out, "the ring has not recorded that yet: try again"};
    co_await client.runtime().sleep(100ms);
    CO_TRY(const auto answer, co_await client.query(0, query));
    map = ClusterMap::of(answer.roster(), 0);
  }
  co_return Result<void>();
}

/// Scripts are not asked, because those of earlier versions must go on working.
bool is_confirmed(const LostNode& lost) {
  return ask_yes_or_no(printable(lost.at.text()) +
                       " may have the only replica of some blocks. Once it is forgotten, reads of those fail instead "
                       "of waiting.\nForget it?")
      .value_or(true);
}

awaitable<Result<int>> forget(RingClient& client, std::string typed, bool force) {
  CO_TRY(const auto look, co_await look_at_ring(client));
  CO_TRY(const auto lost, find_lost(look.health, typed));
  if (look.health.may_lack_data() && !force && !is_confirmed(lost))
    co_return Error{Errc::not_permitted, printable(lost.at.text()) + " is not forgotten: start it, or adopt its disks"};
  // This comes first, because an interrupted command cannot be repeated for a node that is forgotten.
  const bool may_lose = lost.is_awaited && look.health.may_lack_data();
  if (may_lose) std::ignore = co_await ask_for_verify(client);
  for (const auto& status : look.statuses) {
    Request request;
    request.header.mutable_forget_node()->set_node(lost.identity.bytes());
    const auto at = endpoint_of(status.peer());
    auto forgotten = answered(co_await client.call(at, std::move(request), kClientCallTimeout));
    if (!forgotten) co_return Error{forgotten.code(), fmt::format("{}: {}", at.text(), forgotten.error().context)};
  }
  CO_TRY_VOID(co_await wait_for_roster(client, look.health.map, lost.identity));

  // The comparison is with the ring that the node would make by coming back.
  auto before = look.health.map;
  if (auto* node = before.find(lost.identity.bytes()); node != nullptr && !node->is_replaced)
    node->state = ClusterNode::State::in;
  warn_of_change(look, before, look.health.map);
  if (may_lose || look.health.transfers.lost_blocks > 0)
    fmt::print(stderr,
               "Note: the ring no longer waits for blocks that only this node had. Keep its disks until chordfs verify "
               "finds nothing: chordfs disk adopt can bring blocks back.\n");
  fmt::print("{} is forgotten\n", printable(lost.at.text()));
  co_return kDone;
}
}  // namespace

void add_forget(Program& program) {
  auto node = std::make_shared<std::string>();
  auto force = std::make_shared<bool>(false);
  const auto sub = add(program,
                       {.name = "forget",
                        .what = "Removes a permanently lost node from `chordfs status`",
                        .example = "chordfs forget 10.0.0.7:6000",
                        .json = ""},
                       [node, force](const Shared& shared) {
                         return with_client(shared, [&](RingClient& client) { return forget(client, *node, *force); });
                       });
  sub.option("NODE", *node, "PORT, HOST:PORT, or the first digits of the node's ID").required().check(wrong_node);
  sub.flag("--force", *force, "Do not ask on a terminal if the node may have the only replica of some blocks");
}

}  // namespace chordfs::cli
