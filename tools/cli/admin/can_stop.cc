#include <fmt/format.h>
#include <fmt/ranges.h>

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
struct StopAsked {
  std::vector<std::string> nodes;
  std::string zone, host;
};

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

std::string advice_text(const Health& health, const std::vector<NodeHealth>& nodes, const StopAdvice& advice) {
  std::string names;
  for (const auto& node : nodes) names += (names.empty() ? "" : ", ") + printable(node.at.text());
  if (nodes.size() == 1 && nodes[0].state == NodeHealth::State::down)
    return names + " is down already: stopping it changes nothing";
  if (advice.may()) return fmt::format("{} can stop: every arc keeps its majority", names);
  auto text =
      fmt::format("{} cannot stop: {} would be without {}", names, arcs_text(advice.broken), quorum_text(health));
  if (advice.waited_for.empty())
    return text + (nodes.size() > 1
                       ? "; stop them one after the other"
                       : "; there are too few nodes: add nodes, or decommission this one with chordfs leave");
  text += "; wait for";
  for (const auto& other : advice.waited_for) text += " " + printable(other.text());
  return text;
}

Result<void> add_domain(std::vector<NodeHealth>& nodes, const Health& health, std::string NodeHealth::* label,
                        const std::string& name) {
  const auto before = nodes.size();
  if (!name.empty())
    std::ranges::copy_if(health.nodes, std::back_inserter(nodes),
                         [&](const auto& node) { return node.*label == name; });
  if (name.empty() || nodes.size() > before) return {};
  return {Errc::invalid,
          fmt::format("no running node has the zone or host {}: see chordfs ring --json", printable(name))};
}

awaitable<Result<int>> answer(RingClient& client, StopAsked asked, bool as_json) {
  CO_TRY(const auto health, co_await look_at_health(client));
  std::vector<NodeHealth> nodes;
  for (const auto& typed : asked.nodes) {
    CO_TRY(nodes.emplace_back(), find_in(health, typed));
  }
  CO_TRY_VOID(add_domain(nodes, health, &NodeHealth::zone, asked.zone));
  CO_TRY_VOID(add_domain(nodes, health, &NodeHealth::host, asked.host));

  // What does not answer counts for no majority: stopped or not, it is the same.
  std::set<std::string> running;
  for (const auto& node : nodes)
    if (node.state != NodeHealth::State::down) running.insert(node.node);
  const auto advised = advice(health, running);
  if (as_json)
    print_json(to_json(nodes, advised));
  else
    fmt::print("{}\n", advice_text(health, nodes, advised));
  co_return advised.may() ? kDone : kFailed;
}

int can_stop(StopAsked asked, Shared shared) {
  if (asked.nodes.empty() && asked.zone.empty() && asked.host.empty()) asked.nodes.push_back(node_of_machine());
  if (!asked.nodes.empty() && asked.nodes[0].empty()) return wrong_usage(shared, "NODE is required");
  if (!asked.nodes.empty()) enter_by(asked.nodes[0], shared);
  return with_client(shared, [&](RingClient& client) { return answer(client, asked, shared.json); });
}

}  // namespace

void add_can_stop(Program& program) {
  auto asked = std::make_shared<StopAsked>();
  const auto sub = add(
      program,
      {.name = "can-stop",
       .what = "Tells whether every arc keeps its majority if these nodes stop",
       .example = "chordfs can-stop 6001 && systemctl restart chordfs-node",
       .json = "one object: endpoint (the first), can_stop (bool), arcs_without_majority, waited_for[], endpoints[].\n"
               "Exits with 0 if they can stop, with 1 if not"},
      [asked](const Shared& shared) { return can_stop(*asked, shared); });
  sub.option("NODE", asked->nodes,
             "PORT, HOST:PORT, or the first digits of the node's ID (default: this machine's node)")
      .check(wrong_node);
  sub.option("--zone", asked->zone, "All nodes of this zone").value_name("LABEL");
  sub.option("--host", asked->host, "All nodes of this machine").value_name("LABEL");
}

}  // namespace chordfs::cli
