#include "tools/csi/controller/controller_service.h"

#include <google/protobuf/text_format.h>
#include <spdlog/spdlog.h>

#include "tools/csi/controller/ring_worker.h"
#include "tools/csi/controller/snapshots.h"
#include "tools/csi/controller/volumes.h"
#include "tools/csi/protocol/csi.grpc.pb.h"
#include "tools/csi/protocol/server.h"

namespace chordfs::csi {

namespace {
/// Equal requests give the same line. Secrets are unknown fields, and are not in it.
std::string line_of(const google::protobuf::Message& request) {
  google::protobuf::TextFormat::Printer printer;
  printer.SetSingleLineMode(true);
  printer.SetHideUnknownFields(true);
  std::string fields;
  printer.PrintToString(request, &fields);
  return request.GetDescriptor()->name() + " { " + fields + "}";
}

template <class Asked>
std::string subject_of(const Asked& request) {
  const auto last_name = [](const std::string& id) { return id.substr(id.rfind('/') + 1); };
  if constexpr (requires { request.name(); })
    return request.name();
  else if constexpr (requires { request.volume_id(); })
    return last_name(request.volume_id());
  else
    return last_name(request.snapshot_id());
}

class ControllerService final : public v1::Controller::Service {
 public:
  ControllerService(std::vector<Endpoint> via, std::string directory) : worker_(std::move(via), std::move(directory)) {}

 private:
  template <class Asked, class Response>
  grpc::Status answer(awaitable<Result<Response>> (*call)(VolumeDirectory&, Asked), const Asked& request,
                      Response& response, RingWorker::Queue queue = RingWorker::Queue::calls) {
    const auto line = line_of(request);
    const auto result = worker_.run({line, subject_of(request)}, queue,
                                    [call, request](VolumeDirectory& directory) -> awaitable<Result<std::string>> {
                                      CO_TRY(const auto made, co_await call(directory, request));
                                      co_return made.SerializeAsString();
                                    });
    if (!result) return failure(line, result.error());
    spdlog::info("{}: done", line);
    response.ParseFromString(*result);
    return {};
  }

  grpc::Status ControllerGetCapabilities(grpc::ServerContext*, const v1::ControllerGetCapabilitiesRequest*,
                                         v1::ControllerGetCapabilitiesResponse* response) override {
    using Rpc = v1::ControllerServiceCapability::RPC;
    for (const auto type : {Rpc::CREATE_DELETE_VOLUME, Rpc::CREATE_DELETE_SNAPSHOT, Rpc::LIST_SNAPSHOTS,
                            Rpc::CLONE_VOLUME, Rpc::EXPAND_VOLUME})
      response->add_capabilities()->mutable_rpc()->set_type(type);
    return {};
  }

  grpc::Status CreateVolume(grpc::ServerContext*, const v1::CreateVolumeRequest* request,
                            v1::CreateVolumeResponse* response) override {
    const bool copies = request->volume_content_source().type_case() != v1::VolumeContentSource::TYPE_NOT_SET;
    return answer(create_volume, *request, *response, copies ? RingWorker::Queue::copies : RingWorker::Queue::calls);
  }

  grpc::Status DeleteVolume(grpc::ServerContext*, const v1::DeleteVolumeRequest* request,
                            v1::DeleteVolumeResponse* response) override {
    return answer(delete_volume, *request, *response);
  }

  grpc::Status ControllerExpandVolume(grpc::ServerContext*, const v1::ControllerExpandVolumeRequest* request,
                                      v1::ControllerExpandVolumeResponse* response) override {
    return answer(expand_volume, *request, *response);
  }

  grpc::Status ValidateVolumeCapabilities(grpc::ServerContext*, const v1::ValidateVolumeCapabilitiesRequest* request,
                                          v1::ValidateVolumeCapabilitiesResponse* response) override {
    return answer(validate_volume, *request, *response);
  }

  grpc::Status CreateSnapshot(grpc::ServerContext*, const v1::CreateSnapshotRequest* request,
                              v1::CreateSnapshotResponse* response) override {
    return answer(create_snapshot, *request, *response);
  }

  grpc::Status DeleteSnapshot(grpc::ServerContext*, const v1::DeleteSnapshotRequest* request,
                              v1::DeleteSnapshotResponse* response) override {
    return answer(delete_snapshot, *request, *response);
  }

  grpc::Status ListSnapshots(grpc::ServerContext*, const v1::ListSnapshotsRequest* request,
                             v1::ListSnapshotsResponse* response) override {
    return answer(list_snapshot_page, *request, *response);
  }

  RingWorker worker_;
};
}  // namespace

Result<void> run_controller(const std::string& socket, std::vector<Endpoint> via, std::string directory) {
  static ControllerService controller(std::move(via), std::move(directory));
  return serve_until_terminated({socket}, {&controller});
}

}  // namespace chordfs::csi
