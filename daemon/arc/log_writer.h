#pragma once
// LogWriter: the one log of a node. What the replicas of all arcs want to be durable while a sync is under way shares
// the next one (group commit).
// Owner: Arcs. Thread: the Runtime's.
// In a relaxed ring a group of nothing but late entries is written and not synced; the next sync covers it.
// Errors: io_error: nothing more is written (an fsync that failed must not be tried again), `on_fatal` is told.
// disk_full: the same group is tried again until there is room; full() says so meanwhile.

#include <deque>
#include <functional>

#include "daemon/arc/arc.h"
#include "daemon/store/blocks/disk_writes.h"
#include "daemon/store/disk.h"
#include "proto/base/recent_times.h"

namespace chordfs {

class LogWriter {
 public:
  struct Hooks {
    std::function<void(const ArcPtr&)> written;
    std::function<void(Error)> fatal;
  };
  LogWriter(Runtime& runtime, Disk& disk, DiskWrites& writes, Hooks hooks);
  void set_relaxed(bool relaxed) { relaxed_ = relaxed; }

  void start();
  awaitable<void> stop();

  void add(ArcPtr arc, Raft::Write write);
  bool full() const { return full_; }
  /// Writes since the start, from their beginning until they are durable; and the entries in all of them.
  const Latencies& syncs() const { return syncs_; }
  std::uint64_t entries() const { return runtime_.counts().of(kEntriesCount); }
  Duration recent_sync() const { return recent_syncs_.median(); }

 private:
  static constexpr std::string_view kEntriesCount = "log entries";

  struct Job {
    ArcPtr arc;
    std::shared_ptr<Raft> raft;  ///< Another may have taken its place: then this is not written.
    Raft::Write write;
  };
  awaitable<void> write_loop();
  awaitable<Result<Duration>> measure_sync();
  bool is_median_stale() const;
  std::uint64_t interactive_session(const std::vector<Job>& group) const;
  std::vector<Job> take_group(Batch& batch);

  Runtime& runtime_;
  Disk& disk_;
  DiskWrites& writes_;
  Hooks hooks_;
  std::deque<Job> queue_;
  Signal added_;
  bool full_ = false;
  bool relaxed_ = false;
  Latencies syncs_;
  RecentTimes recent_syncs_;
  TaskGroup tasks_;
};

/// One log entry as it stands on disk, and back.
std::string encode_entry(ArcNumber arc, std::uint64_t index, const LogEntry& entry);
Result<LogEntry> decode_entry(ArcNumber arc, std::uint64_t index, std::string_view stored);
/// Puts where the log of the replica begins now. `stable`: Raft::stable().
void put_base(Batch& batch, ArcNumber arc, const RaftLog& log, std::uint64_t stable, bool installing);
/// Cuts the log in memory; the batch does it on disk.
void compact_log(Batch& batch, Arc& arc, std::uint64_t up_to);
void put_applied(Batch& batch, ArcNumber arc, std::uint64_t index);

}  // namespace chordfs
