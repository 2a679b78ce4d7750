#pragma once
// Trimmer: removes the old values that no snapshot needs from the arcs led here (proto/tree/lifetime/trimming.h). An
// arc keeps the old value of everything that changes after a cut, because it does not know what lies below the
// snapshots' directories. The trimmer finds that out later, by the parents that directories had at the cut.
//
// It examines new old values after each snapshot, every few minutes, and sooner when disks are nearly full or `df`
// may miss space in the trash. When a snapshot is removed, it examines those that this one has pinned. An arc without
// the index is read whole each time. Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction.
// Errors: what failed is done again.

#include <map>
#include <set>

#include "daemon/arc/arcs.h"
#include "daemon/node/background/trash.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/shared/settings_watch.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class Trimmer final : public LeaderJob {
 public:
  Trimmer(Runtime& runtime, Arcs& arcs, RingClient& client, SettingsWatch& settings, const Trash& trash, Duration every,
          Propose propose);

  void start() override { tasks_.spawn("trim what no snapshot needs", rounds()); }
  awaitable<void> stop() override;
  void began_to_lead(ArcNumber arc) override;

 private:
  /// One walk through all arcs, by the settings of its beginning.
  class Round;

  awaitable<void> rounds();
  bool is_due() const;
  bool is_sweep_due() const;

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  SettingsWatch& settings_;
  const Trash& trash_;
  const Duration every_;
  const Propose propose_;
  std::uint64_t decided_ = 0, removals_ = 0, taken_ = 0;  ///< As at the last round.
  std::set<ArcNumber> checked_;  ///< No snapshot that was removed up to `removals_` has pins in these arcs.
  Time checked_since_{};
  bool soon_ = false;
  Time last_{}, last_began_{};  ///< Of the last sweep.
  /// By arc without the index: the number of the settings and of its old values after the last walk. With the same
  /// there is nothing to do.
  std::map<ArcNumber, std::pair<std::uint64_t, std::uint64_t>> trimmed_;
  TaskGroup tasks_;
};

}  // namespace chordfs
