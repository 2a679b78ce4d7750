#include "tools/csi/node/node_service.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <unistd.h>

#include <algorithm>
#include <csignal>
#include <functional>
#include <mutex>
#include <set>

#include "proto/base/at_end.h"
#include "proto/base/text/printable.h"
#include "proto/keys/key_file.h"
#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "proto/wire/posix/names.h"
#include "tools/cli/access/csi_layout.h"
#include "tools/csi/node/bind_mounts.h"
#include "tools/csi/node/mount_store.h"
#include "tools/csi/protocol/capability.h"
#include "tools/csi/protocol/csi.grpc.pb.h"
#include "tools/csi/protocol/ids.h"
#include "tools/csi/protocol/promotion.h"
#include "tools/csi/protocol/registration.grpc.pb.h"
#include "tools/csi/protocol/ring_access.h"
#include "tools/csi/protocol/server.h"

namespace chordfs::csi {

namespace {
class RegistrationService final : public pluginregistration::Registration::Service {
 public:
  explicit RegistrationService(std::string socket) : socket_(std::move(socket)) {}

 private:
  grpc::Status GetInfo(grpc::ServerContext*, const pluginregistration::InfoRequest*,
                       pluginregistration::PluginInfo* info) override {
    info->set_type("CSIPlugin");
    info->set_name(kDriverName);
    info->set_endpoint(socket_);
    info->add_supported_versions("1.0.0");
    return {};
  }

  grpc::Status NotifyRegistrationStatus(grpc::ServerContext*, const pluginregistration::RegistrationStatus* status,
                                        pluginregistration::RegistrationStatusResponse*) override {
    if (status->plugin_registered()) return {};
    // The kubelet tries again only with a new socket.
    spdlog::error("the kubelet has not registered the driver, which restarts: {}", status->error());
    ::kill(::getpid(), SIGTERM);
    return {};
  }

  const std::string socket_;
};

void add_usage(v1::NodeGetVolumeStatsResponse& response, const struct statvfs& space) {
  const auto add = [&](v1::VolumeUsage::Unit unit, std::uint64_t scale, std::uint64_t total, std::uint64_t unused,
                       std::uint64_t available) {
    auto& usage = *response.add_usage();
    usage.set_unit(unit);
    usage.set_total(static_cast<std::int64_t>(scale * total));
    usage.set_used(static_cast<std::int64_t>(scale * (total - std::min(unused, total))));
    usage.set_available(static_cast<std::int64_t>(scale * available));
  };
  add(v1::VolumeUsage::BYTES, space.f_frsize, space.f_blocks, space.f_bfree, space.f_bavail);
  // Without a limit of files the mount reports one free inode for each free block, which would set off inode alerts.
  if (space.f_ffree != space.f_bavail) add(v1::VolumeUsage::INODES, 1, space.f_files, space.f_ffree, space.f_favail);
}

bool is_read_only(const v1::NodePublishVolumeRequest& request) {
  const auto& context = request.volume_context();
  const auto writable = context.find(cli::kWritableAttribute);
  return request.readonly() ||
         (is_reader_only(request.volume_capability()) && (writable == context.end() || writable->second != "true"));
}

/// Only the ring knows whether it has a promoted mirror of another ring's volume.
Result<std::string> ask_for_path(const std::string& via, const VolumeId& id) {
  TRY(auto peers, parse_endpoints(via));
  asio::io_context io(1);
  AsioRuntime runtime(io);
  return run_to_end(io, with_ring(runtime, std::move(peers), [&](RingClient& client, FileSystem& files) {
                      return local_path(client, files, id);
                    }));
}

class NodeService final : public v1::Node::Service {
 public:
  NodeService(NodeOptions options, MountStore& mounts) : options_(std::move(options)), mounts_(mounts) {}

 private:
  grpc::Status NodeGetInfo(grpc::ServerContext*, const v1::NodeGetInfoRequest*,
                           v1::NodeGetInfoResponse* response) override {
    response->set_node_id(options_.node_id);
    return {};
  }

  grpc::Status NodeGetCapabilities(grpc::ServerContext*, const v1::NodeGetCapabilitiesRequest*,
                                   v1::NodeGetCapabilitiesResponse* response) override {
    using Rpc = v1::NodeServiceCapability::RPC;
    for (const auto type : {Rpc::GET_VOLUME_STATS, Rpc::VOLUME_CONDITION})
      response->add_capabilities()->mutable_rpc()->set_type(type);
    return {};
  }

  grpc::Status NodePublishVolume(grpc::ServerContext*, const v1::NodePublishVolumeRequest* request,
                                 v1::NodePublishVolumeResponse*) override {
    return change_target("publish", request->volume_id(), request->target_path(), [&] { return publish(*request); });
  }

  grpc::Status NodeUnpublishVolume(grpc::ServerContext*, const v1::NodeUnpublishVolumeRequest* request,
                                   v1::NodeUnpublishVolumeResponse*) override {
    const auto& target = request->target_path();
    return change_target("unpublish", request->volume_id(), target, [&] {
      // Removing a bind mount flushes nothing. If the ring is down, the mount keeps the changes until it is back.
      if (const auto flushed = mount_on(target) ? flush(target) : Result<void>(); !flushed)
        spdlog::warn("{} was not flushed: {}", request->volume_id(), flushed.error().context);
      return unbind_volume(target);
    });
  }

  grpc::Status NodeGetVolumeStats(grpc::ServerContext*, const v1::NodeGetVolumeStatsRequest* request,
                                  v1::NodeGetVolumeStatsResponse* response) override {
    const auto& path = request->volume_path();
    if (request->volume_id().empty() || path.empty())
      return failure("statistics", {Errc::invalid, "the request needs a volume ID and a path"});
    const auto mounted = mount_on(path);
    if (!mounted || mounted->type != kMountType)
      return failure("statistics", {Errc::not_found, "no ChordFS volume is mounted at " + path});
    const auto space = volume_usage(path);
    auto normal = space ? Result<void>() : space.error();
    if (normal && !mounted->flags.starts_with("ro")) normal = check_writable(path);
    if (normal && space->f_bavail == 0)
      normal = Error{Errc::disk_full,
                     "the volume has no free space: its size or a quota is used up, or its disks are full or down"};
    // The kubelet discards an answer without any usage, and the condition with it.
    add_usage(*response, space.value_or(decltype(space)::value_type{}));
    response->mutable_volume_condition()->set_abnormal(!normal);
    response->mutable_volume_condition()->set_message(normal ? "the volume answers"
                                                             : printable(normal.error().context));
    return {};
  }

  grpc::Status change_target(const std::string& verb, const std::string& id, const std::string& target,
                             const std::function<Result<void>()>& change) {
    const auto call = fmt::format("{} {} at {}", verb, id, target);
    if (id.empty() || !target.starts_with('/'))
      return failure(call, {Errc::invalid, "the request needs a volume ID and an absolute target path"});
    if (const std::lock_guard lock(mutex_); !busy_targets_.insert(target).second)
      return failure(call, {Errc::busy, "another call for this path is still running"});
    const AtEnd ended([&] {
      const std::lock_guard lock(mutex_);
      busy_targets_.erase(target);
    });
    if (const auto changed = change(); !changed) return failure(call, changed.error());
    spdlog::info("{}: done", call);
    return {};
  }

  Result<void> publish(const v1::NodePublishVolumeRequest& request) {
    TRY(const auto wanted, parse_capability(request.volume_capability()));
    TRY(const auto id, VolumeId::parse(request.volume_id()));
    TRY(const auto key, driver_key());
    const auto& ring = key->says.ring;
    TRY(const auto path, id.is_of(ring) ? Result<std::string>(id.path) : ask_for_path(options_.via, id));
    const bool read_only = is_read_only(request) || wanted.read_only;
    const auto& target = request.target_path();
    if (const auto there = mount_on(target)) {
      if (there->type != kMountType || directory_of(*there) != path || there->flags.starts_with("ro") != read_only)
        return {Errc::exists, "another volume, or this one with other access, is already mounted at " + target};
      const auto answered = volume_usage(target);
      if (answered.code() != Errc::bad_handle) return answered ? Result<void>() : answered.error();
      TRY_VOID(unbind_volume(target));
    }
    // A mount keeps its key, so new pods get another mount once the Secret has changed.
    const auto name = fmt::format("{}-{:016x}", ring.brief(), name_hash(to_pem(*key) + wanted.options));
    TRY(const auto point,
        mounts_.acquire(name, *key, {"--via", options_.via, "--ring", ring.hex(), "-o", wanted.options}));
    return bind_volume(*point, path, target, read_only);
  }

  const NodeOptions options_;
  MountStore& mounts_;
  std::mutex mutex_;
  std::set<std::string> busy_targets_;
};
}  // namespace

Result<void> run_node(const NodeOptions& options, const StateDirectory& directory) {
  if (const auto installed = directory.install_mount_program(); !installed)
    spdlog::warn("mounts keep their version, because this one cannot be installed: {}", installed.error().context);
  static MountStore mounts(directory, options.zone);
  static NodeService node(options, mounts);
  static RegistrationService registration(options.socket);
  std::vector sockets{options.socket};
  if (!options.registration_socket.empty()) sockets.push_back(options.registration_socket);
  const auto served = serve_until_terminated(sockets, {&node, &registration});
  const auto handed_over = mounts.prepare_to_exit();
  ::unlink(options.registration_socket.c_str());
  return served ? handed_over : served;
}

}  // namespace chordfs::csi
