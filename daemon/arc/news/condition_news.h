#pragma once
// ConditionNews: what to tell whoever reads this node's log of what other nodes say of themselves: that one leaves, or
// that its disk is full or slow. Each is told once, and once that it is over. Pure. Owner: Arcs. Thread: the Runtime's.

#include <map>
#include <optional>
#include <vector>

#include "daemon/arc/messenger.h"
#include "daemon/arc/news/node_news.h"

namespace chordfs {

class ConditionNews {
 public:
  /// Room and speed come and go: a condition is over when it has not been seen for so long.
  static constexpr Duration kOverAfter = 60s;

  /// `own_sync`: what this node's disk takes for a sync; 0: not known.
  std::vector<NodeNews::Line> look(const std::map<Uuid, Messenger::Node>& nodes, Duration own_sync, Time now);

 private:
  struct Told {
    bool leaving = false;
    std::optional<Time> full, slow;  ///< When it was last so.
  };
  std::map<Uuid, Told> told_;
};

}  // namespace chordfs
