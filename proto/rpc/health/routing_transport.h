#pragma once
// The RoutingTransport carries all messages of a process. It feeds the PeerHealth with what becomes of them, sends them
// through another node while a link is broken, and lets calls go on while their bytes move.
//
// Owner: a node, or the Router of any other program; outlived by what it wraps. Thread: the Runtime's. Call cancel()
// and join() before destruction. Errors: those of Transport.

#include "proto/rpc/health/prober.h"

namespace chordfs {

class RoutingTransport final : public Transport {
 public:
  RoutingTransport(Runtime& runtime, Transport& network);
  void cancel() { prober_.cancel(); }
  awaitable<void> join() { return prober_.join(); }

  void set_ring(const Uuid& ring) { prober_.set_ring(ring); }
  void set_self(Endpoint self) { prober_.set_self(std::move(self)); }
  PeerHealth& health() { return health_; }
  const PeerHealth& health() const { return health_; }

  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) override;
  void post(Endpoint to, Request request) override;
  void on_death(DeathWatch watch) override;
  RoutingTransport* routing() override { return this; }

  NetworkTraffic traffic() const override { return network_.traffic(); }
  bool is_local(const Endpoint& node) const override { return network_.is_local(node); }
  void serve(Handler handler) override { network_.serve(std::move(handler)); }
  void cut(const Uuid& key) override { network_.cut(key); }
  void require_version(std::uint32_t version) override { network_.require_version(version); }
  std::vector<std::string> programs_below(std::uint32_t version) const override {
    return network_.programs_below(version);
  }
  std::vector<std::string> plain_programs() const override { return network_.plain_programs(); }

 private:
  /// Returns the relay for this request, nothing for the direct link, or why neither is worth trying.
  Result<std::optional<Endpoint>> route(const Endpoint& to, const wire::Request& request);

  Runtime& runtime_;
  Transport& network_;
  PeerHealth health_;
  Prober prober_;
};

}  // namespace chordfs
