#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include "proto/base/text/utf8.h"
#include "proto/overview/domains.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/node_file.h"
#include "tools/cli/frame/session.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace json = boost::json;

namespace {
json::object to_json(const std::vector<NodeHealth>& nodes, const StopAdvice& advice) {
  json::array waited_for, endpoints;
  for (const auto& other : advice.waited_for) waited_for.emplace_back(utf8(other.text()));
  for (const auto& node : nodes) endpoints.emplace_back(utf8(node.at.text()));
  return {{"endpoint", utf8(nodes.front().at.text())},
          {"can_stop", advice.may()},
          {"arcs_without_majority", advice.broken},
          {"waited_for", std::move(waited_for)},
          {"endpoints", std::move(endpoints)}};
}

int report(const std::vector<NodeHealth>& nodes, const StopAdvice& advised, const std::string& text, bool as_json) {
  if (as_json)
    print_json(to_json(nodes, advised));
  else
    fmt::print("{}\n", text);
  return advised.may() ? kDone : kFailed;
}

awaitable<Result<int>> answer(RingClient& client, NodeChoice asked, bool as_json) {
  CO_TRY(const auto health, co_await look_at_health(client));
  CO_TRY(const auto nodes, find_chosen(health, asked));
  const auto advised = advice_on(health, nodes);
  co_return report(nodes, advised, advice_text(health, nodes, advised), as_json);
}

awaitable<Result<int>> answer_for_any(RingClient& client, bool as_json) {
  CO_TRY(const auto health, co_await look_at_health(client));
  for (const auto& node : health.nodes)
    if (const auto advised = advice_on(health, {node}); !advised.may())
      co_return report({node}, advised, advice_text(health, {node}, advised), as_json);
  // A node that is in no arc may stop even if it reaches no other.
  if (health.nodes.empty() ||
      std::ranges::any_of(health.arcs, [](const ArcHealth& arc) { return arc.tolerance() < 1; }))
    co_return Error{Errc::unavailable, "the ring can lose no node now: see chordfs status"};
  co_return report(health.nodes, {}, "any one node can stop: every arc keeps its majority", as_json);
}

int can_stop(NodeChoice asked, bool any, Shared shared) {
  if (any && !asked.empty()) return wrong_usage(shared, "--any takes no node, host or zone");
  if (any) return with_client(shared, [&](RingClient& client) { return answer_for_any(client, shared.json); });
  if (asked.empty()) asked.nodes.push_back(node_of_machine());
  if (!asked.nodes.empty() && asked.nodes[0].empty()) return wrong_usage(shared, "NODE is required");
  if (!asked.nodes.empty()) prefer_to_enter_by(asked.nodes[0], shared);
  return with_client(shared, [&](RingClient& client) { return answer(client, asked, shared.json); });
}

}  // namespace

void add_can_stop(Program& program) {
  auto asked = std::make_shared<NodeChoice>();
  auto any = std::make_shared<bool>();
  const auto sub = add(
      program,
      {.name = "can-stop",
       .what = "Tells whether every arc keeps its majority if these nodes stop",
       .example = "chordfs can-stop 6001 && systemctl restart chordfs-node",
       .json = "one object: endpoint (the first), can_stop (bool), arcs_without_majority, waited_for[], endpoints[].\n"
               "Exits with 0 if they can stop, with 1 if not"},
      [asked, any](const Shared& shared) { return can_stop(*asked, *any, shared); });
  sub.option("NODE", asked->nodes,
             "PORT, HOST:PORT, or the first digits of the node's ID (default: this machine's node)")
      .check(wrong_node);
  sub.option("--zone", asked->zone, "All nodes of this zone").value_name("LABEL");
  sub.option("--host", asked->host, "All nodes of this machine").value_name("LABEL");
  sub.flag("--any", *any, "Any one node; the answer is about the first that cannot stop");
}

}  // namespace chordfs::cli
