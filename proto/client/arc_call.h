#pragma once
// ArcCall: one call to an arc, decided step by step: which node is asked next, and what its answer means. Pure: time,
// answers and nodes come in; the client asks, waits and looks nodes up.
//
// Owner: RingClient::call_arc. Thread: the Runtime's.

#include <algorithm>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "proto/base/result.h"
#include "proto/client/client.h"
#include "proto/client/patience.h"

namespace chordfs {

class ArcCall {
 public:
  /// What came of asking one node.
  struct Asked {
    Endpoint node = {};
    Errc code = Errc::ok;
    bool replied = false;                 ///< Otherwise `code` is the network's.
    std::string context = {};             ///< The node's explanation of an error.
    std::optional<Endpoint> leader = {};  ///< not_owner: whom the node takes for the leader.
    Duration took = {}, timeout = {};
    std::optional<Endpoint> announced_leader = {};  ///< not_owner: a node that is no member has heard of this one.
    /// A node of this ring replied. (With wrong_ring, a node of another ring has that address now.)
    bool heard() const { return replied && code != Errc::wrong_ring; }
    /// The node is not there any more.
    bool gone() const { return code == Errc::unreachable || code == Errc::wrong_ring; }
  };
  enum class Then { answered, same_node, next_node };

  ArcCall(ArcNumber arc, Time now, Duration deadline);

  ArcNumber arc() const { return arc_; }
  Time until() const { return patience_->until(); }
  /// Shared with the questions that are asked beside the call.
  const std::shared_ptr<Patience>& patience() const { return patience_; }

  /// The node was silent in another call, a moment ago: it is asked last.
  void doubt(const Endpoint& node);
  /// Begin with this node, unless it is doubtful.
  void begin(Endpoint node);
  /// The node to ask now. None: look up in the ring which nodes hold the arc.
  std::optional<Endpoint> next();
  Then take(const Asked& asked, Time now);
  /// Asks this node again: after Then::same_node and a pause.
  void again(Endpoint node) { next_.push_front(std::move(node)); }
  /// How long to wait before the next try: longer each time.
  Duration pause();

  /// The lookup has ended: with the nodes that hold the arc, or an error.
  void found(Result<std::vector<Endpoint>> nodes, Time now);
  bool looked_up() const { return looked_up_; }
  /// How long one hop of the next lookup may take.
  Duration hop_time() const { return hop_time_; }
  /// A node that was found dead since the last lookup: the next one should not name it.
  std::optional<Endpoint> take_dead() { return std::exchange(dead_, std::nullopt); }

  /// Nodes that may know whether a majority of the arc lives.
  template <class Nodes>
  void know(const Nodes& nodes) {
    known_.assign(nodes.begin(), nodes.begin() + std::min(std::size(nodes), kKnownMax));
  }
  const std::vector<Endpoint>& known() const { return known_; }
  /// True once, after a node was silent: from now on the others are asked whether the arc's majority lives.
  bool begins_to_watch() { return met_silence_ && !std::exchange(watched_, true); }
  /// A silent node has answered another question.
  void answers(const Endpoint& node);

  /// What the caller is told when time is over.
  Error given_up() const;
  /// For whom the call waits, for a log: the arc, and what came of asking nodes for it.
  std::string words() const;

 private:
  static constexpr std::size_t kKnownMax = 5;
  struct Try {
    Endpoint node;
    Errc code;
    Duration took;
  };
  std::string tries_text() const;
  void follow(Endpoint node, Time now);
  void ask_last(Endpoint node);
  void note(const Asked& asked);
  bool is_silent(const Endpoint& node) const { return silent_.contains(node) || doubtful_.contains(node); }
  void look_beyond_lookup();
  Then slow(const Asked& asked, Time now);
  Then failed(const Asked& asked, Time now);

  const ArcNumber arc_;
  const Duration deadline_;
  const Time works_until_;
  const std::shared_ptr<Patience> patience_;
  std::deque<Endpoint> next_;
  std::map<Endpoint, Time> silent_;  ///< Did not answer in this call, and when that was seen.
  std::set<Endpoint> doubtful_;      ///< Did not answer in another call, a moment ago.
  std::set<Endpoint> clueless_;      ///< These do not lead the arc, and have named no leader.
  std::deque<Try> tries_;            ///< The last attempts that failed.
  Error last_;
  bool said_ = false;  ///< last_ is what a node said.
  std::optional<Endpoint> dead_;
  std::vector<Endpoint> known_;
  bool looked_up_ = false, met_silence_ = false, watched_ = false;
  Duration pause_, hop_time_;
};

}  // namespace chordfs
