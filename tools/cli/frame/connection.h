#pragma once
// A Connection is a client of one ring, with the keys and the transport that it needs.
// Thread: the Runtime's. Call stop() before it is destroyed.

#include <filesystem>
#include <utility>
#include <vector>

#include "proto/client/ring_client.h"
#include "proto/rpc/stream/guard.h"
#include "proto/rpc/tcp/tcp_transport.h"

namespace chordfs::cli {

struct Connection {
  Connection(Runtime& runtime, const std::vector<Endpoint>& via,
             std::filesystem::path keys = Keyring::usual_directory())
      : keyring(std::move(keys)),
        guard(runtime, keyring),
        transport(runtime, "chordfs " CHORDFS_VERSION, &guard),
        client(runtime, transport, via) {}

  awaitable<void> stop() {
    co_await client.stop();
    co_await transport.stop();
  }

  Keyring keyring;
  Guard guard;
  TcpTransport transport;
  RingClient client;
};

}  // namespace chordfs::cli
