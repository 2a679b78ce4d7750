#pragma once
// Examination: what an administrator should look after in a ring, and what to type. Pure.

#include <set>
#include <string>
#include <vector>

#include "proto/overview/health.h"

namespace chordfs::cli {

struct Symptom {
  bool fine = true;
  std::string what;    ///< One line.
  std::string advice;  ///< What to type, or where to look. A symptom that is fine and has advice is a note.
};

/// Of all nodes.
std::vector<Symptom> examine(const RingLook& look);

/// Of the ring's keys.
Symptom examine(wire::Admission admission);

/// Of this machine.
struct Machine {
  std::string kernel;       ///< As uname -r says it.
  bool has_fuse = true;     ///< /dev/fuse can be opened.
  bool can_unmount = true;  ///< fusermount3 is there.
  bool is_root = false;
  std::set<std::string> unknown_hosts;  ///< Of nodes.
};
std::vector<Symptom> examine(const Machine& machine);

}  // namespace chordfs::cli
