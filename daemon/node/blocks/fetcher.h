#pragma once
// The Fetcher makes the transfers that surveys have found for this node: it fetches shards, and converts blocks.
// Repairs and moves have their own workers,
// so a long rebalance never delays a repair. The disks' schedulers on both sides let the copies yield to users.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction. Errors stay inside, and show in the
// status.

#include <deque>
#include <string>

#include "daemon/node/blocks/surveyor.h"
#include "proto/rpc/adaptive_timeout.h"

namespace chordfs {

class Fetcher {
 public:
  /// Blocks of a failed disk are fetched only after `evict_after`, because the disk may come back.
  Fetcher(Runtime& runtime, BlockStore& store, TableCache& tables, BlockPeers& peers, BlockFinder& finder,
          Deleter& deleter, Surveyor& surveyor, Duration evict_after);
  void start();
  awaitable<void> stop();

  void set_paused(bool paused);

  /// While a node or a disk is missing, the others may not have space for its blocks. Repair then leaves writers some.
  void set_spares_writers(bool spares) { spares_writers_ = spares; }
  /// `status` must have the bytes that are left.
  void add_status(wire::BlockStatus& status) const;

 private:
  enum class Lane : std::uint8_t { repair, move };
  struct Sample {
    Time at;
    std::uint64_t bytes = 0;
  };

  awaitable<void> run(Lane lane);
  awaitable<Result<void>> fetch_all(const Surveyor::Work& work, bool& made_progress);
  awaitable<Result<void>> transfer(TablePtr table, const BlockShards& block, ShardTransfer what);
  awaitable<Result<void>> fetch(TablePtr table, const BlockShards& block, ShardTransfer what);
  awaitable<Result<void>> convert(TablePtr table, const BlockShards& block, ShardTransfer what);
  awaitable<Result<BlockPart>> read_from_any(TablePtr table, const BlockShards& block, ShardTransfer what);
  awaitable<Result<void>> send(TablePtr table, ShardPlace place, std::string block, BlockPart shard, Priority priority);
  /// Repeats `attempt` a few times while it fails with busy.
  template <class Attempt>
  std::invoke_result_t<Attempt> patiently(Attempt attempt);
  awaitable<Result<void>> check_failed_disk(BlockName name);
  Result<void> check_disks(TableId table, Need need) const;
  void count(std::uint64_t bytes);

  Runtime& runtime_;
  BlockStore& store_;
  TableCache& tables_;
  BlockPeers& peers_;
  BlockFinder& finder_;
  Deleter& deleter_;
  Surveyor& surveyor_;
  const Duration evict_after_;
  bool is_paused_ = false, spares_writers_ = false;
  AdaptiveTimeout timeout_{2s, 32s};  ///< This adapts to sources that pace their reads.
  std::array<std::array<Time, kNeeds>, kClassesMax> full_until_{};
  std::uint64_t bytes_fetched_ = 0;
  std::deque<Sample> samples_;
  Time last_fetched_{};
  std::string last_failure_;
  TaskGroup tasks_;
};

}  // namespace chordfs
