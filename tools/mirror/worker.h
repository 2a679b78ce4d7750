#pragma once
// A Worker is the one process that changes a secondary at a time, and runs its rounds (README.md).
// Owner: a command, or one round of the service. Thread: the Runtime's. After an error its Site must not be used again.

#include <functional>
#include <string>

#include "tools/mirror/record.h"
#include "tools/mirror/sync/tree_sync.h"

namespace chordfs::mirror {

struct WorkerOptions {
  Duration patience{};  ///< It waits so long for another worker, and then fails with would_block.
  bool ignores_pause = false;
  /// This is called every second, also while another worker is at work.
  std::function<void(const wire::Mirror&)> on_progress = [](const wire::Mirror&) {};
};

struct SyncOptions {
  bool restart = false;  ///< An interrupted round is rolled back instead of finished.
  bool full = false;     ///< Everything is copied again.
};

class Worker {
 public:
  Worker(Site& site, Ino dir, WorkerOptions options) : site_(site), dir_(dir), options_(std::move(options)) {}

  /// Runs the work as the mirror's only worker, and records its error. interrupted: the mirror is paused.
  awaitable<Result<void>> run(std::function<awaitable<Result<void>>()> work);

  /// Finishes an interrupted round, and then commits a snapshot that is newer than this call.
  awaitable<Result<void>> sync(RingClient& source, SyncOptions options = {});
  /// Returns the directory to the last commit. Changes that no round has made are kept in a snapshot.
  awaitable<Result<void>> roll_back();

  const wire::Mirror& record() const { return record_; }
  /// Returns the name of the snapshot that roll_back() has kept, if any.
  const std::string& diverged() const { return diverged_; }
  /// Returns why sync() has had to copy everything, if it has.
  const std::string& why_full() const { return why_full_; }

 private:
  awaitable<Result<void>> acquire();
  awaitable<Result<bool>> is_fenced(std::uint64_t session);
  awaitable<Result<void>> report_progress(const bool& is_over, Signal& over);
  Result<void> check_own(const wire::Mirror& mirror) const;
  awaitable<Result<void>> update(std::function<void(wire::Mirror&)> change);
  /// Reads the record again, and fails if another worker has taken over.
  awaitable<Result<void>> refresh();

  awaitable<Result<void>> check_read_only(bool restores);
  /// These two make the next round a full copy if a ring has gone back in time.
  awaitable<Result<void>> check_own_base();
  awaitable<Result<void>> check_source_base(RingClient& source);
  void note_full_copy(std::string why);

  awaitable<Result<wire::Mirror::Point>> take_source_snapshot(RingClient& source);
  awaitable<Result<void>> finish_round(RingClient& source);
  awaitable<Result<void>> release_source_snapshots(RingClient& source);
  awaitable<Result<wire::Snapshot>> take_local_snapshot(std::string stem);
  /// This completes the record, once it has the new base.
  using Commit = std::function<void(wire::Mirror&, const Synced&)>;
  /// Changes the directory into the task's newer snapshot, and makes a snapshot of that the base.
  awaitable<Result<void>> sync_and_commit(SyncTask task, std::string stem, Commit commit);
  /// Removes the mirror's snapshots that were never committed, except for this one.
  awaitable<Result<void>> remove_uncommitted(std::uint64_t except);
  awaitable<Result<void>> prune_history();
  awaitable<Result<wire::Mirror::Verifier>> live_verifier();

  Site& site_;
  RingClient& client_ = site_.client;
  Runtime& runtime_ = client_.runtime();
  const Ino dir_;
  const WorkerOptions options_;
  const std::uint64_t session_ = client_.last_session();
  Transfer transfer_{runtime_, 0};
  wire::Mirror record_;
  std::string diverged_, why_full_;
};

}  // namespace chordfs::mirror
