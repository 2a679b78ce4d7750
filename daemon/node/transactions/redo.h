#pragma once
// Redo completes the groups of batches that arcs led here have committed (proto/tree/steps/redo_records.h). Usually the
// mount has sent the siblings itself, and their records are only erased. Otherwise they are sent from here, before a
// silent mount loses its delegations.
//
// Owner: TreeService. Thread: the Runtime's. What fails is tried again at the next tick.

#include <cstdint>
#include <map>
#include <tuple>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "proto/base/at_end.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class Redo final : public LeaderJob {
 public:
  Redo(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose);

  awaitable<void> stop() override;
  void began_to_lead(ArcNumber arc) override;
  void tick() override;

  /// The arc may have new records.
  void expect(ArcNumber arc) { ++states_[arc].news; }
  /// The result lives while a batch is proposed.
  [[nodiscard]] auto expect_during(ArcNumber arc, bool has_siblings) {
    if (has_siblings) ++states_[arc].proposals;
    return AtEnd([this, arc, has_siblings] {
      if (!has_siblings) return;
      --states_.at(arc).proposals;
      expect(arc);
    });
  }
  /// Returns true if the arc has no record, and none is on its way. Otherwise it does not wait for the next tick.
  bool drain(ArcNumber arc);

 private:
  /// The session, its sequence number, and the sibling's arc.
  using Key = std::tuple<std::uint64_t, std::uint64_t, ArcNumber>;
  struct Record {
    Time send_from{};
    bool is_busy = false, is_done = false;
  };
  /// This exists while the arc may have records, and is erased only when no task uses it.
  struct State {
    std::map<Key, Record> records;
    std::uint64_t news = 0;
    int proposals = 0, tasks = 0;
    bool is_looking = false;
    bool is_inherited = false;  ///< The records are a former leader's, and have waited for an election.
  };

  void look_later(ArcNumber arc);
  awaitable<void> look(ArcNumber arc);
  awaitable<void> forget_done(ArcNumber arc);
  awaitable<void> settle(ArcNumber arc, wire::RedoKey key);
  /// Returns true if the sibling's arc has answered it.
  awaitable<bool> redo(ArcNumber arc, wire::RedoKey key, Time send_from);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const Propose propose_;
  std::map<ArcNumber, State> states_;
  TaskGroup tasks_;
};

}  // namespace chordfs
