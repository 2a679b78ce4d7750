#pragma once
// These functions spread the replicas of an arc over failure domains: first over zones, then over hosts. A host without
// a zone is a zone of its own. They are pure.

#include <string>
#include <vector>

#include "proto/wire/ring.pb.h"

namespace chordfs {

struct Candidate {
  wire::Peer peer;
  std::string zone = {};  ///< This is empty if none was given.
  bool leaving = false;
  std::string host = {};   ///< This is empty for nodes older than version 0.3.
  bool is_known = true;    ///< The node has told its zone and host.
  bool is_member = false;  ///< It has a replica of the arc.
};

/// Returns who should hold an arc, in the Chord order of `candidates`. Each place goes to the first candidate that does
/// not leave, among those whose zone, and then whose host, has the fewest replicas so far. While the domain of a member
/// is unknown, the members stay: any other choice might remove the only replica of a zone.
std::vector<wire::Peer> choose(const std::vector<Candidate>& candidates, int replicas);

/// Returns those of `others` that are in a zone or on a host which `candidates` lack, if these have too few of them.
std::vector<Candidate> from_other_domains(const std::vector<Candidate>& candidates,
                                          const std::vector<Candidate>& others, int replicas);
/// Returns true if there are fewer zones among `candidates` than replicas, so that it is worth looking further.
bool lacks_domains(const std::vector<Candidate>& candidates, int replicas);

}  // namespace chordfs
