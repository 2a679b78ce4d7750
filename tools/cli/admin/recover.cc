#include <fmt/format.h>
#include <fmt/ranges.h>

#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/reports/nodes.h"
#include "tools/cli/reports/recovery.h"

namespace chordfs::cli {

namespace {
constexpr Duration kRecoverPollEvery = 200ms;
constexpr Duration kLedWithin = 30s;

std::string names_of(const std::set<Endpoint>& nodes) {
  std::string text;
  for (const auto& node : nodes) text += (text.empty() ? "" : ", ") + node.text();
  return text;
}

awaitable<Result<std::vector<wire::Status>>> look_at_the_rest(RingClient& client, const std::set<Endpoint>& lost) {
  CO_TRY(auto statuses, co_await client.walk(false));
  for (const auto& status : statuses)
    if (auto at = endpoint_of(status.peer()); lost.contains(at))
      co_return Error{Errc::invalid, at.text() + " answers: it is not lost"};
  co_return statuses;
}

/// Together the lost nodes are still a majority of the old voters. So those that are left must turn them away.
awaitable<Result<void>> fence(RingClient& client, const std::vector<wire::Status>& statuses, const Recovery& recovery) {
  for (const auto& status : statuses)
    for (const auto& node : recovery.given_up) {
      Request request;
      request.header.mutable_forget_node()->set_node(node);
      request.header.mutable_forget_node()->set_fence(true);
      const auto at = endpoint_of(status.peer());
      auto done = answered(co_await client.call(at, std::move(request), kClientDeadline));
      if (!done) co_return Error{done.code(), fmt::format("{}: {}", at.text(), done.error().context)};
    }
  co_return Result<void>();
}

awaitable<Result<void>> carry_out(RingClient& client, const Recovery& recovery, const std::set<Endpoint>& lost) {
  for (const auto& step : recovery.steps) {
    Request request;
    *request.header.mutable_take_over() = step.order;
    auto done = answered(co_await client.call(step.at, std::move(request), kClientCallTimeout));
    if (!done) co_return Error{done.code(), fmt::format("{}: {}", step.at.text(), done.error().context)};
  }
  const auto until = client.runtime().now() + kLedWithin;
  for (;;) {
    CO_TRY(auto statuses, co_await look_at_the_rest(client, lost));
    const auto left = plan_recovery(client.arcs(), statuses, lost).steps.size();
    show_status(left == 0 ? "" : fmt::format("{} of {} arcs have no leader yet", left, recovery.steps.size()));
    if (left == 0) co_return Result<void>();
    if (client.runtime().now() > until) co_return Error{Errc::timed_out, fmt::format("{} arcs have no leader", left)};
    co_await client.runtime().sleep(kRecoverPollEvery);
  }
}

/// For a second after a failure, survivors still believe in their leader. Their arcs would be left out of the plan.
awaitable<Result<std::vector<wire::Status>>> look_when_decided(RingClient& client, const std::set<Endpoint>& lost) {
  for (const auto until = client.runtime().now() + kLedWithin;; co_await client.runtime().sleep(kRecoverPollEvery)) {
    CO_TRY(auto statuses, co_await look_at_the_rest(client, lost));
    const auto undecided = plan_recovery(client.arcs(), statuses, lost).undecided;
    if (undecided == 0) co_return statuses;
    if (client.runtime().now() > until)
      co_return Error{Errc::invalid, fmt::format("{} arcs still hear from {}: stop what is to count as lost", undecided,
                                                 names_of(lost))};
  }
}

awaitable<Result<int>> recover(RingClient& client, std::vector<std::string> typed, bool sure) {
  std::set<Endpoint> lost;
  for (const auto& node : typed) {
    CO_TRY(auto endpoint, parse_endpoint(node));
    lost.insert(std::move(endpoint));
  }
  CO_TRY(auto statuses, co_await look_when_decided(client, lost));
  const auto recovery = plan_recovery(client.arcs(), statuses, lost);
  if (!recovery.silent.empty())
    co_return Error{Errc::unavailable, names_of(recovery.silent) +
                                           ": no answer, and perhaps the newest copies: start what can be started, and "
                                           "name what is lost, too"};
  if (!recovery.gone.empty())
    fmt::print("of {} arcs no whole copy is left: {}\n", recovery.gone.size(), fmt::join(recovery.gone, " "));
  if (recovery.steps.empty()) {
    fmt::print("no other arc needs it: each has a majority of its copies\n");
    co_return recovery.gone.empty() ? kDone : kFailed;
  }
  if (!sure) {
    fmt::print(
        "{} arcs have lost most of their copies, and would go on with the best one that is left.\n"
        "What was acknowledged in the last moments and reached only the lost nodes is lost with them.\n"
        "Their data must never come back: before such a machine joins again, delete its data directory.\n"
        "Do it with --yes.\n",
        recovery.steps.size());
    co_return kFailed;
  }
  CO_TRY_VOID(co_await fence(client, statuses, recovery));
  auto done = co_await carry_out(client, recovery, lost);
  show_status("");
  CO_TRY_VOID(std::move(done));
  fmt::print("{} arcs go on with one copy; more are made as far as there are nodes: see chordfs status\n",
             recovery.steps.size());
  co_return recovery.gone.empty() ? kDone : kFailed;
}
}  // namespace

void add_recover(Program& program) {
  auto nodes = std::make_shared<std::vector<std::string>>();
  auto sure = std::make_shared<bool>(false);
  const auto sub = add(program,
                       {.name = "recover",
                        .what = "Continues from the remaining replicas after a majority is permanently lost",
                        .example = "chordfs recover 10.0.0.7:6000 10.0.0.8:6000 --via 10.0.0.9:6000",
                        .json = ""},
                       [nodes, sure](const Shared& shared) {
                         return with_client(shared, [&](RingClient& client) { return recover(client, *nodes, *sure); });
                       });
  sub.option("NODE", *nodes, "PORT or HOST:PORT of a node that will never come back").required().check(wrong_node);
  sub.flag("--yes", *sure, "Do it; without this it is only said what would happen");
}

}  // namespace chordfs::cli
