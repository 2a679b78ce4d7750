#include "tools/csi/cluster/local_ring.h"

#include <algorithm>

#include "proto/rpc/endpoint.h"
#include "proto/rpc/os/asio_runtime.h"
#include "tools/cli/access/enrolment.h"
#include "tools/cli/frame/connection.h"
#include "tools/cli/reports/health.h"
#include "tools/cli/reports/nodes.h"

namespace chordfs::csi {

namespace {
constexpr std::uint32_t kNodeTokenSeconds = 300;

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

Result<void> check_ready(const std::string& via) {
  return with_ring<void>(via, [&](cli::Connection& ring) -> awaitable<Result<void>> {
    CO_TRY(const auto status, co_await cli::ask_status(ring.client, parse_endpoints(via)->front(), {}));
    CO_TRY(const auto health, co_await look_at_health(ring.client));
    const auto own = endpoint_of(status.peer());
    for (const auto& node : health.nodes)
      if (const auto advice = cli::advice_on(health, {node}); std::ranges::count(advice.waited_for, own) > 0)
        co_return Error{Errc::unavailable, cli::advice_text(health, {node}, advice)};
    co_return Result<void>();
  });
}

}  // namespace chordfs::csi
