#pragma once
// How `chordfs status` and `chordfs can-stop` tell people of the ring's health. Pure. Thread: main's.

#include <string>
#include <vector>

#include "proto/overview/health.h"

namespace chordfs::cli {

/// Returns one line that begins with HEALTHY, FULL, DEGRADED, DAMAGED or UNAVAILABLE. The first two are `well()`.
std::string verdict_line(const Health& health);
/// Returns what keeps a ring from being `well()`, one phrase each, such as "10.0.0.7:6000 is down".
std::vector<std::string> faults_of(const Health& health);

/// What a person reads: several lines, the verdict first.
std::string text_of(const Health& health, const Filling& filling);

/// May these nodes stop together?
struct StopAdvice {
  std::size_t broken = 0;            ///< Arcs that would be without a majority.
  std::vector<Endpoint> waited_for;  ///< Nodes that vote in them and are not there, or not complete.
  bool may() const { return broken == 0; }
};
StopAdvice advice(const Health& health, const std::set<std::string>& nodes);

/// The one that a person means, up or down. Errors: invalid (no node of this ring).
Result<NodeHealth> find_in(const Health& health, const std::string& typed);
/// The same among those that were lost.
Result<LostNode> find_lost(const Health& health, const std::string& typed);

}  // namespace chordfs::cli
