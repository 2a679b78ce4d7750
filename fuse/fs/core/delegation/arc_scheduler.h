#pragma once
// The ArcScheduler decides whose changes enter a full journal. The journal keeps one order over all arcs, and a change
// for another arc ends a batch, so programs that work in several arcs at once would need a commit for each change.
//
// Instead the arcs take turns, as processes do at a disk under BFQ. A turn lasts for a time slice, or until the arc's
// programs pause. The arc that has used the least time goes next, so a light user does not wait for a whole round.
// Nobody waits here unless the journal has been full.
//
// Owner: Journal. Thread: the Runtime's.

#include <functional>
#include <map>
#include <optional>

#include "fuse/fs/core/delegation/backlog.h"
#include "proto/base/task.h"
#include "proto/id/id.h"

namespace chordfs::fs {

class ArcScheduler {
 public:
  /// A stalled arc is outside the journal's order, so it needs no turn and keeps none.
  ArcScheduler(Runtime& runtime, const Backlog& backlog, std::function<bool(ArcNumber)> is_stalled)
      : runtime_(runtime), backlog_(backlog), is_stalled_(std::move(is_stalled)) {}
  ~ArcScheduler();
  ArcScheduler(const ArcScheduler&) = delete;
  ArcScheduler& operator=(const ArcScheduler&) = delete;
  ArcScheduler(ArcScheduler&&) = delete;
  ArcScheduler& operator=(ArcScheduler&&) = delete;

  /// Returns false if the arc has had its share, and must wait even though the journal has room.
  bool try_admit(ArcNumber arc);
  /// The caller waits for a turn, or for room in its turn, for as long as the result exists.
  [[nodiscard]] auto enqueue(ArcNumber arc) {
    add_caller(arc);
    return AtEnd([this, arc] { remove_caller(arc); });
  }
  bool has_turn(ArcNumber arc) const { return !turn_ || turn_->arc == arc || is_stalled_(arc); }
  /// Returns when the turn has changed, or after `limit`.
  awaitable<void> wait_for_turn(ArcNumber arc, Duration limit);
  /// The rest of a slice would need a commit of its own, so a turn that is half over ends with its batch.
  void note_batch_sent(ArcNumber arc);

 private:
  struct Flow {
    int callers = 0;
    Duration virtual_time{};  ///< As in start-time fair queueing.
  };
  struct Turn {
    ArcNumber arc = 0;
    std::optional<Time> first_admitted = {};
    Time last_admitted{};
  };

  void add_caller(ArcNumber arc);
  void remove_caller(ArcNumber arc);
  void note_admitted(ArcNumber arc);
  void check_later();
  void check_turn(bool has_sent_batch);
  void end_contention();

  Runtime& runtime_;
  const Backlog& backlog_;
  const std::function<bool(ArcNumber)> is_stalled_;
  std::map<ArcNumber, Flow> flows_;
  std::optional<Turn> turn_;
  Duration virtual_time_{};
  std::optional<Runtime::TimerId> timer_;
  Signal turn_changed_;
};

}  // namespace chordfs::fs
