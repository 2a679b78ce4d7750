#pragma once
// Reads how a volume is to be mounted. The controller checks it too, so that a mistake shows on the claim. Pure.

#include <string>

#include "proto/base/result.h"
#include "tools/csi/protocol/csi.pb.h"

namespace chordfs::csi {

namespace v1 = ::csi::v1;

struct MountRequest {
  std::string options;     ///< For chordfs-mount -o.
  bool read_only = false;  ///< The options ask for it.
};

/// Errors: invalid.
Result<MountRequest> parse_capability(const v1::VolumeCapability& capability);
bool is_reader_only(const v1::VolumeCapability& capability);

}  // namespace chordfs::csi
