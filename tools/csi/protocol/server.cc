#include "tools/csi/protocol/server.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server_builder.h>
#include <spdlog/spdlog.h>

#include <csignal>

#include "proto/base/text/printable.h"
#include "tools/csi/protocol/capability.h"
#include "tools/csi/protocol/csi.grpc.pb.h"

namespace chordfs::csi {

namespace {
class IdentityService final : public v1::Identity::Service {
  grpc::Status GetPluginInfo(grpc::ServerContext*, const v1::GetPluginInfoRequest*,
                             v1::GetPluginInfoResponse* response) override {
    response->set_name(kDriverName);
    response->set_vendor_version(CHORDFS_VERSION);
    return {};
  }

  grpc::Status GetPluginCapabilities(grpc::ServerContext*, const v1::GetPluginCapabilitiesRequest*,
                                     v1::GetPluginCapabilitiesResponse* response) override {
    response->add_capabilities()->mutable_service()->set_type(v1::PluginCapability::Service::CONTROLLER_SERVICE);
    response->add_capabilities()->mutable_volume_expansion()->set_type(v1::PluginCapability::VolumeExpansion::ONLINE);
    return {};
  }

  /// A restart does not help against an outage of the ring, so this does not ask the ring.
  grpc::Status Probe(grpc::ServerContext*, const v1::ProbeRequest*, v1::ProbeResponse* response) override {
    response->mutable_ready()->set_value(true);
    return {};
  }
};

grpc::StatusCode status_code(Errc code) {
  switch (code) {
    case Errc::invalid:
    case Errc::name_too_long:
    case Errc::not_directory:
      return grpc::INVALID_ARGUMENT;
    case Errc::not_found:
      return grpc::NOT_FOUND;
    case Errc::exists:
      return grpc::ALREADY_EXISTS;
    case Errc::busy:
    case Errc::stale:
      return grpc::ABORTED;
    case Errc::out_of_range:
      return grpc::OUT_OF_RANGE;
    case Errc::disk_full:
    case Errc::over_quota:
    case Errc::too_big:
      return grpc::RESOURCE_EXHAUSTED;
    case Errc::not_permitted:
    case Errc::not_supported:
    case Errc::read_only:
    case Errc::wrong_ring:
    case Errc::wrong_version:
      return grpc::FAILED_PRECONDITION;
    default:
      // The call may have taken effect. With this code the sidecars repeat it until they know.
      return grpc::UNAVAILABLE;
  }
}
}  // namespace

Result<void> serve_until_terminated(const std::vector<std::string>& sockets,
                                    const std::vector<grpc::Service*>& services) {
  static IdentityService identity;
  grpc::ServerBuilder builder;
  builder.RegisterService(&identity);
  for (auto* service : services) builder.RegisterService(service);
  for (const auto& socket : sockets) builder.AddListeningPort("unix:" + socket, grpc::InsecureServerCredentials());
  static const auto server = builder.BuildAndStart();
  if (!server)
    return {Errc::io_error,
            fmt::format(
                "cannot listen at {}: the directory must exist and be writable, and the path shorter than 108 bytes",
                fmt::join(sockets, " and "))};
  spdlog::info("serving at {}", sockets.front());
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  while (sigwaitinfo(&signals, nullptr) < 0) continue;
  return {};
}

grpc::Status failure(const std::string& call, const Error& error) {
  const auto text = error.context.empty() ? error.text() : error.context;
  spdlog::warn("{}: {}", call, text);
  return {status_code(error.code), printable(text)};
}

bool is_final(Errc code) {
  return status_code(code) != grpc::UNAVAILABLE && status_code(code) != grpc::ABORTED;
}

Result<MemberKeyPtr> driver_key() {
  Keyring keyring(Keyring::usual_directory());
  const auto rings = keyring.rings();
  if (rings.empty())
    return {Errc::not_permitted,
            "the ChordFS driver has no key: run `chordfs csi secrets DIRECTORY | kubectl apply -f -` in its namespace"};
  if (rings.size() > 1)
    return {Errc::not_permitted,
            "the ChordFS driver has keys of several rings: delete its Secrets, and create them again"};
  return keyring.find(rings.front());
}

}  // namespace chordfs::csi
