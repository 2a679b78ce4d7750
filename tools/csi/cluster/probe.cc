#include "tools/csi/cluster/probe.h"

#include <fmt/format.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>

#include "proto/base/text/printable.h"
#include "tools/csi/protocol/csi.grpc.pb.h"

namespace chordfs::csi {

Result<void> probe_driver(const std::string& socket) {
  namespace v1 = ::csi::v1;
  grpc::ClientContext context;
  v1::ProbeResponse response;
  const auto status = v1::Identity::NewStub(grpc::CreateChannel("unix:" + socket, grpc::InsecureChannelCredentials()))
                          ->Probe(&context, {}, &response);
  if (status.ok()) return {};
  return {Errc::unreachable,
          fmt::format("no driver serves at {}: {}", printable(socket), printable(status.error_message()))};
}

}  // namespace chordfs::csi
