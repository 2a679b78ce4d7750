#pragma once
// A damaged metadata database may have lost votes and log entries of any arc, so its node must not go on under the same
// identity with an empty one. StoreWatch ends such a node once the ring can do without its replicas; the node's owner
// then calls await_spare(), sets the database aside, and starts a new node on the same blocks.
// Owner: Node. Thread: the Runtime's. Call stop() before destruction.

#include <functional>
#include <optional>
#include <string>
#include <utility>

#include "daemon/arc/arcs.h"
#include "daemon/store/disk.h"
#include "proto/client/ring_client.h"
#include "proto/overview/health.h"

namespace chordfs {

/// The database that this node's predecessor has left.
struct ReplacedStore {
  std::string reason;
  std::function<void()> remove;  ///< This is called once the ring is fully replicated again.
};

class StoreWatch {
 public:
  StoreWatch(RingClient& client, Disk& disk, Arcs& arcs, std::function<void(Error)> end_node)
      : client_(client), disk_(disk), arcs_(arcs), end_node_(std::move(end_node)), tasks_(client.runtime()) {}

  void start(std::optional<ReplacedStore> replaced);
  awaitable<void> stop();
  std::optional<Error> damage() const { return arcs_.log_fault() ? arcs_.log_fault() : disk_.damage(); }

 private:
  awaitable<void> watch();
  awaitable<void> test_writes();
  awaitable<void> await_refill(ReplacedStore replaced);

  RingClient& client_;
  Disk& disk_;
  Arcs& arcs_;
  std::function<void(Error)> end_node_;
  TaskGroup tasks_;
};

/// Call this while the damaged node is down. It succeeds once sound nodes have every block, and in every arc a majority
/// with each entry that the node may have acknowledged. Otherwise it says after some seconds what is lacking.
awaitable<Result<Health>> await_spare(RingClient& client);

}  // namespace chordfs
