#pragma once
// The snapshot catalog of arc 0 lists the ring's snapshots and schedules. A change costs what it changes, and leaves
// new totals in the ring's settings, by which all nodes hear of it.
//
// A schedule is due at the multiples of its interval since 1970, so schedules that are due together share one cut. It
// reserves as many snapshots as it keeps, so none can be stopped by the limit.
//
// From feature::kUnscheduling on, an `add` with a cut only changes whether that snapshot belongs to its schedule.
//
// Before feature::kSnapshotCatalog the settings themselves list everything. ListedCatalog applies the same rules to
// them. Pure functions over records; any thread. Errors: exists; not_found; invalid (also past kSnapshotsMax or
// kSchedulesMax); stale (wire::ChangeSnapshots::edits).

#include "proto/base/result.h"
#include "proto/state/memory_records.h"
#include "proto/wire/tree.pb.h"

namespace chordfs::tree {

wire::Answer change_catalog(MutableRecords& records, const wire::ChangeSnapshots& change, std::int64_t now);
wire::SnapshotAnswer query_catalog(const Records& records, const wire::SnapshotQuery& query);
void move_snapshots_to_catalog(MutableRecords& records);

class ListedCatalog {
 public:
  explicit ListedCatalog(const wire::RingSettings& settings);

  wire::SnapshotAnswer query(const wire::SnapshotQuery& query) const { return query_catalog(records_, query); }
  wire::SnapshotTotals totals() const;
  /// Returns the settings after the change, with their old number.
  Result<wire::RingSettings> change(const wire::ChangeSnapshots& change, std::int64_t now);

 private:
  MemoryRecords records_;
};

}  // namespace chordfs::tree
