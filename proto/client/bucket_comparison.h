#pragma once
// A BucketComparison finds out which nodes have which blocks of some buckets of one arc. It compares the sums of the
// buckets, and then merges the lists of those that differ. So its cost follows the difference, and its memory is a
// page for each node.
//
// Owner: one coroutine of a node or of `chordfs verify`. Thread: the Runtime's.
// Errors: stale if the table is out of date; the error of a node that stops answering half-way.

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "proto/base/runtime.h"
#include "proto/rpc/transport.h"
#include "proto/wire/block_shards.h"

namespace chordfs {

class BucketComparison {
 public:
  using Call = std::function<awaitable<Result<Reply>>(NodeIndex, Request)>;

  BucketComparison(Runtime& runtime, std::shared_ptr<const PlacementTable> table, const Buckets& buckets, Call call);

  /// Asks every node that these buckets list for its sums. A node that does not answer is left out from then on.
  awaitable<Result<void>> begin();
  bool has_answered(NodeIndex node) const { return sources_.contains(node); }
  bool have_all_answered(Bucket bucket) const;
  /// Returns true if the block cannot be read, and all nodes that may have shards have answered or are out.
  bool is_lost(const BlockShards& block) const;
  /// Returns the nodes that were left out.
  const std::vector<NodeIndex>& silent() const { return silent_; }
  /// Returns true if a node has listed shards of an adopted disk that it has not read yet.
  bool has_unchecked_shards() const { return has_unchecked_shards_; }
  bool is_done() const;
  /// Returns the next blocks of the buckets that differ, or that have a shard in the wrong place. It may return none.
  awaitable<Result<std::vector<BlockShards>>> next();

 private:
  struct Source {
    Buckets buckets;
    std::string after = {};
    bool has_more = false;
    /// These are the positions and entries that the node has listed and next() has not returned.
    std::deque<std::pair<std::string, StoredShard>> page = {};
  };

  awaitable<Result<wire::BucketsReply>> ask(NodeIndex node, bool list);
  awaitable<Result<void>> refill(NodeIndex node);
  Buckets differing(const std::map<NodeIndex, wire::BucketsReply>& replies) const;

  Runtime& runtime_;
  const std::shared_ptr<const PlacementTable> table_;
  const Call call_;
  std::map<NodeIndex, Source> sources_;
  std::vector<NodeIndex> silent_;
  bool has_unchecked_shards_ = false;
};

}  // namespace chordfs
