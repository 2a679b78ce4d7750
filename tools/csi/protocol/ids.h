#pragma once
// The ID of a volume is RING:/PATH, and that of a snapshot RING:/PATH/.snapshots/NAME. Pure; any thread.

#include <string>
#include <string_view>

#include "proto/base/result.h"
#include "proto/id/id.h"

namespace chordfs::csi {

struct VolumeId {
  std::string ring;  ///< The first digits of the ring's identity. A static volume may leave them out.
  std::string path;

  /// Errors: invalid; not_found for a word without a slash, which names nothing in any ring.
  static Result<VolumeId> parse(std::string_view text);
  bool is_of(const Uuid& identity) const { return identity.hex().starts_with(ring); }
  std::string text() const { return ring + ":" + path; }
};

struct SnapshotId {
  VolumeId volume;
  std::string name;

  static Result<SnapshotId> parse(std::string_view text);
  std::string path() const;
};

}  // namespace chordfs::csi
