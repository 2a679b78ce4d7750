#pragma once
// RealDisk: a Disk over RocksDB and plain files in one data directory. Formats: FORMAT.md.
//
// Owner: the node; the Runtime outlives it. Thread: the Runtime's. It keeps threads of its own: one that commits, one
// that runs the plans of update(), some that read and some that write files; they hand results back by posting to the
// Runtime's executor. Destruction waits for what a thread is in the middle of; operations not begun end in `cancelled`.
// A group commit is everything that was queued while the last one was written; if any of it wants a sync, all of it
// gets it. Plans and commits may overtake one another unless the caller waits in between.
// Errors: as Disk says. Limits: Options; a group commit takes at most kGroupBytesMax.

#include <atomic>
#include <filesystem>
#include <thread>

#include "daemon/store/disk.h"
#include "daemon/store/files/directory_lock.h"
#include "daemon/store/files/file_directory.h"
#include "daemon/store/files/work_queue.h"
#include "daemon/store/files/worker_pool.h"
#include "daemon/store/memory_budget.h"
#include "daemon/store/records/record_engine.h"
#include "proto/base/task.h"

namespace chordfs {

struct RealDiskOptions {
  std::size_t block_cache_bytes = MemoryBudget().block_cache();
  std::size_t memtable_bytes = MemoryBudget().memtable();
  std::size_t table_bytes = 64U << 20;        ///< Records are merged into table files of this size.
  std::chrono::milliseconds retry_for = 10s;  ///< An error of the database's files is transient until it lasts so long.
  int read_threads = kReadThreadsMax;
  int file_threads = kWriteThreadsMax;
};

/// Those that suit the budget; but CHORDFS_TABLE_BYTES in the environment sets the size of tables, and memtables to 16
/// times that: a test of a minute has as many tables as a node has after years. Errors: invalid (no number from 4096 to
/// 64 MiB).
Result<RealDiskOptions> disk_options_from_environment(MemoryBudget memory = {});

class RealDisk final : public Disk {
 public:
  using Options = RealDiskOptions;
  static constexpr std::size_t kGroupBytesMax = 8U << 20;
  static constexpr std::size_t kPlansPerTurnMax = 64;

  /// Blocks until RocksDB has recovered: for start-up. Creates what is missing.
  /// Errors: busy (another process has it), io_error (no directory, not writable), disk_full, corrupt, and those of
  /// data_directory.h, before anything is touched.
  static Result<std::unique_ptr<RealDisk>> open(Runtime& runtime, std::filesystem::path directory,
                                                Options options = {});
  ~RealDisk() override;

  awaitable<Result<void>> commit(Batch batch, Sync sync) override;
  awaitable<Result<void>> update(std::move_only_function<Batch(const RecordView&)> plan) override;
  awaitable<Result<void>> read(std::move_only_function<void(const RecordView&)> look) override;
  bool try_read(const std::function<void(const RecordView&)>& look) override { return records_->look_in_memory(look); }
  std::shared_ptr<const RecordView> snapshot() override { return records_->snapshot(); }
  awaitable<Result<void>> read_at(std::shared_ptr<const RecordView> view,
                                  std::move_only_function<void(const RecordView&)> look) override;
  std::optional<Error> damage() const override { return records_->damage(); }
  awaitable<Result<void>> check_in_place() override;
  awaitable<Result<void>> put_file(std::string name, std::vector<Bytes> pieces, Room purpose = Room::blocks) override;
  awaitable<Result<Bytes>> read_file(std::string name, std::uint64_t offset, std::size_t size) override;
  awaitable<Result<void>> erase_file(std::string name) override;
  awaitable<Result<FilePage>> list_files(std::string cursor) override;
  awaitable<Result<Sizes>> sizes_of(std::vector<std::string> names) override;
  awaitable<Result<DiskSpace>> space() override;

  std::string path() const override;
  std::uint64_t filesystem() const override;
  DeviceKind device_kind() const override;
  std::unique_ptr<ExtraVolume> extra_volume(std::string path) override;

 private:
  struct Commit {
    Batch batch;
    Sync sync;
    OneShot<Result<void>> done;
  };
  struct Update {
    std::move_only_function<Batch(const RecordView&)> plan;
    OneShot<Result<void>> done;
    Result<void> result;
  };

  RealDisk(Runtime& runtime, std::filesystem::path directory, Options options, DirectoryLock lock,
           std::unique_ptr<RecordEngine> records, std::unique_ptr<FileDirectory> files);

  void commit_thread();
  void plan_thread();
  Result<void> run(Update& update);
  Result<void> put(const std::string& name, std::span<const Bytes> pieces, Room purpose);
  Result<FilePage> list(const std::string& cursor) const;
  Result<FreeSpace> look_at_own_disk() const;
  /// On a full disk it also begins to merge tables, which frees the room of deleted records.
  Result<DiskSpace> measure();
  template <class T>
  awaitable<Result<T>> submit(WorkerPool& pool, std::string key, std::move_only_function<Result<T>()> work);

  asio::any_io_executor executor_;
  std::filesystem::path directory_;
  const std::uint64_t pool_ = pool_of(directory_.string());
  const std::uint64_t device_ = RealDisk::filesystem();
  DirectoryLock lock_;
  std::unique_ptr<RecordEngine> records_;
  std::unique_ptr<FileDirectory> files_;

  WorkQueue<Commit> commits_;
  WorkQueue<Update> updates_;

  std::atomic<bool> merging_ = false;
  WorkerPool readers_, writers_;
  std::thread committer_, planner_;
};

}  // namespace chordfs
