#include <fmt/format.h>

#include <algorithm>
#include <cstdio>

#include "proto/base/at_end.h"
#include "proto/client/whole_ring.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/layouts.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
constexpr Duration kPollEvery = 200ms;
/// The node asks all others before it agrees, and some may be slow or down.
constexpr Duration kLeaveTimeout = 10s;
constexpr int kSilencesMax = 3;

std::string progress_line(const Endpoint& node, std::uint32_t left, std::uint32_t first) {
  constexpr std::uint32_t kWidth = 30;
  auto full = first == 0 ? kWidth : kWidth * (first - std::min(left, first)) / first;
  return fmt::format("{}: {} of {} arcs left to hand over [{:<{}}]", node.text(), left, first, std::string(full, '='),
                     kWidth);
}

struct LeaveAsked {
  std::string node;
  bool force = false, no_wait = false, cancel = false;
};

awaitable<Result<wire::LeaveProgress>> send_step(RingClient& client, Endpoint node, wire::LeaveRequest::Step step,
                                                 bool force, std::uint64_t epoch = 0) {
  for (int silences = 0;; ++silences) {
    Request request;
    request.header.mutable_leave()->set_step(step);
    request.header.mutable_leave()->set_force(force);
    request.header.mutable_leave()->set_epoch(epoch);
    const auto reply = answered(co_await client.call(node, std::move(request), kLeaveTimeout));
    if (reply) co_return reply->header.leave();
    if (reply.code() != Errc::timed_out || silences == kSilencesMax)
      co_return Error{reply.code(), fmt::format("{}: {}", node.text(), reply.error().context)};
  }
}

awaitable<Result<void>> follow(RingClient& client, Endpoint node, wire::LeaveProgress progress, bool force) {
  const AtEnd clear([] { show_status(""); });
  std::string obstacle;
  for (std::uint32_t first = 0; !progress.done();) {
    if (progress.stays()) co_return Error{Errc::stale, node.text() + " stays: another command has cancelled its leave"};
    if (obstacle.empty() && !progress.obstacle().empty()) {
      obstacle = progress.obstacle();
      show_status("");
      fmt::print(stderr, "Note: {} cannot leave yet: {}.\n", node.text(), printable(obstacle));
    }
    first = std::max(first, progress.arcs_left());
    show_status(progress.bytes_left() == 0
                    ? progress_line(node, progress.arcs_left(), first)
                    : fmt::format("{}: {} of blocks left to hand over", node.text(), human(progress.bytes_left())));
    co_await client.runtime().sleep(kPollEvery);
    const auto next = co_await send_step(client, node, wire::LeaveRequest::LOOK, force);
    if (next.code() == Errc::cancelled) co_return next.error();
    if (!next) co_return Error{next.code(), next.error().context + "; once it runs again, repeat this command"};
    progress = *next;
  }
  co_return Result<void>();
}

awaitable<Result<int>> cancel_leave(RingClient& client, Endpoint node) {
  CO_TRY(const auto status, co_await ask_status(client, node, {}));
  // A request to leave may still be on its way. But an older node would take this one for such a request.
  if (status.leaving() || status.leave_epoch() != 0) {
    CO_TRY(const auto progress, co_await send_step(client, node, wire::LeaveRequest::CANCEL, false));
    if (!progress.stays())
      co_return Error{Errc::not_supported, node.text() + " runs an older version: restart it to cancel its leave"};
  }
  fmt::print("{} {}\n", node.text(),
             status.leaving() ? "stays in the ring, and gets its replicas back" : "is not leaving");
  co_return kDone;
}

awaitable<Result<int>> leave(RingClient& client, LeaveAsked asked) {
  CO_TRY(auto node, co_await find_node(client, asked.node));
  if (asked.cancel) co_return co_await cancel_leave(client, node);
  const auto look = co_await look_at_ring(client);
  CO_TRY(const auto status, co_await ask_status(client, node, {}));
  CO_TRY(auto progress, co_await send_step(client, node, wire::LeaveRequest::BEGIN, asked.force, status.leave_epoch()));
  if (look) {
    auto after = look->health.map;
    std::erase_if(after.nodes, [&](const ClusterNode& one) { return one.answers && one.at == node; });
    warn_of_change(*look, look->health.map, after);
    for (const auto& other : after.nodes)
      if (!other.answers && other.maintenance_left)
        fmt::print(stderr,
                   "Note: {} is down for maintenance. Blocks that it holds too are handed over only once it is back or "
                   "evicted.\n",
                   printable(other.at.text()));
  }
  if (asked.no_wait) {
    fmt::print("{} is leaving the ring: see chordfs status\n", node.text());
    co_return kDone;
  }
  CO_TRY_VOID(co_await follow(client, node, std::move(progress), asked.force));
  fmt::print("{} has left the ring; it holds nothing any more\n", node.text());
  co_return kDone;
}
}  // namespace

void add_leave(Program& program) {
  auto asked = std::make_shared<LeaveAsked>();
  const auto sub = add(program,
                       {.name = "leave",
                        .what = "Decommissions a node: moves its replicas to others, and stops it",
                        .example = "chordfs leave 10.0.0.7:6000",
                        .json = ""},
                       [asked](Shared shared) {
                         // The node itself is the surest way into its ring.
                         enter_by(asked->node, shared);
                         return with_client(shared, [&](RingClient& client) { return leave(client, *asked); });
                       });
  sub.option("NODE", asked->node, "PORT, HOST:PORT, or the first digits of the node's ID").required().check(wrong_node);
  sub.flag("--force", asked->force,
           "Proceed even if too few nodes remain for the replication factor, or they have too little free space");
  sub.flag("--no-wait", asked->no_wait, "Do not wait until the node is empty; chordfs status shows the progress");
  sub.flag("--cancel", asked->cancel, "Stop a leave that has not finished, and keep the node");
}

}  // namespace chordfs::cli
