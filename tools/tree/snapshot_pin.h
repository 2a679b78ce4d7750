#pragma once
// A SnapshotPin takes a snapshot out of its schedule, which could remove it while a restore reads it. If the restore
// fails after its first change, the snapshot stays out, because only a repetition can finish the work.
// Owner: the restore. Thread: the Runtime's.
// Limits: it does nothing without the role admin, before feature::kUnscheduling, or at the limit of snapshots. Of two
// restores from one snapshot, the first that began gives it back.

#include <memory>
#include <utility>

#include "proto/wire/settings.pb.h"
#include "tools/tree/undo.h"

namespace chordfs::cli {

class SnapshotPin {
 public:
  SnapshotPin(FileSystem& files, wire::Snapshot snapshot) : files_(files), snapshot_(std::move(snapshot)) {}

  awaitable<Result<void>> acquire(Undo& undo);
  /// From now on `undo` only says that the snapshot is kept.
  void keep_after_failure() { *is_needed_ = is_pinned_; }
  /// A failure is only a note on stderr, because the restore is complete.
  awaitable<void> release();

 private:
  FileSystem& files_;
  const wire::Snapshot snapshot_;
  bool is_pinned_ = false;
  std::shared_ptr<bool> is_needed_ = std::make_shared<bool>(false);
};

}  // namespace chordfs::cli
