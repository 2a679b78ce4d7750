#pragma once
// Splitter: what the leader of an arc does for directories that grow (proto/tree/names/partitions.h): one with more
// than `entries_max` entries here is split, the upper half of its names goes to another arc; and the arc of a
// directory's inode is told, every now and then, what became of links and times in the partitions that lie here.
//
// Owner: TreeService. Thread: the Runtime's. Errors stay inside: what does not come about is tried again when the next
// entry comes.

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <tuple>

#include "daemon/arc/arcs.h"
#include "daemon/node/shared/leader_job.h"
#include "proto/client/ring_client.h"

namespace chordfs {

/// Entries of one directory in one arc.
inline constexpr std::uint64_t kEntriesMax = 8192;
/// As long as a mount owns the directory, it may have so many times as many: others hear of none of them, and to split
/// it would end that.
inline constexpr std::uint64_t kOwnedTimes = 16;

class Splitter final : public LeaderJob {
 public:
  /// TreeService::change_when_recalled, for no session.
  using Change = std::function<awaitable<Result<wire::Answer>>(wire::Transaction)>;

  Splitter(Runtime& runtime, Arcs& arcs, RingClient& client, std::uint64_t entries_max, Change change);

  awaitable<void> stop() override;
  /// This node began to lead the arc, or missed an answer: tick() then looks at all partitions in the arc.
  void look_at_all(ArcNumber arc) { untold_[arc].insert(0); }
  void began_to_lead(ArcNumber arc) override { look_at_all(arc); }
  /// Looks at the places where entries came or went, and takes them out of the answer. `arc` is led here. `owned`: a
  /// mount owns the directories, or may be about to.
  void look_at(ArcNumber arc, bool owned, wire::Answer& answer);
  /// Tells the directories' inodes what has changed in the partitions here. Call now and then.
  void tick() override;
  /// Does that at once for one directory, or with 0 for all.
  awaitable<Result<void>> flush_times(ArcNumber arc, std::uint64_t dir);
  /// Closes the gap between the directory's partitions in which the hash lies (partition_repair.h). Its arc is led
  /// here. The work goes on if it takes longer than `within`.
  awaitable<void> repair(std::uint64_t dir, std::uint64_t hash, Duration within);

 private:
  using Key = std::tuple<ArcNumber, std::uint64_t, std::uint64_t>;  ///< Directory, and where the partition begins.
  awaitable<void> split(ArcNumber arc, wire::Answer::Place place);
  awaitable<Result<void>> split_once(ArcNumber arc, wire::Answer::Place place);
  awaitable<void> close_gap(std::uint64_t dir, std::uint64_t hash);
  awaitable<void> tell_of(ArcNumber arc, std::uint64_t dir);
  awaitable<Result<void>> tell_home(std::uint64_t dir, wire::Operation operation);

  Runtime& runtime_;
  Arcs& arcs_;
  RingClient& client_;
  const std::uint64_t entries_max_;
  const Change change_;
  std::set<Key> splitting_;
  std::map<Key, Time> not_before_;                       ///< When a split that failed may be tried again.
  std::map<ArcNumber, std::set<std::uint64_t>> untold_;  ///< Directories; 0: all.
  std::set<std::pair<ArcNumber, std::uint64_t>> telling_;
  std::set<std::uint64_t> repairing_;  ///< Directories.
  Signal repaired_;
  TaskGroup tasks_;
};

}  // namespace chordfs
