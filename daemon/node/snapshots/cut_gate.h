#pragma once
// CutGate: a leader's part in making one cut through the logs of all arcs, for snapshots. The taker
// (snapshot_taker.h) has all leaders take each step before any takes the next:
//
// FLUSH    Mounts are asked to send what they have. Programs do not wait. The taker repeats this step after `busy`.
// QUIET    No transaction over several arcs begins, and those that have begun are finished. So none straddles the cut.
// CUT      Each arc logs the cut. From just before, no answer leaves the node. So no program hears of anything after
//          the cut before all arcs have it, and nothing before the cut can rest on something after it.
// RELEASE  Answers leave. The cut counts if the node has held them all the while, and a majority says that it still
//          leads each arc in the same term: otherwise another leader may have answered.
//
// Owner: TreeService. Thread: the Runtime's. Errors: stale, busy, not_owner: the attempt has failed.
// Limits: the gate opens by itself after ten times the request's time, and after kGateClosedMax.

#include <functional>
#include <utility>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/sessions/leases.h"
#include "daemon/node/sessions/shared_flushes.h"
#include "daemon/node/shared/propose.h"
#include "daemon/node/transactions/transactions.h"

namespace chordfs {

/// A FLUSH is answered within this time.
inline constexpr Duration kFlushTimeMax = 5s;
inline constexpr Duration kGateClosedMax = 2s;

class CutGate {
 public:
  using ProposeWithin = std::function<awaitable<Result<wire::Answer>>(ArcNumber, wire::Operation, Duration)>;

  CutGate(Runtime& runtime, Arcs& arcs, Leases& leases, SharedFlushes& flushes, Transactions& transactions,
          ProposeWithin propose)
      : runtime_(runtime),
        arcs_(arcs),
        leases_(leases),
        flushes_(flushes),
        transactions_(transactions),
        propose_(std::move(propose)) {}

  awaitable<Result<void>> take_step(wire::CutRequest request);

  bool holds_transactions() const { return runtime_.now() < until_; }
  bool holds_answers() const { return holds_transactions() && cut_; }
  /// Until the gate opens, or something about it changes.
  awaitable<void> wait();

 private:
  awaitable<Result<void>> flush(wire::CutRequest request);
  awaitable<Result<void>> quiet(wire::CutRequest request);
  awaitable<Result<void>> cut(std::uint64_t number);
  awaitable<Result<void>> release(std::uint64_t number);
  void open();
  Result<void> check_closed(std::uint64_t number) const;

  Runtime& runtime_;
  Arcs& arcs_;
  Leases& leases_;
  SharedFlushes& flushes_;
  Transactions& transactions_;
  const ProposeWithin propose_;
  std::uint64_t number_ = 0;  ///< Of the last attempt.
  std::vector<std::pair<ArcNumber, std::uint64_t>> terms_;
  Time until_ = Time::min();
  bool cut_ = false;
  Signal opened_;
};

}  // namespace chordfs
