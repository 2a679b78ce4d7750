#include "daemon/store/records/record_engine.h"

#include <fmt/format.h>
#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/filter_policy.h>
#include <rocksdb/listener.h>
#include <rocksdb/table.h>
#include <spdlog/spdlog.h>
#include <sys/resource.h>

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <cstdarg>
#include <cstdio>
#include <mutex>

#include "daemon/store/files/room.h"
#include "daemon/store/records/gap_check.h"
#include "daemon/store/records/log_files.h"
#include "daemon/store/records/memtables.h"
#include "daemon/store/records/real_scan.h"
#include "daemon/store/records/retrying_files.h"
#include "proto/base/check.h"
#include "proto/base/text/printable.h"

namespace chordfs {

namespace {

/// A table that is not open costs a read a few more reads. Each open one holds some KiB of memory.
constexpr int kOpenTablesMax = 8192;
constexpr int kOpenTablesMin = 64;
constexpr int kBackgroundJobs = 2;
constexpr std::size_t kBlockBytes = 16U << 10;
/// A column family that is seldom written is flushed when its last change holds back so many memtables' worth of the
/// log.
constexpr std::uint64_t kWriteAheadMemtables = 4;
/// The first level of merged tables holds so many memtables. On a small disk memtables are small, and this level with
/// them: what is merged at once needs as much room again.
constexpr std::uint64_t kFirstLevelMemtables = 4;
/// All tables are merged only after so many deletions, and only if there is one for every so many records that are
/// left.
constexpr std::uint64_t kDeletionsMin = 100, kRecordsPerDeletion = 10;
const std::string kFilesFamily = "files";
/// Behind every key.
const std::string kEnd(kKeyBytesMax, '\xff');

rocksdb::Slice slice(std::string_view text) {
  return {text.data(), text.size()};
}
std::string_view view(rocksdb::Slice slice) {
  return {slice.data(), slice.size()};
}

/// RocksDB also calls it corruption if it cannot look at a file that exists.
bool is_damage(const rocksdb::Status& status) {
  if (!status.IsCorruption()) return false;
  const auto text = status.ToString();
  return !text.contains("IO error") || text.contains("No such file");
}

Error error_of(const rocksdb::Status& status) {
  auto code = Errc::io_error;
  if (status.IsNoSpace())
    code = Errc::disk_full;
  else if (is_damage(status))
    code = Errc::corrupt;
  return {code, "records: " + status.ToString()};
}

rocksdb::CompressionType first_supported(std::initializer_list<rocksdb::CompressionType> wanted) {
  auto supported = rocksdb::GetSupportedCompressions();
  for (auto type : wanted)
    if (std::ranges::find(supported, type) != supported.end()) return type;
  return rocksdb::kNoCompression;
}

/// Of the file descriptors that this process may have, connections and blocks get three quarters.
int open_tables() {
  rlimit files{};
  if (::getrlimit(RLIMIT_NOFILE, &files) != 0) return kOpenTablesMin;
  return static_cast<int>(std::clamp<rlim_t>(files.rlim_cur / 4, kOpenTablesMin, kOpenTablesMax));
}

/// What RocksDB has to say goes into the node's log. In a file of its own on a full disk it would end the process:
/// built with assertions, as Debian's is, it does not bear a second write to a file to which one has failed.
class Notes final : public rocksdb::Logger {
 public:
  Notes() : Logger(rocksdb::InfoLogLevel::ERROR_LEVEL) {}
  using Logger::Logv;
  void Logv(const char* format, va_list arguments) override {
    char text[512];
    std::vsnprintf(text, sizeof text, format, arguments);
    spdlog::warn("metadata database: {}", printable(text));
  }
};

rocksdb::Options options_for(RecordEngine::Limits limits) {
  rocksdb::BlockBasedTableOptions table;
  table.block_cache = rocksdb::NewLRUCache(limits.block_cache_bytes);
  table.filter_policy.reset(rocksdb::NewBloomFilterPolicy(10));
  table.cache_index_and_filter_blocks = true;  // So that the cache bounds all memory.
  table.pin_l0_filter_and_index_blocks_in_cache = true;
  // In pieces: of a thousand tables, whole indexes and filters would fill the cache by themselves.
  table.index_type = rocksdb::BlockBasedTableOptions::kTwoLevelIndexSearch;
  table.partition_filters = true;
  table.block_size = kBlockBytes;
  table.format_version = 5;

  rocksdb::Options options;
  options.env = limits.env;
  options.create_if_missing = true;
  options.create_missing_column_families = true;
  options.max_total_wal_size = kWriteAheadMemtables * limits.memtable_bytes;
  options.paranoid_checks = true;
  options.wal_recovery_mode = rocksdb::WALRecoveryMode::kPointInTimeRecovery;  // A crash keeps a prefix.
  options.write_buffer_size = limits.memtable_bytes;
  options.max_write_buffer_number = 3;
  tune_memtables(options);
  options.target_file_size_base = limits.table_bytes;
  options.max_bytes_for_level_base = kFirstLevelMemtables * limits.memtable_bytes;
  options.max_open_files = open_tables();
  options.max_background_jobs = kBackgroundJobs;
  options.bytes_per_sync = 1U << 20;  // Table files reach the disk evenly: no long sync in the way of the log's.
  options.level_compaction_dynamic_level_bytes = true;
  options.compression = first_supported({rocksdb::kLZ4Compression, rocksdb::kSnappyCompression});
  options.bottommost_compression = first_supported({rocksdb::kZSTD, rocksdb::kLZ4Compression});
  options.table_factory.reset(rocksdb::NewBlockBasedTableFactory(table));
  options.info_log = std::make_shared<Notes>();
  options.stats_dump_period_sec = 0;
  options.stats_persist_period_sec = 0;
  return options;
}

/// For small files. They are not compressed: most hold compressed or random bytes, and are soon written over.
rocksdb::ColumnFamilyOptions files_options(const rocksdb::Options& records) {
  rocksdb::ColumnFamilyOptions options(records);
  options.compression = options.bottommost_compression = rocksdb::kNoCompression;
  options.memtable_insert_with_hint_prefix_extractor.reset();
  return options;
}

/// The records at one moment, for one reader. RecordView's functions cannot report a failure, so the first one is
/// noted, and status() tells it.
class View final : public RecordView {
 public:
  View(rocksdb::DB& db, SharedRanges& empty, EmptyRanges::Moment moment, const rocksdb::Snapshot* snapshot,
       rocksdb::ReadTier tier)
      : db_(db), empty_(empty), moment_(moment) {
    options_.snapshot = snapshot;
    options_.read_tier = tier;
  }

  std::optional<std::string> get(std::string_view key) const override {
    std::string value;
    auto status = db_.Get(options_, db_.DefaultColumnFamily(), slice(key), &value);
    // RocksDB 7.8 says OK and leaves the value as it was if the key may be in a table that is not open.
    if (status.ok() && value.empty() && options_.read_tier == rocksdb::kBlockCacheTier)
      status = rocksdb::Status::Incomplete();
    if (status.ok()) return value;
    note(status);
    return std::nullopt;
  }

  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    note(RealScan(db_, options_, empty_, moment_).run(from, to.empty() ? kEnd : to, visit));
  }

  bool has_failed() const override { return !failure_.ok() && !failure_.IsIncomplete(); }
  const rocksdb::Status& status() const { return failure_; }

 private:
  void note(const rocksdb::Status& status) const {
    if (failure_.ok() && !status.ok() && !status.IsNotFound()) failure_ = status;
  }

  rocksdb::DB& db_;
  SharedRanges& empty_;
  EmptyRanges::Moment moment_;
  rocksdb::ReadOptions options_;
  mutable rocksdb::Status failure_;
};

class Snapshot final : public RecordView {
 public:
  Snapshot(std::shared_ptr<rocksdb::DB> db, std::shared_ptr<SharedRanges> empty)
      : db_(std::move(db)),
        empty_(std::move(empty)),
        puts_(empty_->locked([](const auto& ranges) { return ranges.puts_written(); })),
        snapshot_(db_->GetSnapshot()) {}
  ~Snapshot() override { db_->ReleaseSnapshot(snapshot_); }
  Snapshot(const Snapshot&) = delete;

  View view(rocksdb::ReadTier tier = rocksdb::kReadAllTier) const {
    return {*db_, *empty_, {puts_, snapshot_->GetSequenceNumber()}, snapshot_, tier};
  }
  std::optional<std::string> get(std::string_view key) const override { return view().get(key); }
  void scan(std::string_view from, std::string_view to,
            const std::function<bool(std::string_view, std::string_view)>& visit) const override {
    view().scan(from, to, visit);
  }

 private:
  std::shared_ptr<rocksdb::DB> db_;
  std::shared_ptr<SharedRanges> empty_;
  std::uint64_t puts_;  ///< Read before the snapshot is taken, which then has all these puts.
  const rocksdb::Snapshot* snapshot_;
};

/// Returns how many deletions there are in it.
std::uint64_t append(rocksdb::WriteBatch& to, const Batch& batch) {
  std::uint64_t deletions = batch.erased.size();
  for (const auto& range : batch.erased) {
    CHECK(range.from.size() <= kRangeKeyBytesMax, "a range from a key of {} bytes", range.from.size());
    if (range.to.empty() || range.from < range.to) to.DeleteRange(range.from, range.to.empty() ? kEnd : range.to);
  }
  for (const auto& change : batch.changes) {
    CHECK(change.key.size() < kKeyBytesMax, "key of {} bytes", change.key.size());
    change.value ? to.Put(change.key, *change.value) : to.Delete(change.key);
    deletions += !change.value;
  }
  return deletions;
}

/// Sizes stand apart from contents, so that listing all files reads no contents.
std::string size_key(std::string_view name) {
  return std::string("s").append(name);
}
std::string contents_key(std::string_view name) {
  return std::string("c").append(name);
}

}  // namespace

/// RocksDB 7.8 calls it between beginning a new log file and the first write to that file; no other write happens
/// meanwhile. The old file is synced here: a power loss that kept the new one and cut the old would leave a hole that
/// recovery does not see.
class RecordEngine::SealListener final : public rocksdb::EventListener {
 public:
  void watch(RecordEngine* engine) { engine_ = engine; }
  void OnMemTableSealed(const rocksdb::MemTableInfo&) override {
    // A failure ends all writing, also that of the write which is under way.
    if (auto* engine = engine_.load()) static_cast<void>(engine->sync_log());
  }
  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override {
    if (auto* engine = engine_.load()) static_cast<void>(engine->noted(*status));
    if (engine_ != nullptr && reason == rocksdb::BackgroundErrorReason::kCompaction && is_damage(*status))
      must_stop_compactions_ = true;
    // A full disk that stops the merging of tables once would stop it for good: RocksDB 7.8 then waits for more room
    // than merging takes, and only merging makes room. Left alone it tries again each second. Nor does a
    // damaged table end all writing: this node may have the last replicas.
    if (reason == rocksdb::BackgroundErrorReason::kCompaction && (status->IsNoSpace() || status->IsCorruption()))
      *status = rocksdb::Status::OK();
    if (auto* engine = engine_.load(); engine && reason == rocksdb::BackgroundErrorReason::kWriteCallback)
      engine->log_failed_ = true;
  }
  void OnErrorRecoveryBegin(rocksdb::BackgroundErrorReason reason, rocksdb::Status, bool* automatic) override {
    if (reason == rocksdb::BackgroundErrorReason::kWriteCallback) *automatic = false;
  }
  void OnStallConditionsChanged(const rocksdb::WriteStallInfo&) override { stall_changed_.notify_all(); }

  /// Writes the batch, and waits while RocksDB holds writers back. A writer that waited inside the database
  /// would block what ends its wait: stop_compactions(), and in RocksDB 9 the recovery from a full disk.
  rocksdb::Status write_when_admitted(rocksdb::DB& db, rocksdb::WriteOptions options, rocksdb::WriteBatch& batch) {
    constexpr std::chrono::milliseconds kShortestPause(1);
    options.no_slowdown = true;
    for (auto pause = kShortestPause;;) {
      if (must_stop_compactions_.exchange(false)) stop_compactions(db);
      auto status = db.Write(options, &batch);
      if (!status.IsIncomplete()) return status;
      // While writes are only throttled, each refused attempt counts against their rate, so the pauses have to grow.
      std::uint64_t stopped = 0;
      db.GetIntProperty(rocksdb::DB::Properties::kIsWriteStopped, &stopped);
      pause = stopped != 0 ? kShortestPause : 2 * pause;
      std::unique_lock lock(stall_mutex_);
      stall_changed_.wait_for(lock, pause);
    }
  }

 private:
  /// Level 0 never drains past a damaged table. Without automatic compactions RocksDB does not wait for that.
  void stop_compactions(rocksdb::DB& db) {
    for (auto* family : {db.DefaultColumnFamily(), engine_.load()->files_})
      db.SetOptions(family, {{"disable_auto_compactions", "true"}}).PermitUncheckedError();
  }

  std::atomic<RecordEngine*> engine_ = nullptr;
  std::atomic<bool> must_stop_compactions_ = false;
  std::mutex stall_mutex_;
  std::condition_variable stall_changed_;
};

RecordEngine::RecordEngine(std::shared_ptr<rocksdb::DB> db, rocksdb::ColumnFamilyHandle* files,
                           std::shared_ptr<SealListener> listener, std::shared_ptr<SyncMark> mark)
    : db_(std::move(db)),
      files_(files),
      empty_(std::make_shared<SharedRanges>()),
      listener_(std::move(listener)),
      mark_(std::move(mark)),
      room_(db_->GetName()) {
  listener_->watch(this);
}

RecordEngine::~RecordEngine() {
  listener_->watch(nullptr);  // The database may outlive this.
  if (!log_failed_) return;
  // To close it would write to the log once more: it stays open until the process ends.
  static auto* const open = new (std::nothrow) std::vector<std::shared_ptr<rocksdb::DB>>;
  if (open != nullptr) open->push_back(db_);
}

namespace {

Error open_error(const std::filesystem::path& directory, const rocksdb::Status& status) {
  auto error = error_of(status);
  if (status.IsPathNotFound()) error.code = Errc::corrupt;
  if (error.code != Errc::corrupt) error.context = "open " + directory.string() + ": " + error.context;
  return error;
}

}  // namespace

Result<std::unique_ptr<RecordEngine>> RecordEngine::open(const std::filesystem::path& directory, Limits limits) {
  if (auto disk = look_at_disk(directory.string())) {
    const auto fitting = memtable_bytes_max(disk->total);
    limits.memtable_bytes = std::min<std::uint64_t>(limits.memtable_bytes, fitting);
    limits.table_bytes = std::min<std::uint64_t>(limits.table_bytes, std::max<std::uint64_t>(fitting, 1U << 20));
  }
  TRY(std::shared_ptr<SyncMark> mark, SyncMark::open(directory.string() + ".synced"));
  const std::shared_ptr<rocksdb::Env> env =
      with_log_files(*with_retries(limits.env ? *limits.env : *rocksdb::Env::Default(), limits.retry_for),
                     limits.zeros_ahead.value_or(useful_zeros(directory, limits.memtable_bytes)), mark);
  limits.env = env.get();
  if (const auto status = check_for_gaps(options_for(limits), directory.string(), mark->at_open()); !status.ok())
    return open_error(directory, status);
  auto listener = std::make_shared<SealListener>();
  auto options = options_for(limits);
  options.listeners.push_back(listener);
  rocksdb::DB* raw = nullptr;
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  auto status = rocksdb::DB::Open(
      options, directory.string(),
      {{rocksdb::kDefaultColumnFamilyName, options}, {kFilesFamily, files_options(options)}}, &handles, &raw);
  if (!status.ok()) return open_error(directory, status);
  std::shared_ptr<rocksdb::DB> db(raw, [handles, env](rocksdb::DB* open) {
    for (auto* handle : handles) open->DestroyColumnFamilyHandle(handle);
    delete open;
  });
  return std::unique_ptr<RecordEngine>(
      new RecordEngine(std::move(db), handles.back(), std::move(listener), std::move(mark)));
}

Result<void> RecordEngine::write(std::span<const Batch* const> batches, Sync sync) {
  rocksdb::WriteBatch all;
  for (const auto* batch : batches) deletions_ += append(all, *batch);
  const auto first = empty_->locked([&](auto& ranges) { return ranges.begin_write(batches); });
  auto result = write(all, sync);
  empty_->locked([&](auto& ranges) { ranges.end_write(first); });
  return result;
}

Result<void> RecordEngine::write(rocksdb::WriteBatch& all, Sync sync) {
  TRY_VOID(writable());
  if (all.Count() == 0) return sync == Sync::yes ? sync_log() : Result<void>();
  // Everything is written twice: into the log, and later into a table.
  TRY_VOID(room_.check(2 * all.GetDataSize(), Room::upkeep));
  TRY_VOID(checked(listener_->write_when_admitted(*db_, rocksdb::WriteOptions(), all)));
  // A write with its own sync would keep other threads from writing until that has ended. Both calls also find out
  // whether the write has begun a new log file, and could not sync the old one.
  return sync == Sync::yes ? sync_log() : writable();
}

Result<void> RecordEngine::writable() const {
  std::lock_guard lock(mutex_);
  if (failure_) return *failure_;
  return {};
}

Result<void> RecordEngine::sync_log() {
  TRY_VOID(writable());
  auto reached = db_->GetLatestSequenceNumber();
  TRY_VOID(checked(db_->SyncWAL()));
  mark_->advance(reached);
  return {};
}

Error RecordEngine::noted(const rocksdb::Status& status) const {
  auto error = error_of(status);
  std::lock_guard lock(mutex_);
  if (error.code == Errc::corrupt && !damage_) damage_ = error;
  return error;
}

std::optional<Error> RecordEngine::damage() const {
  std::lock_guard lock(mutex_);
  return damage_;
}

Result<void> RecordEngine::checked(const rocksdb::Status& status) {
  if (status.ok()) return {};
  auto error = noted(status);
  std::lock_guard lock(mutex_);
  if (log_failed_ && error.code != Errc::io_error)
    error = {
        Errc::io_error,
        error.context + ": the write-ahead log could not be written. Start this node again when there is free space"};
  if (error.code == Errc::io_error && !failure_) failure_ = error;
  return error;
}

Result<void> RecordEngine::look(Look& look) const {
  return look_at(*snapshot(), look);
}

bool RecordEngine::look_in_memory(const std::function<void(const RecordView&)>& look) const {
  Snapshot now(db_, empty_);
  auto view = now.view(rocksdb::kBlockCacheTier);
  look(view);
  return view.status().ok();  // False also after a failure: look() will meet it again.
}

std::shared_ptr<const RecordView> RecordEngine::snapshot() const {
  return std::make_shared<Snapshot>(db_, empty_);
}

Result<void> RecordEngine::look_at(const RecordView& snapshot, Look& look) const {
  const auto* own = dynamic_cast<const Snapshot*>(&snapshot);
  CHECK(own, "a view of another disk");
  auto view = own->view();
  look(view);
  if (!view.status().ok()) return noted(view.status());
  return {};
}

std::uint64_t RecordEngine::bytes() const {
  std::uint64_t tables = 0, memory = 0;
  db_->GetAggregatedIntProperty(rocksdb::DB::Properties::kTotalSstFilesSize, &tables);
  db_->GetAggregatedIntProperty(rocksdb::DB::Properties::kSizeAllMemTables, &memory);
  return tables + memory;
}

// ---- Room ----

bool RecordEngine::worth_merging() const {
  std::uint64_t records = 0;
  db_->GetAggregatedIntProperty(rocksdb::DB::Properties::kEstimateNumKeys, &records);
  return deletions_ >= std::max(kDeletionsMin, records / kRecordsPerDeletion);
}

void RecordEngine::merge() {
  deletions_ = 0;
  rocksdb::CompactRangeOptions options;
  options.canceled = &stop_merging_;
  for (auto* family : {db_->DefaultColumnFamily(), files_})
    if (auto merged = db_->CompactRange(options, family, nullptr, nullptr); !merged.ok() && !stop_merging_)
      spdlog::warn("metadata database: cannot reclaim the space of deleted records yet: {}",
                   printable(merged.ToString()));
}

// ---- Small files ----

Result<void> RecordEngine::put_file(std::string_view name, std::span<const Bytes> pieces) {
  std::string contents, size;
  for (const auto& piece : pieces) contents += piece.view();
  append_u64(size, contents.size());
  rocksdb::WriteBatch batch;
  batch.Put(files_, size_key(name), size);
  batch.Put(files_, contents_key(name), contents);
  return write(batch, Sync::yes);
}

Result<Bytes> RecordEngine::read_file(std::string_view name, std::uint64_t offset, std::size_t size) const {
  rocksdb::PinnableSlice contents;
  const auto status = db_->Get({}, files_, contents_key(name), &contents);
  if (status.IsNotFound()) return {Errc::no_block, std::string(name)};
  if (!status.ok()) return noted(status);
  const auto all = view(contents);
  return Bytes::copy(all.substr(std::min<std::uint64_t>(offset, all.size()), size));
}

Result<bool> RecordEngine::erase_file(std::string_view name) {
  rocksdb::PinnableSlice found;
  const auto status = db_->Get({}, files_, size_key(name), &found);
  if (status.IsNotFound()) return false;
  if (!status.ok()) return noted(status);
  rocksdb::WriteBatch batch;
  batch.Delete(files_, size_key(name));
  batch.Delete(files_, contents_key(name));
  ++deletions_;
  TRY_VOID(write(batch, Sync::no));
  return true;
}

Result<std::vector<std::string>> RecordEngine::list_files(std::string_view after, std::size_t limit) const {
  std::vector<std::string> names;
  // This column family has no range tombstones, and their handling can hide errors (checked_iterator.h).
  rocksdb::ReadOptions options;
  options.ignore_range_deletions = true;
  std::unique_ptr<rocksdb::Iterator> at(db_->NewIterator(options, files_));
  for (at->Seek(size_key(after) + '\0'); at->Valid() && names.size() < limit; at->Next())
    names.emplace_back(view(at->key()).substr(1));
  if (!at->status().ok()) return noted(at->status());
  return names;
}

Result<std::optional<std::uint64_t>> RecordEngine::size_of_file(std::string_view name) const {
  rocksdb::PinnableSlice found;
  const auto status = db_->Get({}, files_, size_key(name), &found);
  if (!status.ok() && !status.IsNotFound()) return noted(status);
  return found.size() == sizeof(std::uint64_t) ? std::optional(read_u64(view(found))) : std::nullopt;
}

}  // namespace chordfs
