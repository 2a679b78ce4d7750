#pragma once
// The Surveyor compares this node's buckets with the other nodes that list them. It finds what this node has to fetch,
// deletes what it has handed over, and reports to the arc's leader. It surveys a table at each new epoch, after a
// failure, when another node asks for it, and every kSurveyEvery. A survey of buckets that agree reads only their sums.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "daemon/arc/messenger.h"
#include "daemon/node/blocks/block_finder.h"
#include "daemon/node/blocks/deleter.h"
#include "daemon/node/blocks/findings.h"
#include "daemon/node/cluster/roster_watch.h"
#include "proto/client/ring_client.h"

namespace chordfs {

inline constexpr Duration kSurveyEvery = 10min;

class Surveyor {
 public:
  /// This is a part of a table that this node has to fetch.
  struct Work {
    TableId table = {};
    Need need = Need::move;
    Buckets buckets;
  };

  Surveyor(RingClient& client, BlockStore& store, TableCache& tables, BlockPeers& peers, BlockFinder& finder,
           Deleter& deleter, const RosterWatch& roster);
  void start() { tasks_.spawn("survey arcs", run()); }
  awaitable<void> stop();

  void table_changed(TableId id, const TablePtr& before);
  /// Blocks of the table have gone missing here, or have come back.
  void store_changed(TableId id);
  void survey_soon(TableId id) { schedule(id, {}); }
  /// Another node may still have blocks of the table that this node has deleted.
  void deletion_missed(TableId id);
  /// The holder may lack an acknowledged block of the bucket.
  void missed(const PlacementTable& table, NodeIndex holder, Bucket bucket);

  /// Returns the most urgent work of these kinds. A table is handed out again only after its next survey.
  std::optional<Work> take_work(std::span<const Need> needs);
  Signal& found_work() { return found_work_; }
  void fetched(TableId id, Need need, std::uint64_t bytes);
  void end_work(const Work& work, bool made_progress);

  void add_status(wire::BlockStatus& status, ArcRange listed) const;

  /// A forced leave gives up the blocks of failed disks, and replicas that no other node can take.
  void set_leave(Leave how);
  /// Returns what last kept this node from leaving until an administrator acts, or nothing.
  const std::string& leave_obstacle() const { return leave_obstacle_; }

 private:
  using Owed = std::map<std::string, Buckets>;
  struct State {
    Findings findings;
    std::uint64_t epoch = 0;  ///< The findings hold for this epoch. It is 0 while they are in doubt.
    std::uint64_t doubts = 0;
    Owed missed, checking;           ///< Puts have missed these holders since the last survey began, and before that.
    std::set<std::string> compared;  ///< These nodes have answered a survey of this epoch.
    std::set<Need> taken;
    Time due = Time::max(), notify_at{};
    Duration pause{};
    Duration release_delay{};  ///< Only the next table is missing, so the next survey waits for it this long.
    bool is_running = false, has_more_to_do = false;
  };

  void schedule(TableId id, Duration after);
  awaitable<void> run();
  void look_for_returns();
  awaitable<void> survey_and_reschedule(TableId id);
  /// Returns true if the table has to be surveyed again soon.
  awaitable<Result<bool>> survey(TablePtr table, State& state);
  awaitable<Result<Findings>> compare(TablePtr table, BucketComparison& comparison);
  /// Removes the blocks that only seem to be lost, and returns those of them that no file names.
  awaitable<std::vector<BlockShards>> take_unfinished(TablePtr table, const BucketComparison& comparison,
                                                      std::vector<BlockShards>& blocks, Findings& findings);
  /// Returns true if a file names one of these blocks, and a read of it fails while a listed node is silent.
  awaitable<bool> is_any_unreachable(TablePtr table, const BucketComparison& comparison,
                                     const std::vector<BlockShards>& blocks);
  /// Returns true if this node leaves, and has to keep its shard because no other node can take its place.
  bool awaits_successor(const PlacementTable& table, const BlockShards& block);
  void set_obstacle(std::string obstacle);
  /// Returns true if this node has a shard of the lost block that no node can copy now: a damaged one of which parts
  /// may be read, or one on a disk that may come back.
  awaitable<Result<bool>> keeps_remains(TableId id, NodeIndex self, BlockShards block);
  /// Returns false if this node's sound shard is surplus in favour of a single replica, which cannot be read.
  awaitable<bool> is_last_replica_sound(TablePtr table, BlockShards block, Time until);
  awaitable<Result<void>> release(TablePtr table, std::vector<BlockName> shards);
  void notify(const PlacementTable& table, State& state);
  /// Returns true if there was something to report.
  bool report(const PlacementTable& table, const Findings& findings);
  awaitable<void> send_report(wire::PlacementReport report);

  Runtime& runtime_;
  RingClient& client_;
  BlockStore& store_;
  TableCache& tables_;
  BlockPeers& peers_;
  BlockFinder& finder_;
  Deleter& deleter_;
  std::map<TableId, State> states_;
  std::map<std::string, std::set<TableId>> awaited_;  ///< These tables are surveyed when a silent node returns.
  Time next_due_ = Time::max();
  bool is_leave_forced_ = false;
  std::string leave_obstacle_;
  Signal wake_, found_work_;
  Semaphore places_;
  const RosterWatch& roster_;
  TaskGroup tasks_;
};

}  // namespace chordfs
