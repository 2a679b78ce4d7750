#pragma once
// UsagePropagator passes the usage deltas of the arcs led here up the tree (proto/tree/lifetime/sums.h), every few
// seconds and whenever a client asks for exact figures. It takes each delta all the way to the root itself. So after
// one round of every leader all recursive usage is current, however deep the tree is and whatever is written meanwhile.
//
// Owner: TreeService. Thread: the Runtime's. start(), and stop() before destruction.
// Errors: an arc keeps its news until they have arrived, so a round that fails is only done again.

#include <set>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "daemon/node/shared/propose.h"
#include "proto/client/ring_client.h"

namespace chordfs {

class UsagePropagator final : public LeaderJob {
 public:
  UsagePropagator(Runtime& runtime, Arcs& arcs, RingClient& client, Propose propose)
      : runtime_(runtime), arcs_(arcs), client_(client), propose_(std::move(propose)), tasks_(runtime) {}

  void start() override { tasks_.spawn("carry sums up", rounds()); }
  awaitable<void> stop() override;

  /// The arc has news, or may.
  void expect(ArcNumber arc) { with_news_.insert(arc); }
  awaitable<void> look_for_news(ArcNumber arc);
  /// Answers wire::Settle. Errors: timed_out; busy.
  awaitable<Result<wire::QueryAnswer>> settle(ArcNumber asked, wire::Settle how, Duration within);

 private:
  using Notes = std::vector<wire::SumNote>;

  /// Whether the arc has news, once the parts of transactions that are prepared there now are finished: their sessions
  /// may have been answered already.
  awaitable<Result<bool>> has_news(ArcNumber arc, Time until);
  awaitable<void> rounds();
  awaitable<Result<void>> carry(std::vector<ArcNumber> arcs);
  awaitable<Result<void>> take_to_root(Notes notes);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const Propose propose_;
  std::set<ArcNumber> with_news_;
  std::uint64_t wanted_ = 0, begun_ = 0, ended_ = 0, failed_ = 0;  ///< Numbers of rounds.
  Signal hurry_, round_ended_;
  TaskGroup tasks_;
};

}  // namespace chordfs
