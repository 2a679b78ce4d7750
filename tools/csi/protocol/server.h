#pragma once
// What the gRPC servers of the controller and the node share. gRPC runs each call on a thread of its own.

#include <grpcpp/server.h>

#include <string>
#include <vector>

#include "proto/base/result.h"
#include "proto/keys/keyring.h"
#include "tools/cli/access/csi_layout.h"

namespace chordfs::csi {

inline constexpr const char* kDriverName = cli::kCsiDriverName;

/// Serves these services and Identity on each of the Unix sockets. Returns at SIGTERM or SIGINT, which must be blocked
/// in all threads. Calls are served until the process ends.
Result<void> serve_until_terminated(const std::vector<std::string>& sockets,
                                    const std::vector<grpc::Service*>& services);

/// Logs the failure. Its text becomes an event on the claim or pod.
grpc::Status failure(const std::string& call, const Error& error);
/// After such an error the caller assumes that the call has left nothing behind.
bool is_final(Errc code);

/// Reads the key anew, because the Secret may have changed.
Result<MemberKeyPtr> driver_key();

}  // namespace chordfs::csi
