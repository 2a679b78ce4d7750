#pragma once
// The TableCache has the placement tables as this node knows them. It fetches each with a linearizable read, so a
// node never acts on an older table than before a restart. It also keeps work of one epoch from overlapping a
// comparison of a later one, which is what makes a move safe (README.md, "Epochs").
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction.
// Errors: busy if the arc does not answer in time.

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <vector>

#include "proto/base/task.h"
#include "proto/client/client.h"
#include "proto/rpc/adaptive_timeout.h"
#include "proto/wire/placement_table.h"

namespace chordfs {

using TablePtr = std::shared_ptr<const PlacementTable>;

class TableCache {
 public:
  /// This is called with the arc and its previous table, which may be null.
  using Changed = std::function<void(ArcNumber, const TablePtr&)>;

  /// Unless `may_have_tables`, all arcs count as having none until they say otherwise.
  TableCache(Client& client, bool may_have_tables, Changed changed);
  awaitable<void> stop();

  /// Returns null if the arc has no table, or has not been asked.
  const TablePtr& known(ArcNumber arc) const { return entries_[arc].table; }
  /// Returns true if the arc had no table when it was asked last.
  bool has_none(ArcNumber arc) const { return entries_[arc].has_none; }
  ArcNumber arcs() const { return static_cast<ArcNumber>(entries_.size()); }

  /// The arc's leader has announced this version.
  void heard(ArcNumber arc, std::uint64_t version);
  /// Returns a table that is at least as new as the arc's was at the call, or null if the arc has none.
  awaitable<Result<TablePtr>> fetch(ArcNumber arc);
  /// Calls fetch() unless the known table has at least this version.
  awaitable<Result<TablePtr>> at_least(ArcNumber arc, std::uint64_t version);

  /// Runs a change of this node's blocks that is right only under the known table's epoch.
  awaitable<Result<void>> under_epoch(ArcNumber arc, awaitable<Result<void>> change);
  /// Returns once no change runs under an earlier epoch than the known table's.
  awaitable<Result<void>> wait_for_earlier_epochs(ArcNumber arc);
  bool has_changes_running() const { return !running_.empty(); }

 private:
  struct Entry {
    TablePtr table;
    bool has_none = false;
    bool is_queued = false;  ///< A refresh waits for its turn.
    std::uint64_t announced = 0;
    std::uint64_t asked = 0, answered = 0;  ///< These count the demands, and those that a fetch has met.
    std::optional<Error> error;
    Signal fetched;
  };

  awaitable<void> refresh(ArcNumber arc);
  void demand(ArcNumber arc);
  awaitable<void> keep_fetching(ArcNumber arc);
  awaitable<Result<void>> fetch_once(ArcNumber arc);
  awaitable<void> ask(ArcNumber arc, OneShot<Result<wire::QueryAnswer>> done);

  Client& client_;
  const Changed changed_;
  std::vector<Entry> entries_;
  std::multiset<std::pair<ArcNumber, std::uint64_t>> running_;
  /// A query may wait long for nodes that were silent. Later demands would wait behind it, so it is given up.
  AdaptiveTimeout timeout_{3s, 60s};
  Signal ended_;
  Semaphore places_, refreshes_;
  TableNodePool nodes_;
  TaskGroup tasks_;
};

}  // namespace chordfs
