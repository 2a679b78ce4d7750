#pragma once
// The TableKeeper maintains the placement tables of the arcs that this node leads. It logs the first table of each
// class, plans again when the roster changes, takes in what nodes report, and announces the versions.
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction. Errors stay inside.

#include <map>
#include <string>
#include <vector>

#include "daemon/arc/arcs.h"
#include "daemon/node/blocks/block_peers.h"
#include "daemon/node/cluster/roster_watch.h"

namespace chordfs {

/// Each leader announces its arcs to all nodes so often.
Duration announce_period(const wire::Roster& roster);
/// A former holder that is empty stays in the table for up to so long, so that all of them go with one version.
Duration release_delay(const PlacementTable& table);

class TableKeeper {
 public:
  TableKeeper(Runtime& runtime, Arcs& arcs, TableCache& tables, RosterWatch& roster, BlockPeers& peers);
  void start() { tasks_.spawn("keep placement tables", run()); }
  awaitable<void> stop();

  /// The report is taken in soon, or never. The sender sees that from the table. Errors: not_owner.
  Result<void> report(wire::PlacementReport report);
  /// Adds the tables of the arcs that this node leads, each with the number of the roster that it was checked against.
  void add_status(wire::BlockStatus& status, ArcRange range) const;

 private:
  struct Led {
    std::uint64_t term = 0;    ///< The table was fetched in this term.
    std::uint64_t roster = 0;  ///< The table is as this roster wants it.
    std::map<std::string, wire::PlacementReport> reports;
    Time reports_due = Time::max();
    bool is_running = false;
    bool keeps_replicas = false;  ///< The roster wants fewer, and the table waits for silent nodes.
    Time not_before{};
  };

  awaitable<void> run();
  awaitable<void> keep(ArcPtr arc, TableId id);
  awaitable<Result<void>> update(ArcPtr arc, TableId id, Led& led);
  awaitable<Result<PlacementTable>> first_table_of(ArcPtr arc, TableId id);
  /// Returns true if a node that answers has every block of each bucket, as far as the table can tell.
  awaitable<bool> is_within_reach(TablePtr table, const PlacementTable& present);
  void announce(const std::vector<TableId>& ids);

  Runtime& runtime_;
  Arcs& arcs_;
  TableCache& tables_;
  RosterWatch& roster_;
  BlockPeers& peers_;
  std::map<TableId, Led> led_;
  std::vector<TableId> changed_;  ///< Their versions are still to be announced.
  Semaphore places_;
  TaskGroup tasks_;
};

}  // namespace chordfs
