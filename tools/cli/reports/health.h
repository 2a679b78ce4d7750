#pragma once
// How `chordfs status` and `chordfs can-stop` tell people of the ring's health. Pure. Thread: main's.

#include <string>
#include <vector>

#include "proto/overview/health.h"

namespace chordfs::cli {

/// Returns one line that begins with HEALTHY, IMPAIRED, FULL, DEGRADED, DAMAGED or UNAVAILABLE. The first three are
/// `well()`.
std::string verdict_line(const Health& health);
/// Returns what keeps a ring from being `well()`, one phrase each, such as "10.0.0.7:6000 is down".
std::vector<std::string> faults_of(const Health& health);

/// What a person reads: several lines, the verdict first.
std::string text_of(const Health& health, const Filling& filling);

/// May these nodes stop together?
struct StopAdvice {
  std::size_t broken = 0;              ///< Arcs that would be without a majority.
  std::vector<Endpoint> waited_for;    ///< Nodes that vote in them and are not there, or not complete.
  std::set<std::string> classes = {};  ///< These storage classes need the nodes where the default one does not.
  bool may() const { return broken == 0; }
};
StopAdvice advice(const Health& health, const std::set<std::string>& nodes);

/// These are the arguments of `can-stop` and `maintenance`.
struct NodeChoice {
  std::vector<std::string> nodes;
  std::string zone, host;

  bool empty() const { return nodes.empty() && zone.empty() && host.empty(); }
};
Result<std::vector<NodeHealth>> find_chosen(const Health& health, const NodeChoice& choice);

/// Nodes in maintenance count as stopped, because they may stop at any moment.
StopAdvice advice_on(const Health& health, const std::vector<NodeHealth>& nodes);
std::string advice_text(const Health& health, const std::vector<NodeHealth>& nodes, const StopAdvice& advice);
std::string names_of(const std::vector<NodeHealth>& nodes);

/// Returns the node's address, or the first digits of its identity if another node has or had the same address.
std::string name_for_commands(const Health& health, const std::string& node, const Endpoint& at);

/// The one that a person means, up or down. Errors: invalid (no node of this ring).
Result<NodeHealth> find_in(const Health& health, const std::string& typed);
/// The same among those that were lost.
Result<LostNode> find_lost(const Health& health, const std::string& typed);

}  // namespace chordfs::cli
