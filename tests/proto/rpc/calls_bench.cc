// Not a test: prints what calls cost, without keys and with them. Client and server share one thread, so the time is
// the CPU time of both sides. build-test/tests/calls_bench
#include <fmt/format.h>

#include <boost/asio/io_context.hpp>
#include <cstdio>
#include <ctime>
#include <exception>

#include "proto/rpc/os/asio_runtime.h"
#include "proto/rpc/tcp/tcp_transport.h"
#include "tests/proto/keys/keys_of.h"

namespace chordfs {
namespace {

/// Microseconds of CPU that this process has used.
double used() {
  return static_cast<double>(std::clock()) / CLOCKS_PER_SEC * 1e6;
}

struct Side {
  Side(Runtime& runtime, const TestRing* ring)
      : guard(runtime, keyring), transport(runtime, "bench", ring ? &guard : nullptr) {
    if (!ring || !keyring.keep(ring->founder())) return;
    guard.belong_to(*keyring.find(kRing), false);
  }
  TestDirectory directory;
  Keyring keyring{directory.path()};
  Guard guard;
  TcpTransport transport;
};

awaitable<void> call(Transport& transport, Endpoint to, int times, std::size_t payload_bytes) {
  const auto payload = Bytes::take(std::string(payload_bytes, 'x'));
  for (int i = 0; i < times; ++i) {
    Request request;
    if (payload_bytes > 0) {
      request.header.mutable_put_block();
      request.payload = payload;
    } else {
      request.header.mutable_ping();
    }
    if (!co_await transport.call(to, std::move(request), 60s)) fmt::print("a call failed\n");
  }
}

/// So many calls at once, each after the other; gives the microseconds that one took.
awaitable<double> measure(Runtime& runtime, Transport& transport, Endpoint to, int at_once, int times,
                          std::size_t payload_bytes) {
  co_await call(transport, to, 1, payload_bytes);  // The connection is there.
  TaskGroup calls(runtime);
  const auto before = used();
  for (int i = 0; i < at_once; ++i) calls.spawn("call", call(transport, to, times, payload_bytes));
  co_await calls.join();
  co_return (used() - before) / (at_once * times);
}

void print_costs(const TestRing* ring) {
  asio::io_context io(1);
  AsioRuntime runtime(io);
  Side server(runtime, ring), client(runtime, ring);
  server.transport.serve([](Request, Sender) -> awaitable<Reply> {
    Reply reply;
    reply.header.mutable_ping();
    co_return reply;
  });
  if (!server.transport.listen("127.0.0.1", 0)) return;
  const Endpoint to{"127.0.0.1", server.transport.port()};
  run_to_end(io, [](Runtime* time, Side* from, Side* at, const TestRing* keys, Endpoint there) -> awaitable<void> {
    fmt::print("{}\n", keys ? "with keys" : "without keys");
    fmt::print("  a small call, 64 at once   {:8.1f} µs\n",
               co_await measure(*time, from->transport, there, 64, 3000, 0));
    fmt::print("  1 MiB, 4 at once           {:8.1f} µs\n",
               co_await measure(*time, from->transport, there, 4, 250, 1U << 20));
    constexpr int kConnections = 90;  // As many as may begin at once (handshakes.h).
    const auto before = used();
    for (int i = 0; i < kConnections; ++i) {
      TcpTransport fresh(*time, "bench", keys ? &from->guard : nullptr);
      co_await call(fresh, there, 1, 0);
      co_await fresh.stop();
    }
    fmt::print("  a connection and one call  {:8.1f} µs\n", (used() - before) / kConnections);
    co_await from->transport.stop();
    co_await at->transport.stop();
  }(&runtime, &client, &server, ring, to));
}

}  // namespace
}  // namespace chordfs

int main() {
  try {
    const chordfs::TestRing ring(chordfs::kRing);
    chordfs::print_costs(nullptr);
    chordfs::print_costs(&ring);
  } catch (const std::exception& error) {
    std::fputs(error.what(), stderr);
    return 1;
  }
}
