#pragma once
// The two lines of a further disk's marker: which disk it is, and to which ring and node it belongs. Pure; any thread.

#include <optional>
#include <string>
#include <string_view>

#include "proto/id/id.h"
#include "proto/wire/placement.pb.h"

namespace chordfs {

struct DiskOwner {
  /// Both are empty unless the line is one that text() makes.
  static DiskOwner parse(std::string_view line);
  std::string text() const;

  Uuid ring = {}, node = {};

  friend bool operator==(const DiskOwner&, const DiskOwner&) = default;
};

/// The disk's tag follows its owner on the second line, for a node that adopts it. The name is empty if there is none.
wire::DiskTag tag_in_marker(std::string_view line);
std::string owner_line(const DiskOwner& owner, const wire::DiskTag& tag);

std::string marker_of(std::string_view identity);
std::optional<Uuid> identity_in_marker(std::string_view marker);

}  // namespace chordfs
