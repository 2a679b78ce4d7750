// chordfs-csi is the CSI driver, in one of its roles (README.md).

#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>

#include <csignal>
#include <cstdlib>
#include <exception>

#include "proto/base/process/command_line.h"
#include "proto/base/process/log_format.h"
#include "proto/base/process/mount_table.h"
#include "proto/base/process/private_process.h"
#include "proto/rpc/endpoint.h"
#include "tools/csi/cluster/local_ring.h"
#include "tools/csi/cluster/probe.h"
#include "tools/csi/cluster/secrets.h"
#include "tools/csi/cluster/storage.h"
#include "tools/csi/cluster/zone.h"
#include "tools/csi/controller/controller_service.h"
#include "tools/csi/mounter/mounter.h"
#include "tools/csi/node/node_service.h"

namespace chordfs::csi {
namespace {

struct Settings {
  std::string role, volumes, state;
  NodeOptions node;
  bool asks_for_zone = false;
  StorageOptions storage;
};

void describe_storage(Arguments role, StorageOptions& options) {
  role.option("--worker", options.worker, "The name of this machine in the cluster").required().value_name("NAME");
  role.option("--workers", options.workers, "All machines that store data")
      .required()
      .comma_separated()
      .value_name("NAME[=ADDRESS],...");
  role.option("--host-address", options.host_address, "This machine's address, unless --workers names one")
      .required()
      .value_name("ADDRESS");
  role.option("--disk", options.disk, "The directory for the node's data and keys").required().value_name("PATH");
  role.option("--notes", options.notes, "A directory on the system's disk, for what was served from the other")
      .required()
      .value_name("PATH");
  role.option("ARGUMENT", options.node_arguments, "After --: the port and options for chordfs-node").required();
}

void describe_roles(CommandLine& command_line, Settings& settings) {
  const auto add_role = [&](const std::string& name, const std::string& what) {
    return command_line.add_subcommand(name, what, "The ring's key is read from $CHORDFS_KEYS.",
                                       [&settings, name] { settings.role = name; });
  };
  const auto controller = add_role("controller", "Creates, expands, copies and deletes volumes and snapshots");
  const auto node = add_role("node", "Binds volumes into the pods of this machine");
  const auto mounter = add_role("mounter", "Runs the mounts of this machine");
  const auto storage = add_role("storage", "Founds or joins the chart's ring, and runs its node");
  const auto secrets = add_role("secrets", "Fills the chart's Secrets with keys of its ring");
  const auto probe = add_role("probe", "Exits with 0 if a controller or node answers");
  const auto ready = add_role("probe-storage", "Exits with 0 if this node answers, and keeps no other from stopping");
  add_role("probe-secrets", "Exits with 0 if the chart's Secrets have their keys");
  for (const auto role : {controller, node, probe})
    role.option("--socket", settings.node.socket, "The Unix socket at which CSI is served")
        .required()
        .value_name("PATH");
  for (const auto role : {controller, node, storage, secrets, ready}) {
    role.option("--via", settings.node.via, "Nodes of the ring")
        .required()
        .value_name("PEER[,PEER...]")
        .check([](const std::string& via) {
          const auto parsed = parse_endpoints(via);
          return parsed ? std::string() : parsed.error().context;
        });
  }
  for (const auto role : {node, mounter})
    role.option("--state", settings.state, "A host directory with shared propagation, the same for node and mounter")
        .required()
        .value_name("PATH");
  for (const auto role : {controller, secrets})
    role.option("--directory", settings.volumes, "The directory of the ring that holds the volumes")
        .required()
        .value_name("PATH");
  node.option("--node-id", settings.node.node_id, "The name of this machine in the cluster")
      .required()
      .value_name("NAME");
  node.option("--registration-socket", settings.node.registration_socket,
              "Register with the kubelet at this socket in its plugins_registry")
      .value_name("PATH");
  node.flag("--zone-from-cluster", settings.asks_for_zone, "Give mounts the zone of this machine's Node object");
  describe_storage(storage, settings.storage);
  // The kubelet expands no variable of a ConfigMap in a probe's command.
  ready.option("--workers", settings.storage.workers, "All machines that store data")
      .from_environment("WORKERS")
      .comma_separated()
      .value_name("NAME[=ADDRESS],...");
}

/// Threads inherit the mask, so this comes before any is started.
void block_termination() {
  sigset_t signals;
  sigemptyset(&signals);
  for (const int signal : {SIGTERM, SIGINT}) sigaddset(&signals, signal);
  sigprocmask(SIG_BLOCK, &signals, nullptr);
}

/// The first process of a container gets only the signals that it handles.
void exit_at_termination() {
  for (const int signal : {SIGTERM, SIGINT}) std::ignore = std::signal(signal, [](int) { std::_Exit(0); });
}

Result<void> run_role(Settings settings) {
  if (settings.role == "probe") return probe_driver(settings.node.socket);
  if (settings.role == "probe-storage") return check_ready(settings.node.via, settings.storage.workers);
  if (settings.role == "probe-secrets") return check_secrets();
  if (settings.role == "storage" || settings.role == "secrets") {
    exit_at_termination();
    settings.storage.via = settings.node.via;
    return settings.role == "storage" ? run_storage(settings.storage)
                                      : run_secrets(settings.node.via, settings.volumes);
  }
  if (settings.role == "controller") {
    // Nodes copy the blocks of a clone themselves, and each call would start threads of its own.
    ::setenv("CHORDFS_IO_THREADS", "0", 0);
    block_termination();
    return run_controller(settings.node.socket, *parse_endpoints(settings.node.via),
                          normal_directory(settings.volumes));
  }
  TRY(static const auto directory, StateDirectory::open(settings.state, settings.role));
  block_termination();
  if (settings.asks_for_zone) settings.node.zone = zone_of_worker(settings.node.node_id, settings.state);
  return settings.role == "node" ? run_node(settings.node, directory) : run_mounter(directory);
}

int run_driver(int argc, char** argv) {
  Settings settings;
  CommandLine command_line("chordfs-csi", "Serves ChordFS volumes by the Container Storage Interface.");
  command_line.add_version_flag();
  describe_roles(command_line, settings);
  if (const auto code = command_line.parse(argc, argv)) return *code;
  spdlog::set_default_logger(spdlog::stderr_logger_mt(settings.role));
  set_log_pattern("[%Y-%m-%d %H:%M:%S.%e] [%n] [%l] %*");
  keep_private(077);
  std::ignore = std::signal(SIGPIPE, SIG_IGN);
  const auto ended = run_role(settings);
  if (!ended) spdlog::error("{}", ended.error().context);
  // Every call can be repeated after a crash, so none is waited for.
  std::_Exit(ended ? 0 : 1);
}

}  // namespace
}  // namespace chordfs::csi

int main(int argc, char** argv) try {
  return chordfs::csi::run_driver(argc, argv);
} catch (const std::exception& error) {
  spdlog::error("{}", error.what());
  std::_Exit(1);
}
