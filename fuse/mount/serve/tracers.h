#pragma once
// Tracers admits the `chordfs trace` commands of root and of the mount's owner, and sends them lines
// (trace_protocol.h). It never waits for one: what does not fit into a tracer's queue is dropped and counted.
// Owner: CallTrace. Thread: the Runtime's. Limits: kTracersMax queues of kQueueBytesMax.

#include <cstdint>
#include <functional>
#include <list>
#include <string>
#include <string_view>

#include "proto/base/task.h"
#include "proto/rpc/os/local_socket.h"

namespace chordfs::mount {

class Tracers {
 public:
  explicit Tracers(Runtime& runtime) : runtime_(runtime), tasks_(runtime) {}

  /// Logs a failure, because the mount works without tracing.
  void listen(std::string_view device, std::function<void()> on_admitted);
  awaitable<void> stop();

  bool empty() const { return tracers_.empty(); }
  /// `line` is called only if a tracer has room. A tracer that has none has missed so many `calls`.
  void send(const std::function<std::string()>& line, std::uint64_t calls);

 private:
  static constexpr std::size_t kTracersMax = 4, kQueueBytesMax = 1U << 20;
  static constexpr Duration kFlushEvery = 10ms;

  struct Tracer {
    LocalSocket socket;
    std::string queue;
    std::uint64_t dropped = 0;
    bool has_ended = false;

    void report_dropped();
    void end();
    /// Returns false if the tracer is gone, or has got its last line.
    bool flush();
  };

  awaitable<void> accept(LocalSocket listener, std::function<void()> on_admitted);
  /// Returns an empty text for a tracer that is admitted.
  std::string_view why_refused(const LocalSocket& socket) const;
  awaitable<void> feed(std::list<Tracer>::iterator tracer);

  Runtime& runtime_;
  std::list<Tracer> tracers_;
  TaskGroup tasks_;
};

}  // namespace chordfs::mount
