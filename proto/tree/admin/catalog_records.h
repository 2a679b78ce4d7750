#pragma once
// CatalogRecords keeps the records of the snapshot catalog, their indexes and their totals in step. The rules are in
// snapshot_catalog.h, and the keys in ../README.md. Owner: one operation. Thread: the caller's.

#include <optional>
#include <string>
#include <vector>

#include "proto/base/tunable.h"
#include "proto/state/state_machine.h"
#include "proto/wire/settings.pb.h"

namespace chordfs::tree {

/// The journal has so many of the last removals.
TUNABLE(std::uint64_t, kRemovalsJournaled, 30'000, 1);
TUNABLE(int, kSnapshotsPerPage, 2000, 1);

class CatalogReader {
 public:
  explicit CatalogReader(const Records& records) : reading_(records) {}

  struct Counts {
    std::uint64_t manual = 0, scheduled = 0;
  };
  Counts counts(std::uint64_t dir) const;
  std::optional<wire::Snapshot> find(std::uint64_t dir, std::string_view name) const;
  void list(const wire::SnapshotQuery::List& query, wire::SnapshotAnswer& answer) const;
  /// In these two, `dir` 0 stands for all.
  std::vector<wire::Snapshot> pending(std::uint64_t dir = 0) const;
  std::vector<wire::Schedule> schedules(std::uint64_t dir = 0) const;
  std::optional<wire::Schedule> schedule(std::uint64_t dir) const;
  /// Returns the names of the scheduled snapshots that are taken, without the newest `keep`.
  std::vector<std::string> surplus(std::uint64_t dir, std::uint64_t keep) const;
  /// Returns the last cut of the directory up to this one, or 0.
  std::uint64_t last_cut(const wire::DirectoryCut& up_to) const;
  std::vector<std::uint64_t> to_unmark(std::uint64_t dir = 0) const;
  void list_removals(std::uint64_t after, wire::SnapshotAnswer& answer) const;
  /// Counts the changes that people have made to the directory, and to others that share its counter.
  std::uint64_t edits(std::uint64_t dir) const;

 private:
  const Records& reading_;
};

class CatalogRecords : public CatalogReader {
 public:
  CatalogRecords(MutableRecords& records, wire::SnapshotTotals& totals)
      : CatalogReader(records), records_(records), totals_(totals) {}

  /// The directory must have no snapshot of this name.
  void insert(const wire::Snapshot& snapshot);
  void erase(const wire::Snapshot& snapshot);
  /// The snapshot must be as it is stored.
  void set_scheduled(wire::Snapshot snapshot, bool is_scheduled);
  /// An interval of 0 erases it.
  void put_schedule(const wire::Schedule& schedule);
  void set_to_unmark(std::uint64_t dir, bool is_wanted);
  void count_edit(std::uint64_t dir);

 private:
  /// Returns how many snapshots the directory will have.
  std::uint64_t reserved(std::uint64_t dir) const;
  void count(const wire::Snapshot& snapshot, std::int64_t change);

  MutableRecords& records_;
  wire::SnapshotTotals& totals_;
};

bool is_catalog_record(std::string_view key, std::string_view value);

}  // namespace chordfs::tree
