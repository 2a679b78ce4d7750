#pragma once
// The Surveyor compares this node's buckets with the other nodes that list them. It finds what this node has to fetch,
// deletes what it has handed over, and reports to the arc's leader. It surveys an arc at each new epoch, after a
// failure, when another node asks for it, and every kSurveyEvery. A survey of buckets that agree reads only their sums.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <functional>
#include <map>
#include <optional>
#include <set>

#include "daemon/node/blocks/block_finder.h"
#include "daemon/node/blocks/deleter.h"
#include "daemon/node/blocks/findings.h"
#include "proto/client/ring_client.h"

namespace chordfs {

inline constexpr Duration kSurveyEvery = 10min;

class Surveyor {
 public:
  /// This is a part of an arc that this node has to fetch.
  struct Work {
    ArcNumber arc = 0;
    Need need = Need::move;
    Buckets buckets;
  };

  Surveyor(RingClient& client, BlockStore& store, TableCache& tables, BlockPeers& peers, BlockFinder& finder,
           Deleter& deleter);
  void start() { tasks_.spawn("survey arcs", run()); }
  awaitable<void> stop();

  void table_changed(ArcNumber arc, const TablePtr& before);
  /// Blocks of the arc have gone missing here, or have come back.
  void store_changed(ArcNumber arc);
  void survey_soon(ArcNumber arc) { schedule(arc, {}); }
  /// Another node may still have blocks of the arc that this node has deleted.
  void deletion_missed(ArcNumber arc);
  /// The holder may lack an acknowledged block of the bucket.
  void missed(const PlacementTable& table, NodeIndex holder, Bucket bucket);

  /// Returns the most urgent work of these kinds. An arc is handed out again only after its next survey.
  std::optional<Work> take_work(std::span<const Need> needs);
  Signal& found_work() { return found_work_; }
  void fetched(ArcNumber arc, Need need, std::uint64_t bytes);
  void end_work(const Work& work, bool made_progress);

  void add_status(wire::BlockStatus& status, ArcRange listed) const;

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
    bool is_running = false, has_more_to_do = false, has_told_of_remains = false;
  };

  void schedule(ArcNumber arc, Duration after);
  awaitable<void> run();
  void look_for_returns();
  awaitable<void> survey_and_reschedule(ArcNumber arc);
  /// Returns true if the arc has to be surveyed again soon.
  awaitable<Result<bool>> survey(TablePtr table, State& state);
  awaitable<Result<Findings>> compare(TablePtr table, BucketComparison& comparison);
  /// Removes the blocks that only seem to be lost, and returns those of them that no file names.
  awaitable<std::vector<BlockShards>> take_unfinished(TablePtr table, const BucketComparison& comparison,
                                                      std::vector<BlockShards>& blocks, Findings& findings);
  /// Returns true if this node has a damaged shard of the lost block of which parts may be read. No node can copy it.
  awaitable<Result<bool>> keeps_remains(ArcNumber arc, NodeIndex self, BlockShards block);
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
  std::map<ArcNumber, State> arcs_;
  std::map<std::string, std::set<ArcNumber>> awaited_;  ///< These arcs are surveyed when a silent node returns.
  Time next_due_ = Time::max();
  Signal wake_, found_work_;
  Semaphore places_;
  TaskGroup tasks_;
};

}  // namespace chordfs
