#include "tools/csi/protocol/ring_access.h"

#include <fmt/format.h>

#include "proto/rpc/endpoint.h"
#include "tools/cli/frame/connection.h"
#include "tools/csi/protocol/server.h"

namespace chordfs::csi {

namespace {
constexpr std::uint64_t kCallCacheBytes = std::uint64_t{32} << 20;
/// This outlasts a failover.
constexpr Duration kOutageTimeout = 10s;
}  // namespace

awaitable<Result<std::string>> with_ring(Runtime& runtime, std::vector<Endpoint> via, RingWork work) {
  // An earlier attempt may have left something, so the caller must not give up on these errors.
  if (const auto key = driver_key(); !key) co_return Error{Errc::unavailable, key.error().context};
  cli::Connection ring(runtime, via);
  auto& client = ring.client;
  client.make_transient();
  // A check of the locks is not enough: the process may be frozen between the check and the change.
  client.fence_at_lapse();
  Result<std::string> result;
  if (const auto connected = co_await client.connect()) {
    client.set_timeout(kOutageTimeout);
    FileSystem files(client, kCallCacheBytes);
    result = co_await work(client, files);
    client.set_timeout({});
    co_await files.stop();
  } else {
    result = Error{Errc::unavailable,
                   fmt::format("cannot connect to the ring at {}: {}. See chordfs status, and the chart's value `via`",
                               text_of(via), connected.error().context)};
  }
  co_await ring.stop();
  co_return result;
}

}  // namespace chordfs::csi
