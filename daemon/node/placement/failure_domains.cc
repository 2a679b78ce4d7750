#include "daemon/node/placement/failure_domains.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>
#include <utility>

namespace chordfs {
namespace {

/// Names the domains of candidates.
class Domains {
 public:
  /// Hosts count only once all nodes tell theirs, so that a rolling upgrade moves no data back and forth.
  explicit Domains(const std::vector<Candidate>& candidates)
      : has_hosts_(std::ranges::none_of(candidates, [](const auto& one) { return one.is_known && one.host.empty(); })) {
  }

  std::string host_of(const Candidate& one) const {
    return has_hosts_ && !one.host.empty() ? "h" + one.host : "n" + one.peer.node();
  }
  std::string zone_of(const Candidate& one) const { return one.zone.empty() ? host_of(one) : "z" + one.zone; }

 private:
  bool has_hosts_;
};

struct Covered {
  std::set<std::string> zones, hosts;
};

Covered covered_by(const std::vector<Candidate>& candidates, const Domains& domains) {
  Covered covered;
  for (const auto& one : candidates) {
    if (one.leaving) continue;
    covered.zones.insert(domains.zone_of(one));
    covered.hosts.insert(domains.host_of(one));
  }
  return covered;
}

}  // namespace

std::vector<wire::Peer> choose(const std::vector<Candidate>& candidates, int replicas) {
  const Domains domains(candidates);
  const bool has_labels =
      std::ranges::any_of(candidates, [](const auto& one) { return !one.zone.empty() || !one.host.empty(); });
  const bool members_stay =
      has_labels && std::ranges::any_of(candidates, [](const auto& one) { return one.is_member && !one.is_known; });

  std::map<std::string, int> taken;
  const auto rank = [&](const Candidate* one) {
    const bool comes_last = members_stay ? !one->is_member : has_labels && !one->is_known;
    return std::tuple(comes_last, taken[domains.zone_of(*one)], taken["+" + domains.host_of(*one)]);
  };

  std::vector<const Candidate*> left, chosen;
  for (const auto& one : candidates)
    if (!one.leaving) left.push_back(&one);
  while (!left.empty() && std::ssize(chosen) < replicas) {
    const auto best = std::ranges::min_element(left, {}, rank);
    ++taken[domains.zone_of(**best)];
    ++taken["+" + domains.host_of(**best)];
    chosen.push_back(*best);
    left.erase(best);
  }

  std::ranges::sort(chosen);
  std::vector<wire::Peer> peers;
  peers.reserve(chosen.size());
  for (const auto* one : chosen) peers.push_back(one->peer);
  return peers;
}

bool lacks_domains(const std::vector<Candidate>& candidates, int replicas) {
  return std::ssize(covered_by(candidates, Domains(candidates)).zones) < replicas;
}

std::vector<Candidate> from_other_domains(const std::vector<Candidate>& candidates,
                                          const std::vector<Candidate>& others, int replicas) {
  const Domains domains(candidates);
  const auto covered = covered_by(candidates, domains);
  std::vector<Candidate> found;
  for (const auto& one : others) {
    if (!one.is_known || one.leaving) continue;
    const bool new_zone = std::ssize(covered.zones) < replicas && !covered.zones.contains(domains.zone_of(one));
    const bool new_host = std::ssize(covered.hosts) < replicas && !covered.hosts.contains(domains.host_of(one));
    if (new_zone || new_host) found.push_back(one);
  }
  return found;
}

}  // namespace chordfs
