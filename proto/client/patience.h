#pragma once
// Patience: until when a call to an arc goes on, and how long one node is waited for in it. Slow is not dead: while it
// is known that a majority of the arc's voters live, the call is not given up. It ends `deadline` after they were last
// known to, as it does when nobody ever says so. Pure: time comes in. Owner: a call, and the questions that it asks
// beside. Thread: the Runtime's.

#include <algorithm>
#include <map>
#include <utility>
#include <vector>

#include "proto/base/runtime.h"
#include "proto/rpc/transport.h"

namespace chordfs {

class Patience {
 public:
  /// No call lasts longer, whatever is said.
  static constexpr Duration kCallMax = 60s;
  /// For one node that is slow, at most.
  static constexpr Duration kNodeMax = 8s;

  /// `node`: how long a node is waited for at first.
  Patience(Time now, Duration deadline, Duration node)
      : deadline_(deadline), node_(node), until_(now + deadline), last_moment_(now + std::max(deadline, kCallMax)) {}

  Time until() const { return until_; }
  void lasts_until(Time moment) { until_ = std::max(until_, moment); }
  /// At that moment a majority of the arc's voters lived.
  void majority_lived(Time when) {
    lived_ = std::max(lived_, when);
    lasts_until(std::min(when + deadline_, last_moment_));
  }
  /// This process was late itself, and whether anybody would have answered in time is not known.
  void was_late(Duration by) {
    until_ += by;
    last_moment_ += by;
  }
  /// A node that was asked beside the call has answered, if late: it is no longer one of the silent.
  void answers(const Endpoint& node) { answering_.push_back(node); }
  std::vector<Endpoint> take_answering() { return std::exchange(answering_, {}); }
  /// The node did not answer in time, or says that it needs more.
  void too_short_for(const Endpoint& node) { ++slow_[node]; }

  /// How long to wait for this node now: longer each time, for what it began it may have to begin again. `more`: what
  /// this request takes beyond others.
  Duration for_node(const Endpoint& node, Time now, Duration more = {}) const {
    auto patience = node_ + more;
    if (auto slow = slow_.find(node); slow != slow_.end())
      for (int i = 0; i < slow->second && patience < kNodeMax; ++i) patience *= 2;
    // Beyond the end of the call only on fresh news: the majority may be gone since.
    const bool known_to_live = now < lived_ + node_;
    return std::min<Duration>(patience, (known_to_live ? std::max(until_, last_moment_) : until_) - now);
  }

 private:
  const Duration deadline_, node_;
  Time until_, last_moment_;
  Time lived_{};
  std::map<Endpoint, int> slow_;  ///< How often.
  std::vector<Endpoint> answering_;
};

}  // namespace chordfs
