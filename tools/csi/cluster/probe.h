#pragma once
// The kubelet's own gRPC probes need a TCP port, and the driver has only Unix sockets.

#include <string>

#include "proto/base/result.h"

namespace chordfs::csi {

/// Waits for as long as the driver does not answer: the kubelet has the timeout.
Result<void> probe_driver(const std::string& socket);

}  // namespace chordfs::csi
