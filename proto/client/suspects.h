#pragma once
// Suspects tells slow nodes from silent ones. A call that takes long is accompanied by a ping. A node that does not
// answer the ping is a suspect, and is not called until it answers another one. So a frozen node costs one short wait,
// and a busy one may take its time.
//
// Owner: a BlockClient, or a node. Thread: the Runtime's. Call cancel() and join() before destruction.

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "proto/base/task.h"
#include "proto/rpc/transport.h"

namespace chordfs {

class Suspects {
 public:
  using Call = std::function<awaitable<Result<Reply>>(Endpoint, Request, Duration)>;

  static constexpr Duration kPingAfter = 300ms, kPingPatience = 700ms;

  Suspects(Runtime& runtime, Call call) : runtime_(runtime), call_(std::move(call)), tasks_(runtime) {}
  void cancel() { tasks_.stop(); }
  awaitable<void> join() { return tasks_.join(); }

  /// Returns the reply, or the error in it. unreachable: the node is a suspect, or has become one during the call, so
  /// the request may have been executed.
  awaitable<Result<Reply>> call(wire::Peer to, Request request, Duration timeout);
  /// Returns nothing unless the node is a suspect. The pings go on for as long as somebody asks this.
  std::optional<Duration> silent_for(const wire::Peer& node);
  bool has(const wire::Peer& node) { return silent_for(node).has_value(); }
  /// Returns for how long the node has owed the answer to a ping, if it does. It may not be a suspect yet.
  std::optional<Duration> pinged_for(const wire::Peer& node) const;
  bool empty() const { return probes_.empty(); }

 private:
  using Key = std::pair<std::string, Endpoint>;
  struct Probe {
    Time began, asked_about;
    bool has_failed = false;
  };

  Probe& begin_probe(const wire::Peer& node);
  awaitable<void> ping(Key node);
  awaitable<void> deliver(Endpoint to, Request request, Duration timeout, OneShot<Result<Reply>> done);

  Runtime& runtime_;
  const Call call_;
  std::map<Key, Probe> probes_;
  TaskGroup tasks_;
};

}  // namespace chordfs
