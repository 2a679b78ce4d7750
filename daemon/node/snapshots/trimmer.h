#pragma once
// Trimmer: removes the old values that no snapshot needs from the arcs led here (proto/tree/lifetime/trimming.h). An
// arc keeps the old value of everything that changes after a cut, because it does not know what lies below the
// snapshots' directories. The trimmer finds that out later, by the parents that directories had at the cut.
//
// It goes through all old values every few minutes, and sooner when a snapshot was removed or disks are nearly full.
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction. Errors: what failed is done again.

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
  Trimmer(Runtime& runtime, Arcs& arcs, RingClient& client, const SettingsWatch& settings, const Trash& trash,
          Duration every, Propose propose);

  void start() override { tasks_.spawn("trim what no snapshot needs", rounds()); }
  awaitable<void> stop() override;
  void settings_changed();
  void began_to_lead(ArcNumber arc) override;

 private:
  /// One walk through all arcs, by the settings of its beginning.
  class Round;

  awaitable<void> rounds();
  bool is_due() const;

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const SettingsWatch& settings_;
  const Trash& trash_;
  const Duration every_;
  const Propose propose_;
  std::set<std::uint64_t> ids_;  ///< Of the snapshots in the settings that were seen last.
  bool soon_ = false;
  Time last_{};
  /// By arc: the number of the settings and of its old values after the last walk. With the same there is nothing to
  /// do.
  std::map<ArcNumber, std::pair<std::uint64_t, std::uint64_t>> trimmed_;
  TaskGroup tasks_;
};

}  // namespace chordfs
