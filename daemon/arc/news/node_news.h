#pragma once
// NodeNews: what to tell whoever reads this node's log of the nodes that share arcs with it: once that one is lost, and
// once how that ended. Pure. Owner: Arcs. Thread: the Runtime's.

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "proto/base/runtime.h"
#include "proto/id/id.h"
#include "proto/rpc/endpoint.h"

namespace chordfs {

class NodeNews {
 public:
  /// Longer than a restart takes.
  static constexpr Duration kLostAfter = 10s;

  /// `evict_after`: when what a silent node holds is copied elsewhere.
  explicit NodeNews(Duration evict_after) : evict_after_(evict_after) {}

  struct Member {
    Endpoint at;
    Time heard{};
    bool silent = false;   ///< It should have said something lately.
    bool leaving = false;  ///< It has said that it goes, or is in maintenance.
  };
  struct Line {
    bool warns = false;
    std::string text;
  };
  /// `members`: of all arcs that have a copy here.
  std::vector<Line> look(const std::map<Uuid, Member>& members, Time now);
  /// The node is being replaced. It counts as lost from now on, also if kLostAfter has not passed yet.
  void evicted(const Uuid& node, const Endpoint& at, Time heard) { lost_.try_emplace(node, at, heard); }
  /// Nodes that are lost at the moment.
  std::size_t lost() const { return lost_.size(); }
  struct Lost {
    Endpoint at;
    Time since{};
    bool emptied = false;  ///< Another node answers at its address.
  };
  /// Those whose copies others have made since the last call.
  std::map<Uuid, Lost> take_replaced() { return std::exchange(replaced_, {}); }

 private:
  const Duration evict_after_;
  std::map<Uuid, Lost> lost_, replaced_;
};

}  // namespace chordfs
