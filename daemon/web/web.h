#pragma once
// Web: what a node shows over HTTP: / a page of the whole ring, /status.json what the page draws, /metrics for
// Prometheus. It changes nothing, and shows no paths but those of directories with quotas.
//
// Owner: the program, after its Node has started. Thread: the Runtime's. stop() before destruction, and before the Node
// stops. However many look at the page, the ring is asked once every kLookEvery.

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "daemon/web/quota_list.h"
#include "daemon/web/web_server.h"
#include "proto/client/ring_client.h"
#include "proto/overview/health.h"

namespace chordfs {

class Web {
 public:
  static constexpr Duration kLookEvery = 1s;

  struct Sources {
    std::unique_ptr<RingClient> client;                        ///< To ask the ring, through this node.
    std::function<awaitable<Result<wire::Status>>()> status;   ///< Of this node.
    std::function<std::uint64_t()> memory = [] { return 0; };  ///< Bytes that this process has.
  };
  /// `names`: what this node is called; see parse_web_request().
  Web(Runtime& runtime, std::vector<std::string> names, Sources sources);

  /// Errors: those of listen_on().
  Result<void> listen(const Endpoint& at) { return server_.listen(at.host, at.port); }
  awaitable<void> stop();

 private:
  awaitable<WebAnswer> answer(std::string path);
  awaitable<Result<std::string>> metrics();
  awaitable<Result<std::string>> ring();
  awaitable<Result<void>> look();
  awaitable<void> look_for_metrics();

  Runtime& runtime_;
  const Sources sources_;
  const WebAnswer page_;
  std::string seen_;  ///< The ring as it was at seen_at_, in JSON.
  Time seen_at_{};
  std::string ring_metrics_;
  Time ring_metrics_at_{};
  bool looking_ = false;
  Signal looked_, measured_;
  Filling filling_;
  QuotaList quotas_{*sources_.client};
  WebServer server_;
  TaskGroup tasks_{runtime_};
};

}  // namespace chordfs
