#pragma once
// The role `node` serves CSI's Node service and the kubelet's registration (../README.md).

#include <string>

#include "tools/csi/mounter/state_directory.h"

namespace chordfs::csi {

struct NodeOptions {
  std::string socket, via, node_id;
  std::string registration_socket;  ///< Empty if there is no kubelet.
  std::string zone;                 ///< For new mounts whose options name none. It may be empty.
};

/// Returns after SIGTERM. Its threads run on, so the process must then end without destructors.
Result<void> run_node(const NodeOptions& options, const StateDirectory& directory);

}  // namespace chordfs::csi
