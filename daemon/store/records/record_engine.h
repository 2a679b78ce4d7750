#pragma once
// RecordEngine: the records of a Disk, in RocksDB, through blocking calls.
// Beside the records, in a column family of their own, it keeps small files: a file of its own costs a file system two
// journal commits, here it shares the log's one sync.
// Owner: RealDisk; snapshots keep the database open until they are released. Thread: any number at once.
// Errors: io_error, disk_full, corrupt, with RocksDB's own words. After an io_error of a write or a sync every later
// write fails as well: what a failed fsync left on the disk is unknown, and a second fsync would report success all the
// same (fsyncgate).
// A database that lacks something which was synced (gap_check.h) is corrupt, and nothing is touched.

#include <atomic>
#include <chrono>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>

#include "daemon/store/disk.h"
#include "daemon/store/files/room_cache.h"
#include "daemon/store/records/sync_mark.h"

namespace rocksdb {
class ColumnFamilyHandle;
class DB;
class Env;
class Status;
class WriteBatch;
}  // namespace rocksdb

namespace chordfs {

class SharedRanges;

class RecordEngine {
 public:
  struct Limits {
    std::size_t block_cache_bytes = 0;
    std::size_t memtable_bytes = 0;
    std::size_t table_bytes = 0;
    rocksdb::Env* env = nullptr;                  ///< For tests that watch what is written; else the machine's.
    std::optional<std::size_t> zeros_ahead = {};  ///< For tests; else what suits the disk (log_files.h).
    std::chrono::milliseconds retry_for = {};     ///< See retrying_files.h.
  };
  using Look = std::move_only_function<void(const RecordView&)>;

  static Result<std::unique_ptr<RecordEngine>> open(const std::filesystem::path& directory, Limits limits);
  ~RecordEngine();

  /// All batches, in order, as one. With Sync::yes they and everything before them are durable on return.
  Result<void> write(std::span<const Batch* const> batches, Sync sync);
  /// Runs `look` on the records as they are now.
  Result<void> look(Look& look) const;
  /// look(), unless something would have to come from a table file: then false, and no failure. A record whose value is
  /// empty counts as one that is not in memory.
  bool look_in_memory(const std::function<void(const RecordView&)>& look) const;
  std::shared_ptr<const RecordView> snapshot() const;
  /// Runs `look` on a view that snapshot() gave.
  Result<void> look_at(const RecordView& snapshot, Look& look) const;
  /// As Disk::damage().
  std::optional<Error> damage() const;

  // ---- Room: what is deleted leaves the disk when tables are merged, and RocksDB merges for what is added. ----

  /// So much was deleted since the last merge() that another one makes room.
  bool worth_merging() const;
  /// Merges all tables, piece by piece, for as long as that takes.
  void merge();
  /// Ends merge(), now and for good.
  void stop_merging() { stop_merging_ = true; }

  // ---- Small files, by name. ----

  /// Durable when it returns.
  Result<void> put_file(std::string_view name, std::span<const Bytes> pieces);
  /// no_block: there is none.
  Result<Bytes> read_file(std::string_view name, std::uint64_t offset, std::size_t size) const;
  /// False: there was none. Not synced.
  Result<bool> erase_file(std::string_view name);
  /// Returns up to `limit` names that follow `after`, in order.
  Result<std::vector<std::string>> list_files(std::string_view after, std::size_t limit) const;
  Result<std::optional<std::uint64_t>> size_of_file(std::string_view name) const;

  /// On disk and in the log, roughly.
  std::uint64_t bytes() const;

 private:
  class SealListener;
  RecordEngine(std::shared_ptr<rocksdb::DB> db, rocksdb::ColumnFamilyHandle* files,
               std::shared_ptr<SealListener> listener, std::shared_ptr<SyncMark> mark);

  Result<void> write(rocksdb::WriteBatch& all, Sync sync);
  /// The failure that ended all writing, if there was one.
  Result<void> writable() const;
  Result<void> sync_log();
  /// Translates a failure, and remembers corruption.
  Error noted(const rocksdb::Status& status) const;
  Result<void> checked(const rocksdb::Status& status);

  std::shared_ptr<rocksdb::DB> db_;  ///< Closes the handle of files_ before itself.
  rocksdb::ColumnFamilyHandle* files_;
  std::shared_ptr<SharedRanges> empty_;  ///< Where no record is. Snapshots share it.
  std::shared_ptr<SealListener> listener_;
  std::shared_ptr<SyncMark> mark_;
  RoomCache room_;
  std::atomic<std::uint64_t> deletions_ = 0;  ///< Since the last merge() began.
  std::atomic<bool> stop_merging_ = false;
  /// A write to the log has failed. RocksDB must not touch that file again: built with assertions, as Debian's is, it
  /// ends the process then.
  std::atomic<bool> log_failed_ = false;
  mutable std::mutex mutex_;      ///< Over the two below.
  std::optional<Error> failure_;  ///< The io_error that ended all writing.
  mutable std::optional<Error> damage_;
};

}  // namespace chordfs
