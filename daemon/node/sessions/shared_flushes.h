#pragma once
// SharedFlushes has the mounts write back: before a snapshot, before a node stops, and before a query reads an index of
// changes (wire::Query::flush). A flush may outlast a request, so all requests with one identifier share it.
//
// Owner: TreeService. Thread: the Runtime's. Errors: busy (ask again). Limits: a flush ends after kSnapshotWithin.

#include <memory>
#include <optional>

#include "daemon/node/sessions/leases.h"
#include "proto/base/lru.h"

namespace chordfs {

class SharedFlushes {
 public:
  SharedFlushes(Runtime& runtime, Leases& leases, TaskGroup& tasks)
      : runtime_(runtime), leases_(leases), tasks_(tasks) {}

  /// The flush begins at `known_from` or later (Leases::mounts_known_from).
  awaitable<Result<Recalled>> wait(std::uint64_t id, Time known_from, RecallDeadline deadline, Duration within);
  void forget(std::uint64_t id) { flushes_.erase(id); }

 private:
  static constexpr std::size_t kRememberedMax = 1024;
  struct Flush {
    Time begins{};
    std::optional<Recalled> outcome;
    Signal ended;
  };

  awaitable<void> run(std::shared_ptr<Flush> flush, RecallDeadline deadline);

  Runtime& runtime_;
  Leases& leases_;
  TaskGroup& tasks_;
  Lru<std::uint64_t, std::shared_ptr<Flush>> flushes_{kRememberedMax};
};

}  // namespace chordfs
