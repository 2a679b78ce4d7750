#pragma once
// The TableCache has the placement tables as this node knows them. It fetches each with a linearizable read, so a
// node never acts on an older table than before a restart. It also keeps work of one epoch from overlapping a
// comparison of a later one, which is what makes a move safe (README.md, "Epochs").
//
// Owner: BlockService. Thread: the Runtime's. Call stop() before destruction.
// Errors: busy if the arc does not answer in time.

#include <array>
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
  /// This is called with the previous table, which may be null.
  using Changed = std::function<void(TableId, const TablePtr&)>;

  /// Unless `may_have_tables`, all arcs count as having none until they say otherwise.
  TableCache(Client& client, bool may_have_tables, Changed changed);
  awaitable<void> stop();

  /// Returns null if there is no such table, or its arc has not been asked.
  const TablePtr& known(TableId id) const;
  /// Returns true if the arc had no table of the default class when it was asked last.
  bool has_none(ArcNumber arc) const { return entries_.front()[arc].has_none; }
  ArcNumber arcs() const { return static_cast<ArcNumber>(entries_.front().size()); }

  /// The arc's leader has announced this version.
  void heard(TableId id, std::uint64_t version);
  /// Returns a table that is at least as new as the arc's was at the call, or null if the arc has none.
  awaitable<Result<TablePtr>> fetch(TableId id);
  /// Calls fetch() unless the known table has at least this version.
  awaitable<Result<TablePtr>> at_least(TableId id, std::uint64_t version);

  /// Runs a change of this node's blocks that is right only under the known table's epoch.
  awaitable<Result<void>> under_epoch(TableId id, awaitable<Result<void>> change);
  /// Returns once no change runs under an earlier epoch than the known table's.
  awaitable<Result<void>> wait_for_earlier_epochs(TableId id);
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

  Entry& entry_of(TableId id);
  awaitable<void> refresh(TableId id);
  void demand(TableId id);
  awaitable<void> keep_fetching(TableId id);
  awaitable<Result<void>> fetch_once(TableId id);
  awaitable<void> ask(TableId id, OneShot<Result<wire::QueryAnswer>> done);

  Client& client_;
  const Changed changed_;
  std::array<std::vector<Entry>, kClassesMax> entries_;  ///< A class gets its entries when it is first needed.
  std::multiset<std::pair<TableId, std::uint64_t>> running_;
  /// A query may wait long for nodes that were silent. Later demands would wait behind it, so it is given up.
  AdaptiveTimeout timeout_{3s, 60s};
  Signal ended_;
  Semaphore places_, refreshes_;
  TableNodePool nodes_;
  TaskGroup tasks_;
};

}  // namespace chordfs
