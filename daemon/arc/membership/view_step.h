#pragma once
// The next step from the view of an arc to the one that the ring wants (../DESIGN.md): a learner, joint
// consensus, the new view, the hand-over. Pure, so that the simulator can drive it without nodes. Thread: any.
//
// Rules kept here: one voter is replaced at a time, dead ones first; voters are always odd; only a lower number of
// copies, or a forced leave without a replacement, makes a group smaller, and silence never does; nobody votes before
// it is complete, and a group that becomes smaller has a majority that lacks no block; a joint view that does not
// commit is taken back.

#include <functional>
#include <optional>

#include "daemon/arc/raft/view.h"

namespace chordfs {

/// What the leader knows of its arc at this moment.
struct Standing {
  ArcView view;
  bool committed = false;
  bool overdue = false;  ///< The (joint) view has not committed for long.
  Replica self;
  /// Who should hold the arc, the preferred leader first; at most r; generations are not looked at. Nodes that have
  /// been silent for too long or are leaving are not in it.
  Replicas desired;
  std::size_t promised = 0;  ///< How many copies an administrator has set. 0: none has, or it is not known for sure.
  /// A voter is forced to leave, and `desired` lacks no node that could take its place.
  bool may_shrink = true;
  std::function<bool(const Replica&)> live;      ///< Heard just now.
  std::function<bool(const Replica&)> dead;      ///< Silent for so long that it is to be replaced.
  std::function<bool(const Replica&)> complete;  ///< Votes, or has every record and every block.
  std::function<bool(const Replica&)> whole;     ///< Has every block, as voters need not.
  std::function<bool(const Uuid&)> leaving;
  /// Its disk is full or slow, or it is in maintenance.
  std::function<bool(const Uuid&)> should_not_lead = [](const Uuid&) { return false; };
};

struct ViewStep {
  std::optional<ArcView> propose;     ///< Members with generation {0, 0} are new.
  std::optional<Replica> make_whole;  ///< This member must have all blocks before anything else can happen.
  std::optional<Uuid> hand_over_to;
  bool settled() const { return !propose && !make_whole && !hand_over_to; }
};

ViewStep next_step(const Standing& standing);

/// 1, 1, 3, 3, 5 … for 1, 2, 3, 4, 5 …
constexpr std::size_t odd_floor(std::size_t n) {
  return n == 0 ? 0 : (n - 1) / 2 * 2 + 1;
}

}  // namespace chordfs
