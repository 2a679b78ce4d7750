#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <boost/json/array.hpp>

#include "proto/base/text/printable.h"
#include "proto/base/text/utf8.h"
#include "proto/base/text/words.h"
#include "proto/overview/domains.h"
#include "proto/overview/health.h"

// Health in words, and as `chordfs status --json` has it.

namespace chordfs {

namespace json = boost::json;

std::string_view name_of(NodeHealth::State state) {
  switch (state) {
    case NodeHealth::State::up:
      return "up";
    case NodeHealth::State::suspect:
      return "suspect";
    case NodeHealth::State::down:
      return "down";
  }
  return "?";
}

std::string_view name_of(ArcHealth::Copies copies) {
  switch (copies) {
    case ArcHealth::Copies::all:
      return "all";
    case ArcHealth::Copies::majority:
      return "majority";
    case ArcHealth::Copies::no_majority:
      return "no_majority";
  }
  return "?";
}

std::string_view quorum_text(const Health& health) {
  return health.has_fragments() ? "a majority or enough fragments" : "a majority";
}

std::string unavailable_classes_text(const Health& health) {
  const auto is_unavailable = [&](ClassNumber number) {
    return std::ranges::any_of(health.arcs, [&](const ArcHealth& arc) {
      return arc.only(number).copies(health.wanted()) == ArcHealth::Copies::no_majority;
    });
  };
  if (is_unavailable(kDefaultClass)) return {};
  std::vector<std::string> names;
  for (ClassNumber number = 1; number < health.classes.size(); ++number)
    if (health.classes[number].has_data && is_unavailable(number)) names.push_back(health.classes[number].name);
  return names.empty() ? "" : fmt::format("files of class {}", fmt::join(names, " and "));
}

std::string arcs_text(std::size_t count) {
  return count_text(count, "arc");
}

namespace {
/// Rings too small for what they were made for, in plain words; empty for others.
std::vector<std::string> of_a_small_ring(const Health& health) {
  auto nodes = health.nodes.size();
  if (nodes == 1) return {"1 node: losing it loses everything"};
  bool one_voter = std::ranges::all_of(health.arcs, [](const ArcHealth& arc) {
    return arc.led && std::ranges::count(arc.members, false, &ArcHealth::Member::learner) == 1;
  });
  if (!one_voter) return {};
  if (health.replicas == 1)
    return {fmt::format("{}, and the ring keeps one replica, as with --replicas 1: losing a node loses its data",
                        count_text(nodes, "node"))};
  if (nodes > 2) return {};
  return {"2 nodes: each arc has one voting replica; its replica on the other node cannot take over automatically",
          "if either node is down, the arcs that it leads are unavailable; add a third node to avoid that"};
}

void add_partial_failures(const Health& health, std::vector<std::string>& lines) {
  constexpr std::size_t kShownMax = 10;
  const auto& all = health.partial_failures;
  for (std::size_t i = 0; i < std::min(all.size(), kShownMax); ++i) lines.push_back(all[i].text + ": " + all[i].advice);
  if (all.size() > kShownMax) lines.push_back(fmt::format("chordfs doctor lists all {} such faults", all.size()));
}

void add_coding(const Health& health, std::vector<std::string>& lines) {
  const auto layout = health.layout;
  if (!layout.is_coded()) return;
  const auto survived = health.classes.empty() ? health.data_survives() : health.classes.front().data_survives;
  const auto served = health.classes.empty() ? health.can_lose() : health.classes.front().can_lose;
  lines.push_back(fmt::format("erasure code {}: data survives the loss of {}{}", layout.text(),
                              survived == 0 ? "no node" : count_text(static_cast<std::size_t>(survived), "node"),
                              served < survived
                                  ? fmt::format("; files stay available through the loss of {}, because metadata and "
                                                "small blocks need a majority of their replicas",
                                                served == 0 ? "none" : std::to_string(served))
                                  : ""));
  const auto there = static_cast<std::size_t>(std::ranges::count_if(health.nodes, &NodeHealth::answers));
  if (there < layout.width())
    lines.push_back(fmt::format(
        "the erasure code needs {} nodes, and {} answer: {} until a node returns or joins", layout.width(), there,
        there < layout.write_quorum() ? "fragments are missing and new blocks get replicas" : "fragments are missing"));
}
}  // namespace

std::vector<std::string> what_may_be_lost(const Health& health) {
  auto lines = of_a_small_ring(health);
  auto without = health.count(ArcHealth::Copies::no_majority);
  int can_lose = health.can_lose();
  if (can_lose > 0) {
    lines.push_back(fmt::format("you can lose any {} now", count_text(static_cast<std::size_t>(can_lose), "node")));
  } else if (const auto files = unavailable_classes_text(health); !files.empty()) {
    lines.push_back(files + " may fail until more nodes are back; metadata and other classes are available");
  } else if (without > 0 && health.full() > 0 && std::ranges::all_of(health.nodes, &NodeHealth::answers)) {
    lines.push_back(fmt::format("{} cannot be read or changed until the disks have free space", arcs_text(without)));
  } else if (without > 0) {
    lines.push_back(fmt::format("{} can neither be read nor changed until more nodes are back", arcs_text(without)));
    if (health.long_gone()) lines.emplace_back("if those nodes are permanently lost, run chordfs recover");
  } else if (auto choosing = health.choosing(); choosing > 0) {
    lines.push_back(fmt::format("{} {} electing a leader: file operations there wait until the election ends",
                                arcs_text(choosing), choosing == 1 ? "is" : "are"));
  } else if (lines.empty() && health.transfers.lost_blocks == 0) {
    auto bare = std::ranges::count_if(health.arcs, [](const ArcHealth& arc) { return arc.tolerance() <= 0; });
    lines.push_back(fmt::format("you can lose no node now: {} would be left without {}",
                                arcs_text(static_cast<std::size_t>(bare)), quorum_text(health)));
  }
  add_coding(health, lines);
  std::ranges::move(notes_on(health.classes), std::back_inserter(lines));
  add_partial_failures(health, lines);
  if (const auto lost = health.transfers.lost_blocks; lost > 0)
    lines.push_back(fmt::format("{} block{} no intact replica{}: chordfs verify lists the affected files", lost,
                                lost == 1 ? " has" : "s have", health.has_fragments() ? ", or too few fragments" : ""));
  if (const auto damaged = health.transfers.damaged_shards; damaged > 0)
    lines.push_back(
        fmt::format("{} block file{} marked as damaged: see chordfs disk ls", damaged, damaged == 1 ? " is" : "s are"));
  if (health.schedule_overdue > 0s)
    lines.push_back(fmt::format("a scheduled snapshot is overdue by {} min: see chordfs snapshot ls",
                                health.schedule_overdue / 1min));
  if (const auto& lag = health.mirror_lag; lag.has_seconds())
    lines.push_back(fmt::format("{} {} min behind the primary: see chordfs mirror status",
                                lag.late_seconds() > 0 ? "a mirror is late, and up to" : "mirrors are at most",
                                (lag.seconds() / 60) + 1));
  if (health.mirror_lag.differences() > 0)
    lines.emplace_back("a mirror differs from its primary: see chordfs mirror status");
  if (health.mirror_lag.hold_late_seconds() > 0)
    lines.emplace_back("a mirror of this ring is late, and its snapshots pin space here: see chordfs mirror status");
  if (health.transfers.needs_verify)
    lines.emplace_back("nodes were given up, and blocks may be lost with them: run chordfs verify");
  if (health.transfers.needs_verify || health.transfers.lost_blocks > 0)
    lines.emplace_back("if data disks of lost nodes still work, chordfs disk adopt brings their blocks back");
  for (const auto& node : health.nodes)
    for (const auto& disk : node.failed_disks)
      lines.push_back(
          fmt::format("the disk {} of {} has failed: see chordfs disk ls", printable(disk), printable(node.at.text())));
  for (const auto& stall : health.transfers.stalls)
    lines.push_back(fmt::format("{} cannot copy blocks: {}", printable(stall.node), printable(stall.why)));
  if (health.transfers.is_paused && !health.transfers.stalls.empty())
    lines.emplace_back("no other node takes over their blocks until you run chordfs rebalance resume");
  if (auto full = health.full(); full > 0)
    lines.push_back(fmt::format("the disk{} of {} {} full: delete files, add nodes, or give {} more disk space",
                                full == 1 ? "" : "s", count_text(full, "node"), full == 1 ? "is" : "are",
                                full == 1 ? "it" : "them"));
  return lines;
}

namespace {
json::array domains_json(const Health& health, DomainKind kind) {
  json::array rows;
  for (const auto& domain : domains_of(health, kind))
    rows.push_back(json::object{{"name", utf8(domain.name)},
                                {"nodes", domain.nodes.size()},
                                {"can_lose", domain.may_be_lost},
                                {"data_survives", domain.data_survives}});
  return rows;
}

json::value seconds_or_null(const std::optional<Duration>& time) {
  if (!time) return nullptr;
  return std::chrono::duration<double>(*time).count();
}
}  // namespace

json::object to_json(const Health& health, const Filling& filling) {
  using Copies = ArcHealth::Copies;
  json::array nodes, lost, notes, partial_failures, classes;
  for (const auto& one : health.classes) classes.push_back(to_json(one));
  for (const auto& failure : health.partial_failures) partial_failures.push_back(to_json(failure));
  for (const auto& node : health.lost)
    lost.push_back(json::object{{"node", node.node},
                                {"endpoint", utf8(node.at.text())},
                                {"silent_for", seconds_or_null(node.silent_for)},
                                {"fenced", node.fenced},
                                {"host", utf8(node.host)},
                                {"zone", utf8(node.zone)},
                                {"disk_hangs", node.is_stalled}});
  for (const auto& node : health.nodes)
    nodes.push_back(json::object{{"node", node.node},
                                 {"endpoint", utf8(node.at.text())},
                                 {"state", name_of(node.state)},
                                 {"leaving", node.leaving},
                                 {"zone", utf8(node.zone)},
                                 {"answers", node.answers},
                                 {"silent_for", seconds_or_null(node.silent_for)},
                                 {"full", node.full},
                                 {"host", utf8(node.host)},
                                 {"failed_disks", node.failed_disks.size()},
                                 {"maintenance_left", seconds_or_null(node.maintenance_left)},
                                 {"disk_hangs", node.stalled_for.has_value()},
                                 {"rolled_back", node.was_rolled_back},
                                 {"metadata_damaged", node.has_damaged_metadata()}});
  for (const auto& line : what_may_be_lost(health)) notes.emplace_back(line);
  for (const auto& verdict : verdicts_on_domains(health)) notes.emplace_back(verdict.text);
  json::object object{{"ring", health.ring.hex()},
                      {"replicas", health.replicas},
                      {"durability", health.relaxed ? "relaxed" : "full"},
                      {"nodes", std::move(nodes)},
                      {"lost", std::move(lost)},
                      {"arcs", health.arcs.size()},
                      {"copies_wanted", health.wanted()},
                      {"arcs_all", health.count(Copies::all)},
                      {"arcs_majority", health.count(Copies::majority)},
                      {"arcs_no_majority", health.count(Copies::no_majority)},
                      {"arcs_choosing", health.choosing()},
                      {"arcs_surplus", health.with_surplus()},
                      {"learners", health.learners()},
                      {"bytes_left", health.bytes_left()},
                      {"bytes_per_second", nullptr},
                      {"seconds_left", nullptr},
                      {"can_lose", health.can_lose()},
                      {"notes", std::move(notes)},
                      {"partial_failures", std::move(partial_failures)},
                      {"hosts", domains_json(health, DomainKind::host)},
                      {"zones", domains_json(health, DomainKind::zone)},
                      {"repair_bytes", health.transfers.repair_bytes},
                      {"rebalance_bytes", health.transfers.move_bytes},
                      {"rebalance_paused", health.transfers.is_paused},
                      {"lost_blocks", health.transfers.lost_blocks},
                      {"needs_verify", health.transfers.needs_verify},
                      {"schedule_overdue_seconds", health.schedule_overdue.count()},
                      {"mirror_lag_seconds", health.mirror_lag.seconds()},
                      {"mirror_late", health.has_late_mirror()},
                      {"mirror_differences", health.mirror_lag.differences()},
                      {"coding", health.layout.text()},
                      {"data_survives", health.data_survives()},
                      {"convert_bytes", health.transfers.convert_bytes},
                      {"unconverted_bytes", health.transfers.unconverted_bytes},
                      {"classes", std::move(classes)}};
  if (auto rate = rate_of(health, filling)) object["bytes_per_second"] = *rate;
  if (auto time = time_left_of(health, filling)) object["seconds_left"] = std::chrono::duration<double>(*time).count();
  return object;
}

}  // namespace chordfs
