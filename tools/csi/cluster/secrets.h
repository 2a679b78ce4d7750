#pragma once
// The role `secrets` runs beside a storage pod's node, with its key (../README.md).

#include <string>

#include "proto/base/result.h"

namespace chordfs::csi {

/// Fills the chart's Secrets whenever they lack a key of the ring. Returns only if that cannot succeed.
Error run_secrets(const std::string& via, const std::string& volumes);
/// Fails unless all of them have one.
Result<void> check_secrets();

}  // namespace chordfs::csi
