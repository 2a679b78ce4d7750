#pragma once
// The BlockWriter stores a client's block on all of its holders. It acknowledges the block once a quorum has synced it,
// and goes on until the other holders have answered, are silent, or have had kStragglerWait without progress. Beyond
// kBacklogBytesMax of such blocks the client waits for that too. A holder that is slow or keeps lagging is not waited
// for: it gets one block at a time, and fetches the others later. A large block is stored in the table's code, or as
// replicas while the quorum of that is out of reach. While this node's uplink is full, or its link to a holder is
// broken, that holder gets its replica from another one, as in chain replication.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction.
// Errors: not_owner (a holder knows a later epoch), stale (the block was deleted), disk_full (no quorum has space),
// busy (no quorum answers), unavailable (it has not for seconds, or lacks disks), timed_out.

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>

#include "daemon/node/blocks/block_peers.h"

namespace chordfs {

class BlockWriter {
 public:
  static constexpr Duration kStragglerWait = 700ms;
  static constexpr std::size_t kBacklogBytesMax = 16U << 20;

  struct Hooks {
    /// The holder may lack an acknowledged block of the bucket.
    std::function<void(const PlacementTable&, NodeIndex, Bucket)> missed;
    /// Returns the identity of the arc's voter if it has only one, and else an empty string.
    std::function<std::string(ArcNumber)> sole_voter;
  };
  struct Outcome {
    Result<void> result;
    std::vector<wire::Peer> full = {};
  };

  BlockWriter(Runtime& runtime, BlockPeers& peers, Hooks hooks)
      : runtime_(runtime), peers_(peers), hooks_(std::move(hooks)), tasks_(runtime) {}
  awaitable<void> stop();

  /// This node must be a holder in the block's bucket. A request that repeats a running one shares its work.
  awaitable<Outcome> put(TablePtr table, std::string block, Bytes contents, std::uint32_t crc);
  bool is_putting(const std::string& block) const { return running_.contains(block); }
  /// Returns true if some bucket has a quorum of usable holders, so that a writer can do better with another
  /// identifier.
  bool has_usable_bucket(const PlacementTable& table, const std::function<bool(NodeIndex)>& is_usable) const;
  /// Waits until each put that is acknowledged already has reached all its holders, or has reported those that missed
  /// it, but at most kStragglerWait.
  awaitable<void> wait_for_stragglers();
  /// Adds what is acknowledged and still on its way to the rows of `status`.
  void add_status(wire::BlockStatus& status) const;

 private:
  /// A holder is diskless if it has no writable disk for the block's class.
  enum class State : std::uint8_t { waiting, failing, diskless, full, stored };
  struct Chain {
    NodeIndex source, tail;
    Time forwarded_at = Time::min();
  };
  struct Put {
    TablePtr table;
    std::string block;
    Layout layout;
    Time began{};
    std::map<NodeIndex, State> states = {};
    std::vector<wire::Peer> full = {};
    std::optional<Result<void>> result = {};
    Signal changed = {};
    std::optional<Time> quorum_at = {};
    Time moved_at = began;  ///< Bytes last moved to one of its holders then.
    std::optional<Chain> chain = {};

    std::size_t count(State state) const;
  };

  struct Running {
    std::optional<Outcome> outcome;
    std::shared_ptr<const Put> attempt;
    std::set<NodeIndex> missed;
    bool has_ended = false;
    Signal changed;
  };

  awaitable<void> coordinate(std::shared_ptr<Running> running, TablePtr table, std::string block, BlockPart whole);
  awaitable<Result<void>> store(std::shared_ptr<Put> put, BlockPart whole, Running& running);
  awaitable<void> send(std::shared_ptr<Put> put, ShardPlace place, BlockPart shard);
  std::optional<Chain> choose_chain(const Put& put);
  /// Returns false if the source fails, or takes longer than this node's uplink explains.
  awaitable<bool> wait_for_source(std::shared_ptr<Put> put, NodeIndex source);
  awaitable<Result<Reply>> write(std::shared_ptr<Put> put, ShardPlace place, BlockPart shard, Duration timeout);
  bool is_moving(const Put& put, NodeIndex node);
  /// Returns true if a quorum of the holders is among those that `counts` accepts.
  bool is_quorum(const Put& put, const std::function<bool(NodeIndex, State)>& counts) const;
  /// Does the same for replicas on these holders.
  template <class Holders, class Counts>
  bool is_quorum(const PlacementTable& table, const Holders& holders, const Counts& counts) const;
  std::optional<Result<void>> verdict(Put& put);
  /// Returns true if the holder is late because all links are full, where any may be the last.
  bool is_on_full_link(const Put& put, NodeIndex node);
  bool is_lagging(const Put& put, NodeIndex node);
  /// Returns true if the holder lags, is busy with another block, and is not needed for the quorum.
  bool is_spared(const Put& put, NodeIndex node);
  void note_lag(const Put& put, const std::string& node);

  Runtime& runtime_;
  BlockPeers& peers_;
  const Hooks hooks_;
  std::map<std::string, std::shared_ptr<Running>> running_;
  std::map<std::string, int> lags_;     ///< These nodes have answered so many puts in a row long after the quorum.
  std::multiset<std::string> sending_;  ///< This has a node once for each shard that is on its way there.
  std::size_t backlog_bytes_ = 0;       ///< These are acknowledged, and still on their way to a holder.
  Time chain_failed_at_ = Time::min();
  TaskGroup tasks_;
};

}  // namespace chordfs
