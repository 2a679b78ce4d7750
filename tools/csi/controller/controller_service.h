#pragma once
// The role `controller` serves CSI's Controller service. All its state is in the ring, so several may run at once.

#include <string>
#include <vector>

#include "proto/rpc/transport.h"

namespace chordfs::csi {

/// Returns after SIGTERM. Its threads run on, so the process must then end without destructors.
Result<void> run_controller(const std::string& socket, std::vector<Endpoint> via, std::string directory);

}  // namespace chordfs::csi
