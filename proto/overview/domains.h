#pragma once
// These functions tell whether a ring survives the loss of a whole host or zone. They are pure.

#include <set>
#include <string>
#include <vector>

#include "proto/overview/health.h"

namespace chordfs {

enum class DomainKind { host, zone };

struct Domain {
  std::string name;
  std::set<std::string> nodes;   ///< These are identities, as in NodeHealth.
  std::size_t arcs_needing = 0;  ///< So many arcs would have no majority of complete replicas without these nodes.
  bool data_survives = false;
  bool may_be_lost = false;  ///< All files would stay available.
};

/// Returns the labelled domains, by name.
std::vector<Domain> domains_of(const Health& health, DomainKind kind);

struct DomainVerdict {
  std::size_t domains = 0;
  bool any_may_be_lost = false;
  std::string text;
};
/// Returns a verdict on hosts if nodes share one, and one on zones if there are any.
std::vector<DomainVerdict> verdicts_on_domains(const Health& health);

}  // namespace chordfs
