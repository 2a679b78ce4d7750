#pragma once
// SharedFlushes has the mounts write back before a query reads an index of changes (wire::Query::flush). A command asks
// every arc, and may repeat a query, so all its queries to one node share one flush.
//
// Owner: TreeService. Thread: the Runtime's. Errors: busy (ask again); not_supported (a mount has taken too long).

#include <memory>
#include <optional>

#include "daemon/node/sessions/leases.h"
#include "proto/base/lru.h"

namespace chordfs {

class SharedFlushes {
 public:
  SharedFlushes(Runtime& runtime, Leases& leases, TaskGroup& tasks)
      : runtime_(runtime), leases_(leases), tasks_(tasks) {}

  awaitable<Result<void>> wait(std::uint64_t id, ArcNumber arc, Duration within);

 private:
  static constexpr std::size_t kRememberedMax = 1024;
  struct Flush {
    Time begins{};
    std::optional<bool> is_complete;
    Signal ended;
  };

  awaitable<void> run(std::shared_ptr<Flush> flush);

  Runtime& runtime_;
  Leases& leases_;
  TaskGroup& tasks_;
  Lru<std::uint64_t, std::shared_ptr<Flush>> flushes_{kRememberedMax};
};

}  // namespace chordfs
