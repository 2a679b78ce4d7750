// chordfs maintenance prepares nodes for a reboot or a repair: the ring does without them, and waits for them.
#include <fmt/format.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/base/at_end.h"
#include "proto/base/text/quantities.h"
#include "proto/base/text/utf8.h"
#include "proto/client/whole_ring.h"
#include "proto/wire/settings.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/progress.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {

constexpr Duration kHandOverWait = 30s, kLookAtLeadersEvery = 300ms;
constexpr int kMaintenanceAttempts = 10;

struct MaintenanceAsked {
  NodeChoice choice;
  std::string typed_time = "2h";
  std::chrono::seconds time{};
  bool end = false, force = false;
};

std::set<std::string> identities_of(const Health& health, const std::vector<NodeHealth>& nodes) {
  std::set<std::string> identities;
  for (const auto& node : health.map.nodes)
    if (std::ranges::count(nodes, hex(node.identity), &NodeHealth::node) > 0) identities.insert(node.identity);
  return identities;
}

/// Returns the chosen nodes. The roster must not change between the check and the request, or two commands could each
/// count on the other's nodes.
awaitable<Result<std::vector<NodeHealth>>> check_and_set(RingClient& client, MaintenanceAsked asked) {
  CO_TRY(const auto health, co_await look_at_health(client));
  CO_TRY(auto nodes, find_chosen(health, asked.choice));
  const auto identities = identities_of(health, nodes);
  if (identities.size() < nodes.size() || health.map.roster == 0)
    co_return Error{Errc::stale, names_of(nodes) + ": the ring has not listed all of these nodes yet: try again"};
  if (const auto advised = advice_on(health, nodes); !asked.end && !asked.force && !advised.may())
    co_return Error{Errc::not_permitted, advice_text(health, nodes, advised) + "; or use --force"};

  auto away = identities;
  for (const auto& node : health.map.nodes)
    if (node.maintenance_left) away.insert(node.identity);
  if (!asked.end && !may_wait_for(health.map, away)) {
    const std::string what =
        "with all nodes in maintenance down, blocks would have nothing to spare, so repair would wait for only some";
    if (!asked.force) co_return Error{Errc::not_permitted, what + ": take one at a time, or use --force"};
    fmt::print(stderr, "Note: {}.\n", what);
  }
  Request request;
  auto& wanted = *request.header.mutable_maintenance();
  wanted.mutable_nodes()->Add(identities.begin(), identities.end());
  wanted.set_seconds(asked.end ? 0 : static_cast<std::uint32_t>(asked.time.count()));
  wanted.set_roster(health.map.roster);
  CO_TRY_VOID(co_await client.call_arc(0, std::move(request)));
  if (!asked.end && spare_without(health.map, identities) <= 0)
    fmt::print(stderr, "Note: during the maintenance some blocks have no replica or fragment to spare.\n");
  co_return nodes;
}

/// Returns how many arcs the nodes still lead.
awaitable<Result<std::size_t>> wait_for_hand_over(RingClient& client, std::vector<NodeHealth> nodes) {
  const AtEnd clear([] { show_status(""); });
  for (const auto until = client.runtime().now() + kHandOverWait;;
       co_await client.runtime().sleep(kLookAtLeadersEvery)) {
    CO_TRY(const auto health, co_await look_at_health(client));
    const auto is_chosen = [&](const std::string& node) {
      return std::ranges::count(nodes, node, &NodeHealth::node) > 0;
    };
    std::size_t led = 0, to_move = 0;
    for (const auto& arc : health.arcs) {
      if (!arc.led || !is_chosen(arc.leader)) continue;
      ++led;
      to_move += std::ranges::any_of(arc.members,
                                     [&](const auto& one) { return !one.learner && one.live && !is_chosen(one.node); })
                     ? 1
                     : 0;
    }
    if (to_move == 0 || client.runtime().now() >= until) co_return led;
    show_status(fmt::format("{} to hand over", arcs_text(to_move)));
  }
}

awaitable<Result<int>> maintain(RingClient& client, MaintenanceAsked asked, bool as_json) {
  CO_TRY_VOID(co_await require_feature(client, feature::kMaintenance));
  auto chosen = co_await check_and_set(client, asked);
  for (int attempt = 1; chosen.code() == Errc::stale && attempt < kMaintenanceAttempts; ++attempt) {
    co_await client.runtime().sleep(kLookAtLeadersEvery);
    chosen = co_await check_and_set(client, asked);
  }
  CO_TRY(const auto nodes, std::move(chosen));
  std::size_t led = 0;
  if (!asked.end) {
    CO_TRY(led, co_await wait_for_hand_over(client, nodes));
  }

  if (as_json) {
    boost::json::array endpoints;
    for (const auto& node : nodes) endpoints.emplace_back(utf8(node.at.text()));
    print_json(
        {{"endpoints", std::move(endpoints)}, {"seconds", asked.end ? 0 : asked.time.count()}, {"arcs_led", led}});
  } else if (asked.end) {
    fmt::print("{}: the maintenance has ended\n", names_of(nodes));
  } else {
    fmt::print("{} can stop{}. Repair waits for {}, or until it is back\n", names_of(nodes),
               led == 0 ? "" : fmt::format(", although {} could not be handed over", arcs_text(led)),
               human(Duration(asked.time)));
  }
  co_return kDone;
}

int maintenance(MaintenanceAsked asked, Shared shared) {
  if (asked.choice.empty()) return wrong_usage(shared, "NODE, --host or --zone is required");
  const auto time = parse_duration(asked.typed_time);
  if (!time) return wrong_usage(shared, "--for: " + time.error().context);
  if (*time < 1s || *time > kMaintenanceMax) return wrong_usage(shared, "--for: must be from 1s to 7 days");
  asked.time = *time;
  if (!asked.choice.nodes.empty()) prefer_to_enter_by(asked.choice.nodes.front(), shared);
  return with_client(shared, [&](RingClient& client) { return maintain(client, asked, shared.json); });
}

}  // namespace

void add_maintenance(Program& program) {
  auto asked = std::make_shared<MaintenanceAsked>();
  const auto sub =
      add(program,
          {.name = "maintenance",
           .what = "Prepares nodes for a reboot: moves their leadership away, and holds off repair",
           .example = "chordfs maintenance 10.0.0.7:6000 --for 2h",
           .json = "one object: endpoints[], seconds (0 after --end), arcs_led (that could not be handed over)"},
          [asked](const Shared& shared) { return maintenance(*asked, shared); });
  sub.option("NODE", asked->choice.nodes, "PORT, HOST:PORT, or the first digits of the node's ID").check(wrong_node);
  sub.option("--zone", asked->choice.zone, "All nodes of this zone").value_name("LABEL");
  sub.option("--host", asked->choice.host, "All nodes of this machine").value_name("LABEL");
  sub.option("--for", asked->typed_time, "How long the ring waits for the nodes, up to 7 days (default: 2h)")
      .value_name("TIME");
  sub.flag("--end", asked->end, "End the maintenance now; a node that is down is then evicted");
  sub.flag("--force", asked->force, "Proceed even if files are unavailable without these nodes");
}

}  // namespace chordfs::cli
