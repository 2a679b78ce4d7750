#include "tools/cli/reports/health.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "proto/base/text/words.h"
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

std::string more_faults_text(std::size_t faults) {
  return faults > 1 ? fmt::format(" (and {})", count_text(faults - 1, "more fault")) : "";
}

std::string down_text(const NodeHealth& node) {
  if (node.stalled_for) return "the first disk of " + printable(node.at.text()) + " hangs";
  return printable(node.at.text()) + (node.maintenance_left ? " is down for maintenance" : " is down");
}

std::string labels_text(const std::string& zone, const std::string& host) {
  return (zone.empty() ? "" : ", zone " + printable(zone)) + (host.empty() ? "" : ", host " + printable(host));
}

/// Names no class if the default one is degraded too.
std::string degraded_classes_text(const Health& health) {
  std::vector<std::string> names;
  for (const auto& one : health.classes)
    if (one.has_data && one.arcs_degraded > 0) names.push_back(one.name);
  return names.empty() || names.front() == kDefaultClassName ? ""
                                                             : fmt::format(" in class {}", fmt::join(names, " and "));
}

std::string class_lines(const Health& health) {
  std::string text;
  for (const auto& one : health.classes)
    if (one.name != kDefaultClassName)
      text += fmt::format("class {}: {} on {} disks, {} free of {}\n", one.name, one.redundancy_text(), one.tag,
                          human(one.space.bytes_free), human(one.space.bytes_total));
  return text;
}

std::string space_line(const Health& health) {
  if (health.space.bytes_total == 0) return {};
  const bool all_answer = std::ranges::all_of(health.nodes, &NodeHealth::answers);
  return fmt::format("space: {} free of {}{}\n", human(health.space.bytes_free), human(health.space.bytes_total),
                     all_answer ? " for files" : " for files, on the nodes that answer");
}

/// Nodes report a bucket as a whole, and until they have compared it, so these lines can only say "may".
std::string last_replica_lines(const Health& health) {
  if (health.wanted() == 1) return {};
  std::size_t of_blocks = 0, of_metadata = 0;
  for (ArcNumber number = 0; number < health.arcs.size(); ++number) {
    const auto& arc = health.arcs[number];
    const auto is_bare = [](const BlockHealth* table) { return table->margin_without({}) <= 0; };
    if (arc.led)
      of_blocks += arc.blocks ? std::ranges::any_of(arc.with_redundancy().tables_with_data(), is_bare)
                              : arc.margin_without({}) <= 0;
    else
      of_metadata +=
          std::ranges::count_if(health.parts, [&](const auto& one) { return one.second.contains(number); }) == 1;
  }
  std::string text;
  if (of_blocks > 0)
    text += fmt::format("blocks of {} may have only one replica left{}\n", arcs_text(of_blocks),
                        health.has_fragments() ? ", or only just enough fragments to be read" : "");
  if (of_metadata > 0)
    text +=
        fmt::format("the metadata of {} has only one replica left on the nodes that answer\n", arcs_text(of_metadata));
  return text;
}
}  // namespace

std::vector<std::string> faults_of(const Health& health) {
  std::vector<std::string> faults;
  if (health.well()) return faults;
  for (const auto& node : health.nodes) {
    if (node.state == NodeHealth::State::down) faults.push_back(down_text(node));
    if (node.has_damaged_metadata()) faults.push_back(printable(node.at.text()) + " has damaged metadata");
    for (const auto& disk : node.failed_disks)
      faults.push_back(fmt::format("the disk {} of {} has failed", printable(disk), printable(node.at.text())));
  }
  if (const auto lost = health.transfers.lost_blocks; lost > 0)
    faults.push_back(count_text(lost, "block") + " cannot be read");
  if (const auto files = unavailable_classes_text(health); !files.empty())
    faults.push_back("some " + files + " cannot be read");
  else if (const auto arcs = health.count(ArcHealth::Copies::no_majority); arcs > 0)
    faults.push_back(arcs_text(arcs) + " cannot be read or changed");
  if (!faults.empty()) return faults;
  if (const auto arcs = health.count(ArcHealth::Copies::majority) - health.choosing();
      arcs > 0 || health.choosing() == 0)
    faults.push_back(arcs_text(arcs) + " not fully replicated" + degraded_classes_text(health));
  if (health.choosing() > 0) faults.push_back(arcs_text(health.choosing()) + " electing a leader");
  return faults;
}

std::string verdict_line(const Health& health) {
  if (const auto files = unavailable_classes_text(health); !files.empty())
    return fmt::format("UNAVAILABLE: some {} cannot be read", files);
  if (const auto arcs = health.count(ArcHealth::Copies::no_majority); arcs > 0)
    return fmt::format("UNAVAILABLE: {} of {} cannot be read or changed, so files with metadata or blocks there fail",
                       arcs, arcs_text(health.arcs.size()));
  if (const auto lost = health.transfers.lost_blocks; lost > 0)
    return fmt::format("DAMAGED: {} cannot be read", count_text(lost, "block"));
  if (const auto faults = faults_of(health); !faults.empty()) {
    // A majority that merely answers proves nothing: its replicas may be incomplete, or have no leader.
    const bool is_available = health.full() == 0 && std::ranges::all_of(health.arcs, [](const ArcHealth& arc) {
                                return arc.tolerance() >= 0;
                              });
    return fmt::format("DEGRADED: {}{}{}", faults.front(), more_faults_text(faults.size()),
                       is_available ? "; all files remain available" : "");
  }
  if (health.full() > 0)
    return fmt::format("FULL: all replicas exist, but there is no free space on {}", count_text(health.full(), "node"));
  for (const auto& one : health.classes)
    if (one.full_nodes > 0)
      return fmt::format("FULL: all replicas exist, but class {} has no free space on {}", one.name,
                         count_text(one.full_nodes, "node"));
  if (const auto& failures = health.partial_failures; !failures.empty())
    return fmt::format("IMPAIRED: {}{}; all replicas exist", failures.front().text, more_faults_text(failures.size()));
  if (health.mirror_lag.differences() > 0) return "HEALTHY, but a mirror differs from its primary: all replicas exist";
  if (health.has_late_mirror()) return "HEALTHY, but a mirror is late: all replicas exist";
  if (health.schedule_overdue > 0s) return "HEALTHY, but a scheduled snapshot is overdue: all replicas exist";
  if (health.transfers.needs_verify)
    return "HEALTHY, but not verified: all blocks that the nodes know have their replicas";
  if (std::cmp_less(health.wanted(), health.replicas))
    return fmt::format("HEALTHY, but with too few nodes: everything has {} instead of {}",
                       count_text(health.wanted(), "replica"), health.replicas);
  return "HEALTHY: all replicas exist";
}

/// Returns of how many arcs the node votes without having all blocks.
static std::size_t arcs_lacking_blocks(const Health& health, const std::string& node) {
  return static_cast<std::size_t>(std::ranges::count_if(health.arcs, [&](const ArcHealth& arc) {
    for (const auto* table : arc.tables_with_data())
      if (table->incomplete().contains(node)) return true;
    return std::ranges::any_of(arc.members,
                               [&](const auto& one) { return one.node == node && one.lacks_blocks && !one.learner; });
  }));
}

std::string text_of(const Health& health, const Filling& filling) {
  using State = NodeHealth::State;
  using Copies = ArcHealth::Copies;
  auto text = verdict_line(health) + "\n";
  text += fmt::format("ring {} has {}: {} up, {} suspect, {} down\n", health.ring.brief(),
                      count_text(health.nodes.size(), "node"), health.count(State::up), health.count(State::suspect),
                      health.count(State::down));
  const auto filled = being_filled(health);
  for (const auto& node : health.nodes) {
    const auto copies = filled.find(node.node);
    const auto lacking = node.answers ? arcs_lacking_blocks(health, node.node) : 0;
    if (node.state == State::up && !node.leaving && !node.full && copies == filled.end() && lacking == 0 &&
        !node.maintenance_left && !node.was_rolled_back && !node.has_damaged_metadata())
      continue;
    text += fmt::format("  {:<21} {}", printable(node.at.text()), name_of(node.state));
    if (node.silent_for) text += fmt::format(", silent for {}", human(*node.silent_for));
    if (node.state == State::suspect && !node.answers) text += ", does not answer (it is joining, or has just stopped)";
    if (node.stalled_for) text += fmt::format(", its first disk has hung for {}", human(*node.stalled_for));
    if (node.maintenance_left) text += fmt::format(", in maintenance for another {}", human(*node.maintenance_left));
    if (node.was_rolled_back) text += ", was rolled back to an older copy of its data: run chordfs verify";
    if (node.has_damaged_metadata()) text += ", has damaged metadata: see chordfs doctor";
    if (node.leaving) text += ", leaving";
    if (const auto arcs = health.parts.find(node.node); node.leaving && arcs != health.parts.end())
      text += fmt::format(", {} and {} to hand over", arcs_text(arcs->second.size()), human(node.block_bytes));
    if (node.full) text += ", disk full";
    if (lacking > 0) text += fmt::format(", may lack blocks of {}", arcs_text(lacking));
    text += labels_text(node.zone, node.answers ? "" : node.host);
    if (const auto name = name_for_commands(health, node.node, node.at); name != printable(node.at.text()))
      text += ", ID " + name;
    if (copies != filled.end()) text += fmt::format(", {} being built there", count_text(copies->second, "replica"));
    text += "\n";
  }
  const bool lacks_nodes = health.nodes.size() < health.layout.width();
  for (const auto& node : health.lost)
    text += fmt::format("  {:<21} lost for {}{}{}; {} chordfs forget {}\n", printable(node.at.text()),
                        human(node.silent_for), labels_text(node.zone, node.host),
                        node.is_stalled ? ", its first disk hangs" : "",
                        node.fenced ? "this node was declared lost by chordfs recover, so never start it with its old "
                                      "first data directory. Keep its further disks for chordfs disk adopt, and run"
                        : lacks_nodes ? "no other node can take its fragments. Start it again, or add a node and run"
                        : node.is_awaited ? "its blocks are being rebuilt. Start it again, or run"
                                          : "other nodes have its replicas. Start it again, or run",
                        name_for_commands(health, node.node, node.at));
  text += fmt::format("{} with {} each: {} fully replicated, {} degraded, {} unavailable\n",
                      arcs_text(health.arcs.size()), count_text(health.wanted(), "replica"), health.count(Copies::all),
                      health.count(Copies::majority), health.count(Copies::no_majority));
  text += last_replica_lines(health) + space_line(health) + class_lines(health);
  auto learners = health.learners();
  auto left = health.bytes_left();
  if (learners > 0 || left > 0) {
    const auto& transfers = health.transfers;
    std::vector<std::string> parts;
    if (const auto others = left - transfers.bytes_left(); learners > 0 || others > 0)
      parts.push_back(fmt::format("{} being built, {} to go", count_text(learners, "replica"), human(others)));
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
    text += fmt::format("{} with extra replicas, which will be removed\n", arcs_text(surplus));
  if (health.transfers.unconverted_bytes > 0 && health.transfers.convert_bytes == 0)
    text += fmt::format("{} are waiting to be converted to their erasure code, or back to replicas\n",
                        human(health.transfers.unconverted_bytes));
  if (health.transfers.is_paused) text += "rebalancing is paused: to continue, run chordfs rebalance resume\n";
  if (health.relaxed)
    text += "durability relaxed: without fsync, a power failure on all nodes loses up to 100 ms of changes\n";
  for (const auto& verdict : verdicts_on_domains(health)) text += verdict.text + "\n";
  for (const auto& line : what_may_be_lost(health)) text += line + "\n";
  std::set<std::string> may_stop;
  for (const auto& node : health.nodes)
    if (node.maintenance_left && node.answers) may_stop.insert(node.node);
  const auto spares_none = [&](const ArcHealth& arc) { return arc.tolerance_without(may_stop) <= 0; };
  if (!may_stop.empty() && health.can_lose() > 0 && std::ranges::any_of(health.arcs, spares_none))
    text += "once the nodes in maintenance have stopped, you can lose no further one\n";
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
    const auto breaks = [&](const ArcHealth& one) {
      return one.blocks_need(nodes) || (takes_part && one.tolerance_without(nodes) < 0);
    };
    if (!breaks(row)) continue;
    for (const auto* table : row.tables_with_data())
      missing.insert(table->incomplete().begin(), table->incomplete().end());
    for (const auto& one : row.classes)
      if (one.has_data && !breaks(row.only(kDefaultClass)) && breaks(row.only(one.number)))
        advice.classes.insert(class_name(health.map.classes, one.number));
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

/// A node may refuse only this machine, so another one must have missed it too.
static bool is_surely_down(const NodeHealth& node) {
  return node.state == NodeHealth::State::down && (node.silent_for || node.stalled_for || node.node.empty());
}

StopAdvice advice_on(const Health& health, const std::vector<NodeHealth>& nodes) {
  // What does not answer counts for no majority: stopped or not, it is the same.
  std::set<std::string> running;
  for (const auto& node : nodes)
    if (!is_surely_down(node)) running.insert(node.node);
  if (running.empty()) return {};
  std::vector<Endpoint> others;
  for (const auto& node : health.nodes)
    if (node.maintenance_left && node.answers && running.insert(node.node).second) others.push_back(node.at);
  auto advised = advice(health, running);
  if (!advised.may()) std::ranges::copy(others, std::back_inserter(advised.waited_for));
  return advised;
}

std::string names_of(const std::vector<NodeHealth>& nodes) {
  std::string names;
  for (const auto& node : nodes) names += (names.empty() ? "" : ", ") + printable(node.at.text());
  return names;
}

std::string advice_text(const Health& health, const std::vector<NodeHealth>& nodes, const StopAdvice& advice) {
  const auto names = names_of(nodes);
  if (nodes.size() == 1 && is_surely_down(nodes[0])) return names + " is down already: stopping it changes nothing";
  if (advice.may()) return fmt::format("{} can stop: every arc keeps its majority", names);
  auto text =
      fmt::format("{} cannot stop: {} would be without {}", names, arcs_text(advice.broken), quorum_text(health));
  if (!advice.classes.empty()) text += fmt::format(" in class {}", fmt::join(advice.classes, " and "));
  if (advice.waited_for.empty() && !advice.classes.empty() && nodes.size() == 1)
    return text + "; it needs more replicas or more nodes with its disks: see chordfs class ls";
  if (advice.waited_for.empty())
    return text + (nodes.size() > 1
                       ? "; stop them one after the other"
                       : "; there are too few nodes: add nodes, or decommission this one with chordfs leave");
  text += "; wait for";
  for (const auto& other : advice.waited_for) text += " " + printable(other.text());
  return text;
}

std::string name_for_commands(const Health& health, const std::string& node, const Endpoint& at) {
  const auto shares = [&](const auto& other) { return other.at == at && other.node != node; };
  const bool is_ambiguous = std::ranges::any_of(health.nodes, shares) || std::ranges::any_of(health.lost, shares);
  return is_ambiguous && !node.empty() ? node.substr(0, kIdentityDigits) : printable(at.text());
}

namespace {
/// Errors: not_found, or invalid if several match.
template <class Node>
Result<Node> find_among(const std::vector<Node>& nodes, const std::string& typed) {
  const auto at = parse_endpoint(typed);
  std::vector<const Node*> found;
  for (const auto& node : nodes)
    if ((at && node.at == *at) || (may_be_identity(typed) && node.node.starts_with(typed))) found.push_back(&node);
  if (found.size() == 1) return *found.front();
  if (found.empty()) return Error{Errc::not_found, {}};
  std::string names;
  for (const auto* node : found) names += (names.empty() ? "" : ", ") + node->node.substr(0, kIdentityDigits);
  return Error{Errc::invalid, fmt::format("{} matches {} nodes: name one by its ID ({}), as chordfs status shows it",
                                          printable(typed), found.size(), names)};
}
}  // namespace

Result<LostNode> find_lost(const Health& health, const std::string& typed) {
  auto lost = find_among(health.lost, typed);
  if (lost.code() != Errc::not_found) return lost;
  const auto node = find_among(health.nodes, typed);
  if (!node) return Error{Errc::invalid, printable(typed) + " is not a lost node of this ring: see chordfs status"};
  const auto is_out = [&](const ClusterNode& one) {
    return hex(one.identity) == node->node && one.state == ClusterNode::State::out;
  };
  std::string_view why =
      "is down but not evicted yet: retry once chordfs status shows it as lost (after the time set by the nodes' "
      "option "
      "--evict-after)";
  if (node->answers)
    why = "is running, so it is not lost: to remove it, use chordfs leave";
  else if (node->maintenance_left)
    why = "is in maintenance: end that with chordfs maintenance --end, and retry once chordfs status shows it as lost";
  else if (std::ranges::any_of(health.map.nodes, is_out))
    why =
        "still has replicas that no other node has taken: add a node if there are too few, and retry once chordfs "
        "status shows it as lost";
  return Error{Errc::invalid, fmt::format("{} {}", printable(node->at.text()), why)};
}

Result<std::vector<NodeHealth>> find_chosen(const Health& health, const NodeChoice& choice) {
  std::set<std::pair<Endpoint, std::string>> seen;
  std::vector<NodeHealth> chosen;
  const auto add = [&](const NodeHealth& node) {
    if (seen.emplace(node.at, node.node).second) chosen.push_back(node);
  };
  for (const auto& typed : choice.nodes) {
    TRY(const auto node, find_in(health, typed));
    add(node);
  }
  for (const auto& [label, name] : {std::pair(&NodeHealth::zone, choice.zone), {&NodeHealth::host, choice.host}}) {
    if (name.empty()) continue;
    if (std::ranges::count(health.nodes, name, label) == 0)
      return Error{Errc::invalid,
                   fmt::format("no node has the zone or host {}: see chordfs ring --json", printable(name))};
    for (const auto& node : health.nodes)
      if (node.*label == name) add(node);
  }
  return chosen;
}

Result<NodeHealth> find_in(const Health& health, const std::string& typed) {
  auto node = find_among(health.nodes, typed);
  if (node.code() != Errc::not_found) return node;
  if (find_among(health.lost, typed))
    return Error{Errc::invalid, printable(typed) + " is evicted already: see chordfs status"};
  return Error{Errc::invalid, printable(typed) + " is not a node of this ring: see chordfs ring"};
}

}  // namespace chordfs::cli
