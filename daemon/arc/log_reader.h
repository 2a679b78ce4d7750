#pragma once
// Reads log entries back from the disk, after their payloads were evicted from memory. Thread: the Runtime's.

#include <vector>

#include "daemon/arc/raft/log.h"
#include "daemon/store/disk.h"
#include "proto/id/id.h"

namespace chordfs {

struct LogRange {
  ArcNumber arc = 0;
  std::uint64_t first = 0, last = 0;
};

Error damaged_state(ArcNumber arc);

/// Returns the entries from `first` on, and stops after `bytes_max`. It returns none if the log was cut behind `first`.
/// Errors: corrupt; those of the disk.
awaitable<Result<std::vector<LogEntry>>> read_log(Disk& disk, LogRange range, std::size_t bytes_max);

/// Appends all entries on disk to `log`, and evicts those up to `applied` as they come. Errors: the same.
awaitable<Result<RaftLog>> load_log(Disk& disk, ArcNumber arc, RaftLog log, std::uint64_t applied);

}  // namespace chordfs
