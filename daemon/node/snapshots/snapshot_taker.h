#pragma once
// SnapshotTaker: the leader of arc 0 takes the snapshots that the catalog asks for, and asks for those of
// schedules. All that it has to do stands in the catalog, so the next leader goes on with it. Each attempt is one cut
// (cut_gate.h) with a number of its own, and serves all snapshots that wait.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction.
// Errors: a snapshot that was not taken within kSnapshotWithin is given up, with the reason in the log.

#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/ring_clock.h"
#include "daemon/node/shared/settings_watch.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class SnapshotTaker final : public LeaderJob {
 public:
  SnapshotTaker(Runtime& runtime, Arcs& arcs, RingClient& client, const SettingsWatch& settings, RingClock& clock)
      : runtime_(runtime), arcs_(arcs), client_(client), settings_(settings), clock_(clock), tasks_(runtime) {}

  void start() override { tasks_.spawn("take snapshots", rounds()); }
  awaitable<void> stop() override;
  void settings_changed() { news_.notify_all(); }

 private:
  using Leaders = std::vector<wire::QueryAnswer>;

  awaitable<void> rounds();
  bool has_work() const;
  awaitable<Result<void>> work();
  awaitable<Result<void>> take(std::uint64_t number, const wire::SnapshotAnswer& work);
  awaitable<Result<void>> unmark(const wire::SnapshotAnswer& work);
  /// Returns false if the directory is gone. `as_of` is the number of the settings that ask for it.
  awaitable<Result<bool>> mark(std::uint64_t dir, bool has_snapshots, std::uint64_t as_of);
  awaitable<bool> is_marked(std::uint64_t dir);
  /// Returns the time of the cut.
  awaitable<Result<std::int64_t>> cut(std::uint64_t number);
  awaitable<Result<void>> tell_all(const Leaders& leaders, wire::CutRequest::Step step, std::uint64_t number);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const SettingsWatch& settings_;
  RingClock& clock_;
  int failures_ = 0;  ///< In a row. With each, programs may be kept waiting for longer.
  Time failing_since_{};
  Signal news_;
  TaskGroup tasks_;
};

}  // namespace chordfs
