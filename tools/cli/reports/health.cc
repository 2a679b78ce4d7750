#include "tools/cli/reports/health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "proto/overview/domains.h"
#include "proto/rpc/endpoint.h"
#include "tools/cli/output/text.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::cli {

namespace {
/// How many copies each node is being given.
std::map<std::string, std::size_t> being_filled(const Health& health) {
  std::map<std::string, std::size_t> copies;
  for (const auto& arc : health.arcs)
    for (const auto& member : arc.members)
      if (member.learner && !member.complete) ++copies[member.node];
  return copies;
}

}  // namespace

/// Returns of how many arcs the node votes without having all blocks.
static std::size_t arcs_lacking_blocks(const Health& health, const std::string& node) {
  return static_cast<std::size_t>(std::ranges::count_if(health.arcs, [&](const ArcHealth& arc) {
    if (arc.blocks && arc.blocks->incomplete().contains(node)) return true;
    return std::ranges::any_of(arc.members,
                               [&](const auto& one) { return one.node == node && one.lacks_blocks && !one.learner; });
  }));
}

std::string text_of(const Health& health, const Filling& filling) {
  using State = NodeHealth::State;
  using Copies = ArcHealth::Copies;
  auto text = fmt::format("ring {}: {} up, {} suspect, {} down\n", health.ring.brief(), health.count(State::up),
                          health.count(State::suspect), health.count(State::down));
  const auto filled = being_filled(health);
  for (const auto& node : health.nodes) {
    const auto copies = filled.find(node.node);
    const auto lacking = node.answers ? arcs_lacking_blocks(health, node.node) : 0;
    if (node.state == State::up && !node.leaving && !node.full && copies == filled.end() && lacking == 0) continue;
    text += fmt::format("  {:<21} {}", printable(node.at.text()), name_of(node.state));
    if (node.silent_for) text += fmt::format(", silent for {}", human(*node.silent_for));
    if (node.state == State::suspect && !node.answers) text += ", joining or just gone: it does not answer";
    if (node.leaving) text += ", leaving";
    if (node.full) text += ", disk full";
    if (lacking > 0) text += fmt::format(", may lack blocks of {}", arcs_text(lacking));
    if (!node.zone.empty()) text += fmt::format(", zone {}", printable(node.zone));
    if (copies != filled.end())
      text += fmt::format(", {} cop{} being made there", copies->second, copies->second == 1 ? "y" : "ies");
    text += "\n";
  }
  const bool lacks_nodes = health.nodes.size() < health.layout.width();
  for (const auto& node : health.lost)
    text += fmt::format(
        "  {0:<21} lost for {1}; {2}: chordfs forget {0}\n", printable(node.at.text()), human(node.silent_for),
        node.fenced       ? "given up by recover, so never start it with its old data. Empty its data directory, and"
        : lacks_nodes     ? "no other node can take its fragments. Start it again, or add a node, and"
        : node.is_awaited ? "others are copying its blocks. Start it again, or"
                          : "others have its copies. Start it again, or");
  auto wanted = health.wanted();
  text += fmt::format("{}: {} with all of {} cop{}, {} with a majority, {} without a majority\n",
                      arcs_text(health.arcs.size()), health.count(Copies::all), wanted, wanted == 1 ? "y" : "ies",
                      health.count(Copies::majority), health.count(Copies::no_majority));
  auto learners = health.learners();
  auto left = health.bytes_left();
  if (learners > 0 || left > 0) {
    const auto& transfers = health.transfers;
    std::vector<std::string> parts;
    if (const auto others = left - transfers.bytes_left(); learners > 0 || others > 0)
      parts.push_back(
          fmt::format("{} cop{} being made, {} to go", learners, learners == 1 ? "y" : "ies", human(others)));
    if (transfers.repair_bytes > 0) parts.push_back(fmt::format("repair: {} to go", human(transfers.repair_bytes)));
    if (transfers.move_bytes > 0) parts.push_back(fmt::format("rebalancing: {} to go", human(transfers.move_bytes)));
    if (transfers.convert_bytes > 0)
      parts.push_back(fmt::format("conversion: {} to go", human(transfers.convert_bytes)));
    text += fmt::format("{}", fmt::join(parts, "; "));
    if (auto rate = rate_of(health, filling)) text += fmt::format(", {}/s", human(static_cast<std::uint64_t>(*rate)));
    if (auto time = time_left_of(health, filling)) text += fmt::format(", {} left", human(*time));
    text += "\n";
  }
  if (const auto surplus = health.with_surplus(); surplus > 0 && learners == 0 && left == 0)
    text += fmt::format("{} with more copies than that, of which some are about to go\n", arcs_text(surplus));
  if (health.transfers.unconverted_bytes > 0 && health.transfers.convert_bytes == 0)
    text += fmt::format("{} are stored in another layout, and wait to be converted\n",
                        human(health.transfers.unconverted_bytes));
  if (health.transfers.is_paused) text += "rebalancing is paused: chordfs rebalance resume\n";
  if (health.relaxed) text += "durability relaxed: without fsync, a power loss of all takes up to 100 ms of changes\n";
  for (const auto& verdict : verdicts_on_domains(health)) text += verdict.text + "\n";
  for (const auto& line : what_may_be_lost(health)) text += line + "\n";
  return text;
}

StopAdvice advice(const Health& health, const std::set<std::string>& nodes) {
  StopAdvice advice;
  std::set<std::string> missing;
  for (ArcNumber arc = 0; arc < health.arcs.size(); ++arc) {
    const auto& row = health.arcs[arc];
    // Of an arc without a leader only this node itself says whether it is a member.
    const bool takes_part = std::ranges::any_of(nodes, [&](const std::string& node) {
      const auto own = health.parts.find(node);
      return row.votes(node) || (!row.led && own != health.parts.end() && own->second.contains(arc));
    });
    const bool has_blocks = row.blocks && !nodes.empty() && row.blocks->needs(nodes);
    if (!has_blocks && (!takes_part || row.tolerance_without(nodes) >= 0)) continue;
    if (row.blocks) missing.insert(row.blocks->incomplete().begin(), row.blocks->incomplete().end());
    ++advice.broken;
    for (const auto& member : row.members)
      if (!nodes.contains(member.node) && !member.whole()) missing.insert(member.node);
  }
  for (const auto& other : health.nodes)
    if (!nodes.contains(other.node) && (missing.contains(other.node) || (advice.broken > 0 && other.node.empty() &&
                                                                         other.state == NodeHealth::State::down)))
      advice.waited_for.push_back(other.at);
  return advice;
}

namespace {
/// `what`: these nodes, and `see`: where they are shown, for an error.
template <class Node>
Result<Node> find_among(const std::vector<Node>& nodes, const std::string& typed, std::string_view what,
                        std::string_view see) {
  const auto at = parse_endpoint(typed);
  std::vector<const Node*> found;
  for (const auto& node : nodes)
    if ((at && node.at == *at) || (may_be_identity(typed) && node.node.starts_with(typed))) found.push_back(&node);
  if (found.size() == 1) return *found.front();
  return Error{Errc::invalid, fmt::format("{} {} are {}: see {}", found.size(), what, typed, see)};
}
}  // namespace

Result<LostNode> find_lost(const Health& health, const std::string& typed) {
  return find_among(health.lost, typed, "lost nodes", "chordfs status");
}

Result<NodeHealth> find_in(const Health& health, const std::string& typed) {
  return find_among(health.nodes, typed, "nodes of this ring", "chordfs status, chordfs ring");
}

}  // namespace chordfs::cli
