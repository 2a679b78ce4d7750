#pragma once
// ScriptedNodes is a Transport to three nodes that accept everything, unless a script changes a reply or its delay.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <utility>
#include <vector>

#include "proto/client/position.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class ScriptedNodes final : public Transport {
 public:
  struct Rpc {
    unsigned node = 0;
    wire::Request request;
    wire::Reply reply = {};
    Duration delay = 1ms;
    bool is_reset = false;  ///< The connection ends instead of the reply.

    void fail(Errc code) { reply.set_error(static_cast<std::uint32_t>(code)); }
    void lose() { delay = 1h; }
  };

  explicit ScriptedNodes(Runtime& runtime) : runtime_(runtime) {}

  static Endpoint address(unsigned node) { return {"node", static_cast<std::uint16_t>(node + 1)}; }
  static wire::Peer peer(unsigned node) { return to_peer(Uuid(7, node + 1), address(node)); }

  awaitable<Result<Reply>> call(Endpoint to, Request request, Duration timeout) override {
    return call_while(std::move(to), std::move(request), timeout, nullptr);
  }
  awaitable<Result<Reply>> call_while(Endpoint to, Request request, Duration timeout, KeepWaiting keep) override {
    Rpc rpc{.node = to.port - 1U, .request = std::move(request.header)};
    rpc.reply.set_clock_id(1);
    rpc.reply.set_clock(runtime_.now().time_since_epoch().count());
    if (rpc.request.has_find()) {
      rpc.reply.mutable_find()->set_done(true);
      for (unsigned node = 0; node < 3; ++node) *rpc.reply.mutable_find()->add_positions()->mutable_peer() = peer(node);
    }
    if (rpc.request.has_transaction()) rpc.reply.mutable_answer();
    if (rpc.request.operation().operation().has_open_session()) rpc.reply.mutable_answer()->set_session(++sessions_);
    if (script) script(rpc);
    log.push_back(rpc);
    auto wait = keep ? std::min(timeout, kSlowCallAfter) : timeout;
    for (; wait > 0s && rpc.delay >= wait; wait = keep ? keep(CallState::unknown) : 0s) {
      co_await runtime_.sleep(wait);
      rpc.delay -= wait;
    }
    if (wait > 0s) co_await runtime_.sleep(rpc.delay);
    if (wait <= 0s || rpc.is_reset) co_return Error{Errc::timed_out, "no reply"};
    Reply reply;
    reply.header = std::move(rpc.reply);
    co_return reply;
  }
  void post(Endpoint, Request) override {}
  void serve(Handler) override {}

  /// Returns the requests of this kind, and empties the log.
  std::vector<wire::Request> take(wire::Request::KindCase kind) {
    std::vector<wire::Request> found;
    for (const auto& rpc : std::exchange(log, {}))
      if (rpc.request.kind_case() == kind) found.push_back(rpc.request);
    return found;
  }

  std::function<void(Rpc&)> script;
  std::vector<Rpc> log;

 private:
  Runtime& runtime_;
  std::uint64_t sessions_ = 0;
};

}  // namespace chordfs
