#pragma once
// Finds the trace socket of a mount, without a call to the mount: that would hang in an outage. Thread: main's.

#include <string>

#include "proto/base/result.h"
#include "proto/rpc/os/local_socket.h"

namespace chordfs::cli {

/// Errors say what to do, but do not name the path.
Result<LocalSocket> connect_to_trace_socket(const std::string& path);

}  // namespace chordfs::cli
