#pragma once
// RingLevel: the level of the ring (proto/wire/features.h) as this node knows it, and how it is raised.
// A program of an older version would do something else with the same log entry. So `chordfs upgrade` asks for two
// steps: first every node refuses older programs for good (prepare); once all have done so, the leaders log the new
// level in their arcs (begin).
//
// Owner: Node. Thread: the Runtime's. start() once the arcs are there, stop() before destruction.
// Errors: those of the disk; what cannot be logged now is tried again.

#include <functional>

#include "daemon/arc/arcs.h"
#include "proto/base/task.h"
#include "proto/client/client.h"
#include "proto/rpc/transport.h"

namespace chordfs {

class RingLevel {
 public:
  /// Keeps the level durably, so that no older program opens this node's data any more.
  using Keep = std::function<awaitable<Result<void>>(std::uint32_t)>;

  RingLevel(Runtime& runtime, Transport& transport, Disk& disk, Keep keep)
      : runtime_(runtime), transport_(transport), disk_(disk), keep_(std::move(keep)), tasks_(runtime) {}

  /// What the ring that this node founded, joined or comes back to says. Older programs are refused from now on.
  awaitable<Result<void>> adopt(std::uint32_t level);
  std::uint32_t level() const { return level_; }
  /// Adopts the level of arc 0 in the background, once for each roster number.
  using OnFailure = std::function<void(const Error&)>;
  void catch_up(Client& client, std::uint64_t roster, OnFailure on_failure);

  void start(Arcs& arcs);
  awaitable<void> stop();

  awaitable<Result<Reply>> upgrade(wire::UpgradeRequest request);

 private:
  struct Found {
    std::vector<ArcNumber> below;  ///< These arcs have a replica here whose records hold a lower level.
    std::size_t raised = 0;
  };
  awaitable<Result<Found>> look(std::uint32_t level) const;
  awaitable<void> raise();
  awaitable<void> ask_and_adopt(Client& client, std::uint64_t roster, OnFailure on_failure);

  Runtime& runtime_;
  Transport& transport_;
  Disk& disk_;
  Keep keep_;
  Arcs* arcs_ = nullptr;  ///< Once started.
  std::uint32_t level_ = kLevelFirst;
  bool begun_ = false;
  bool is_catching_up_ = false;
  std::uint64_t checked_roster_ = 0;
  Semaphore adopting_{1};
  Signal begin_;
  TaskGroup tasks_;
};

}  // namespace chordfs
