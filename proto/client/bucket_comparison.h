#pragma once
// A BucketComparison finds out which nodes have which blocks of some buckets of one arc. It compares the sums of the
// buckets, and then merges the lists of those that differ. So its cost follows the difference, and its memory is a
// page for each node.
//
// Owner: one coroutine of a node or of `chordfs verify`. Thread: the Runtime's.
// Errors: stale if the table is out of date; the error of a node that stops answering half-way.

#include <boost/container/small_vector.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "proto/base/runtime.h"
#include "proto/rpc/transport.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

/// This says where the replicas of one block are, among the nodes that have answered.
struct BlockReplicas {
  using Nodes = boost::container::small_vector<NodeIndex, 4>;

  std::string id;
  Bucket bucket = 0;
  std::uint32_t length = 0;
  Nodes held = {};
  Nodes missing = {};  ///< The replica is damaged there, is on a failed disk, or is being changed.
  bool lengths_differ = false;

  bool is_held_by(NodeIndex node) const { return std::ranges::count(held, node) > 0; }
  bool is_missing_at(NodeIndex node) const { return std::ranges::count(missing, node) > 0; }
};

class BucketComparison {
 public:
  using Call = std::function<awaitable<Result<Reply>>(NodeIndex, Request)>;

  BucketComparison(Runtime& runtime, std::shared_ptr<const PlacementTable> table, const Buckets& buckets, Call call);

  /// Asks every node that these buckets list for its sums. A node that does not answer is left out from then on.
  awaitable<Result<void>> begin();
  bool has_answered(NodeIndex node) const { return sources_.contains(node); }
  /// Returns the nodes that were left out.
  const std::vector<NodeIndex>& silent() const { return silent_; }
  bool is_done() const;
  /// Returns the next blocks of the buckets that differ, or that a former holder still has. It may return none.
  awaitable<Result<std::vector<BlockReplicas>>> next();

 private:
  struct Source {
    Buckets buckets;
    std::string after = {};
    bool has_more = false;
    /// These are the positions and entries that the node has listed and next() has not returned.
    std::deque<std::pair<std::string, wire::BucketsReply::Block>> page = {};
  };

  awaitable<Result<wire::BucketsReply>> ask(NodeIndex node, bool list);
  awaitable<Result<void>> refill(NodeIndex node);
  Buckets differing(const std::map<NodeIndex, wire::BucketsReply>& replies) const;

  Runtime& runtime_;
  const std::shared_ptr<const PlacementTable> table_;
  const Call call_;
  std::map<NodeIndex, Source> sources_;
  std::vector<NodeIndex> silent_;
};

}  // namespace chordfs
