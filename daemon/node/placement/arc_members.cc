#include "daemon/node/placement/arc_members.h"

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "proto/cluster/failure_domains.h"

namespace chordfs {
namespace {

/// Numbers `candidates`, followed by `others`. Hosts count only once all candidates tell theirs, so that a rolling
/// upgrade moves no data back and forth.
FailureDomains domains_among(const std::vector<Candidate>& candidates, const std::vector<Candidate>& others = {}) {
  const bool has_hosts =
      std::ranges::none_of(candidates, [](const auto& one) { return one.is_known && one.host.empty(); });
  std::vector<FailureDomains::Labels> labels;
  for (const auto* list : {&candidates, &others})
    for (const auto& one : *list) labels.push_back({has_hosts ? one.host : std::string_view(), one.zone});
  return {labels, 1};
}

struct Covered {
  std::set<std::size_t> zones, hosts;
};

Covered covered_by(const std::vector<Candidate>& candidates, const FailureDomains& domains) {
  Covered covered;
  for (std::size_t i = 0; i < candidates.size(); ++i) {
    if (candidates[i].leaving) continue;
    covered.zones.insert(domains.zone_of(i));
    covered.hosts.insert(domains.host_of(i));
  }
  return covered;
}

}  // namespace

std::vector<wire::Peer> choose(const std::vector<Candidate>& candidates, int replicas) {
  const auto domains = domains_among(candidates);
  const bool has_labels =
      std::ranges::any_of(candidates, [](const auto& one) { return !one.zone.empty() || !one.host.empty(); });
  const bool members_stay =
      has_labels && std::ranges::any_of(candidates, [](const auto& one) { return one.is_member && !one.is_known; });

  std::vector<int> in_zone(candidates.size()), on_host(candidates.size());
  const auto rank = [&](std::size_t i) {
    const bool comes_last = members_stay ? !candidates[i].is_member : has_labels && !candidates[i].is_known;
    return std::tuple(comes_last, in_zone[domains.zone_of(i)], on_host[domains.host_of(i)]);
  };

  std::vector<std::size_t> left, chosen;
  for (std::size_t i = 0; i < candidates.size(); ++i)
    if (!candidates[i].leaving) left.push_back(i);
  while (!left.empty() && std::ssize(chosen) < replicas) {
    const auto best = std::ranges::min_element(left, {}, rank);
    ++in_zone[domains.zone_of(*best)];
    ++on_host[domains.host_of(*best)];
    chosen.push_back(*best);
    left.erase(best);
  }

  std::ranges::sort(chosen);
  std::vector<wire::Peer> peers;
  peers.reserve(chosen.size());
  for (const auto i : chosen) peers.push_back(candidates[i].peer);
  return peers;
}

bool lacks_domains(const std::vector<Candidate>& candidates, int replicas) {
  return std::ssize(covered_by(candidates, domains_among(candidates)).zones) < replicas;
}

std::vector<Candidate> from_other_domains(const std::vector<Candidate>& candidates,
                                          const std::vector<Candidate>& others, int replicas) {
  const auto domains = domains_among(candidates, others);
  const auto covered = covered_by(candidates, domains);
  std::vector<Candidate> found;
  for (std::size_t i = 0; i < others.size(); ++i) {
    const auto& one = others[i];
    const auto is_candidate = [&](const Candidate& known) { return known.peer.node() == one.peer.node(); };
    if (!one.is_known || one.leaving || std::ranges::any_of(candidates, is_candidate)) continue;
    const auto number = candidates.size() + i;
    const bool new_zone = std::ssize(covered.zones) < replicas && !covered.zones.contains(domains.zone_of(number));
    const bool new_host = std::ssize(covered.hosts) < replicas && !covered.hosts.contains(domains.host_of(number));
    if (new_zone || new_host) found.push_back(one);
  }
  return found;
}

}  // namespace chordfs
