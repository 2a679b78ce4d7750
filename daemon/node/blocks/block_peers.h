#pragma once
// BlockPeers is how this node reaches the nodes that a placement table names, itself included.
// Owner: BlockService. Thread: the Runtime's. Errors: those of Router::call_holder().

#include <functional>
#include <map>
#include <set>
#include <string>

#include "daemon/node/blocks/table_cache.h"
#include "daemon/store/blocks/block_file.h"
#include "daemon/store/blocks/io_scheduler.h"
#include "proto/client/bucket_comparison.h"
#include "proto/client/ring_client.h"

namespace chordfs {

/// Returns a request for all bytes of a block.
wire::GetBlock whole_block(TableId table, std::string block, Priority priority);

class BlockPeers {
 public:
  struct Hooks {
    /// These two fill in the ring's identity.
    std::function<awaitable<Result<Reply>>(wire::Peer, Request, Duration)> call;
    std::function<void(Endpoint, Request)> post;
    /// Returns the same node with the address that it has given last.
    std::function<wire::Peer(wire::Peer)> latest;
    std::function<Time(const Uuid&)> last_heard;
  };

  BlockPeers(RingClient& client, wire::Peer self, Hooks hooks)
      : client_(client),
        runtime_(client.runtime()),
        health_(client.health()),
        self_(std::move(self)),
        hooks_(std::move(hooks)) {}

  const wire::Peer& self() const { return self_; }
  NodeIndex self_in(const PlacementTable& table) const { return table.index_of(self_.node()); }
  /// Refuses a request that is meant for another node, which had this address before. An empty `to` means any node.
  Result<void> check_addressee(std::string_view to) const;

  std::optional<Duration> silent_for(const PlacementTable& table, NodeIndex node);
  bool is_suspect(const PlacementTable& table, NodeIndex node) { return silent_for(table, node).has_value(); }
  std::optional<Duration> pinged_for(const PlacementTable& table, NodeIndex node);
  bool is_slow(const PlacementTable& table, NodeIndex node);
  bool is_relayed(const PlacementTable& table, NodeIndex node);
  bool is_moving(const PlacementTable& table, NodeIndex node);
  Time uploaded_at() const { return health_.uploaded_at(); }
  /// Returns true if the node follows an arc that is led here, and has stopped answering its Raft messages.
  bool is_unheard(const PlacementTable& table, NodeIndex node) const;
  /// Returns true if the node has been silent for so long that a program should get an error instead of waiting.
  bool is_down(const PlacementTable& table, NodeIndex node);

  awaitable<Result<Reply>> call(const PlacementTable& table, NodeIndex node, Request request, Duration timeout);
  /// Does the same, but leaves an error in the reply.
  awaitable<Result<Reply>> ask(const PlacementTable& table, NodeIndex node, Request request, Duration timeout);
  /// Verifies the bytes of the reply. corrupt: they were altered on their way.
  awaitable<Result<BlockPart>> read(TablePtr table, NodeIndex node, wire::GetBlock get, Duration timeout);
  awaitable<Result<Reply>> write(const PlacementTable& table, ShardPlace place, const std::string& block,
                                 const BlockPart& shard, Priority priority, Duration timeout);
  /// Has `source` send the replica that it has stored, instead of this node.
  awaitable<Result<Reply>> write_from(NodeIndex source, TablePtr table, ShardPlace place, std::string block,
                                      BlockPart replica, Duration timeout);
  void post(const wire::Peer& to, wire::PlacementNews news);
  /// Returns a comparison among the nodes that these buckets list.
  BucketComparison compare(const TablePtr& table, const Buckets& buckets);

 private:
  wire::Peer address_of(const wire::Peer& listed);

  RingClient& client_;
  Runtime& runtime_;
  PeerHealth& health_;
  const wire::Peer self_;
  const Hooks hooks_;
};

}  // namespace chordfs
