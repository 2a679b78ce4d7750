#include "tools/cli/reports/recovery.h"

#include <algorithm>
#include <iterator>
#include <tuple>

#include "proto/rpc/endpoint.h"

namespace chordfs::cli {

namespace {
/// One arc, as those say who have a copy and follow nobody.
struct Orphaned {
  bool led = false;
  bool relies_on_lost = false;
  std::uint64_t term = 0;
  const wire::Status::Arc* best = nullptr;
  Endpoint at;
};

auto how_much(const wire::Status::Arc& row) {
  return std::tuple(row.whole(), row.last_term(), row.last());
}

bool has_live_majority(const wire::Status::Arc& row) {
  int balance = 0;
  for (const auto& member : row.members())
    if (!member.learner()) balance += member.live() ? 1 : -1;
  return balance > 0;
}

/// Returns true if the replica follows a lost leader, or leads with the votes of lost members.
bool relies_on(const std::set<Endpoint>& lost, const wire::Status::Arc& row) {
  const auto is_counted = [&](const auto& member) {
    return member.live() && lost.contains(endpoint_of(member.peer()));
  };
  return (row.has_leader() && lost.contains(endpoint_of(row.leader()))) ||
         std::ranges::any_of(row.members(), is_counted) || (!row.members().empty() && !has_live_majority(row));
}
}  // namespace

Recovery plan_recovery(const ArcMap& arcs, const std::vector<wire::Status>& statuses, const std::set<Endpoint>& lost) {
  std::vector<Orphaned> all(arcs.count());
  std::set<std::string> here;
  for (const auto& status : statuses) {
    here.insert(status.peer().node());
    for (const auto& row : status.arcs()) {
      if (row.arc() >= arcs.count()) continue;
      auto& arc = all[row.arc()];
      arc.led |= row.has_leader();
      arc.relies_on_lost |= relies_on(lost, row);
      arc.term = std::max(arc.term, row.term());
      if (arc.best && how_much(*arc.best) >= how_much(row)) continue;
      arc.best = &row;
      arc.at = endpoint_of(status.peer());
    }
  }
  Recovery recovery;
  for (ArcNumber number = 0; number < arcs.count(); ++number) {
    const auto& arc = all[number];
    recovery.undecided += arc.relies_on_lost ? 1 : 0;
    if (arc.led) continue;
    if (!arc.best || !arc.best->whole()) {
      recovery.gone.push_back(number);
      continue;
    }
    std::vector<Endpoint> missing;
    for (const auto& voter : arc.best->voters())
      if (!here.contains(voter.node())) missing.push_back(endpoint_of(voter));
    // Those that are left are about to choose a leader.
    if (2 * missing.size() < static_cast<std::size_t>(arc.best->voters_size())) continue;
    std::ranges::copy_if(missing, std::inserter(recovery.silent, recovery.silent.end()),
                         [&](const Endpoint& voter) { return !lost.contains(voter); });
    for (const auto& voter : arc.best->voters())
      if (!here.contains(voter.node())) recovery.given_up.insert(voter.node());
    Recovery::Step step{.at = arc.at, .order = {}};
    step.order.set_arc(number);
    step.order.set_term(arc.term + 1);
    step.order.set_last(arc.best->last());
    step.order.set_last_term(arc.best->last_term());
    recovery.steps.push_back(std::move(step));
  }
  return recovery;
}

}  // namespace chordfs::cli
