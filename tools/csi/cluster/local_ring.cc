#include "tools/csi/cluster/local_ring.h"

#include <algorithm>
#include <set>

#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/nodes.h"
#include "tools/csi/cluster/api_server.h"
#include "tools/csi/cluster/storage.h"

namespace chordfs::csi {

namespace {
constexpr std::uint32_t kNodeTokenSeconds = 300;

using Hosts = std::set<std::string>;

/// Returns none for a node in a minority, which must not take the others for the ones that are cut off.
Hosts silent_hosts_of(const Health& health) {
  Hosts silent, answering;
  for (const auto& node : health.nodes) (node.answers ? answering : silent).insert(node.at.host);
  // A node that was replaced under its address stays silent.
  std::erase_if(silent, [&](const auto& host) { return answering.contains(host); });
  return silent.size() < answering.size() ? silent : Hosts();
}

std::string host_of(const boost::json::value& pod, const std::vector<std::string>& workers) {
  const auto typed = parse_endpoints(typed_address(workers, string_at(pod, "/spec/nodeName")));
  return typed && !typed->empty() ? typed->front().host : string_at(pod, "/status/hostIP");
}

/// A pod that only fails its readiness probe does not count while its node answers, or the survivors would excuse each
/// other.
bool is_pod_down(const boost::json::value& pod, bool is_silent) {
  const auto has = [&](std::string_view pointer, const boost::json::object& wanted) {
    boost::system::error_code missing;
    const auto* list = pod.find_pointer(pointer, missing);
    return list != nullptr && std::ranges::any_of(list->as_array(), [&](const boost::json::value& item) {
             return std::ranges::all_of(wanted, [&](const auto& field) {
               const auto* value = item.as_object().if_contains(field.key());
               return value != nullptr && *value == field.value();
             });
           });
  };
  // A pod with ready containers is marked as not ready only by the control plane, when its kubelet is silent.
  const bool has_ready_containers = has("/status/conditions", {{"type", "ContainersReady"}, {"status", "True"}});
  return ((has_ready_containers || is_silent) && has("/status/conditions", {{"type", "Ready"}, {"status", "False"}})) ||
         !string_at(pod, "/metadata/deletionTimestamp").empty() ||
         !has("/status/containerStatuses", {{"name", "node"}, {"started", true}});
}

bool has_pod_down(const Hosts& silent_hosts, const std::vector<std::string>& workers) {
  const auto pods =
      get_object("/api/v1/namespaces/" + own_namespace() +
                 "/pods?labelSelector=app.kubernetes.io/name%3Dchordfs,app.kubernetes.io/component%3Dstorage");
  return pods && std::ranges::any_of(pods->at("items").as_array(), [&](const auto& pod) {
           return is_pod_down(pod, silent_hosts.contains(host_of(pod, workers)));
         });
}

template <class T, class Work>
Result<T> with_ring(const std::string& via, Work work) {
  asio::io_context io(1);
  AsioRuntime runtime(io);
  cli::Connection ring(runtime, *parse_endpoints(via));
  const auto connected = run_to_end(io, ring.client.connect());
  auto done = connected ? run_to_end(io, work(ring)) : Result<T>(connected.error());
  run_to_end(io, ring.stop());
  if (!done) return {Errc::unavailable, done.error().context};
  return done;
}
}  // namespace

Result<MemberKey> enrol_node(const std::string& via, const std::string& name) {
  return with_ring<MemberKey>(via, [&](cli::Connection& ring) -> awaitable<Result<MemberKey>> {
    auto& client = ring.client;
    CO_TRY(auto token, co_await cli::issue_token(client, Role::node, 1, kNodeTokenSeconds));
    CO_TRY(auto enrolled, co_await cli::enrol(client.runtime(), ring.keyring, client.peers(), std::move(token), name));
    co_return std::move(enrolled.key);
  });
}

Result<void> check_ready(const std::string& via, const std::vector<std::string>& workers) {
  return with_ring<void>(via, [&](cli::Connection& ring) -> awaitable<Result<void>> {
    CO_TRY(const auto status, co_await cli::ask_status(ring.client, parse_endpoints(via)->front(), {}));
    CO_TRY(const auto health, co_await look_at_health(ring.client));
    const auto own = endpoint_of(status.peer());
    const bool all_answer = std::ranges::all_of(health.nodes, [](const auto& node) { return node.answers; });
    for (const auto& node : health.nodes) {
      const auto advice = cli::advice_on(health, {node});
      if (std::ranges::count(advice.waited_for, own) > 0 ||
          (node.at == own && !advice.may() && !all_answer && !has_pod_down(silent_hosts_of(health), workers)))
        co_return Error{Errc::unavailable, cli::advice_text(health, {node}, advice)};
    }
    co_return Result<void>();
  });
}

}  // namespace chordfs::csi
