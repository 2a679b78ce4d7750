#pragma once
// add() makes a directory a secondary. It goes on from a snapshot that the two directories have in common since a
// promotion, with the options of that time. Thread: the Runtime's. Errors: they say what to do, and the caller adds the
// directory.

#include <cstdint>
#include <optional>
#include <string>

#include "tools/mirror/site.h"

namespace chordfs::mirror {

/// Options that are not given stay as they are, or as they were before a switch-over.
struct Options {
  std::optional<std::uint64_t> every_seconds = {}, rate = {};
  std::optional<std::uint32_t> keep = {};
  std::optional<std::string> via = {};

  void apply_to(wire::Mirror& mirror) const;
};

/// Fails if the directory, or with `is_parent` a new one in it, could not become a secondary. It changes nothing.
awaitable<Result<void>> check_target(Site& site, Ino dir, bool is_parent = false);

struct Pairing {
  Ino dir = 0;
  std::string path;
  Ino source_dir = 0;
  Options options;
};
struct Added {
  wire::Mirror record;
  bool is_new = false;
  std::string diverged = {};  ///< There was no common snapshot, so this one keeps what the directory had.
  /// This directory above the source keeps users out, and none does so here. A mirror without a commit begins paused.
  std::string closed_above = {};
  /// The source holds the common snapshot, of this name, for a secret that is lost. No round can release it.
  std::string orphaned_hold = {};
};
/// The directory must be empty, or be demoted and have been paired with the source before. If it mirrors that source
/// already, it gets the new options.
awaitable<Result<Added>> add(Site& site, RingClient& source, Pairing pairing);

}  // namespace chordfs::mirror
