#include "daemon/store/real_disk.h"

#include <fmt/format.h>
#include <spdlog/spdlog.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <cstdlib>

#include "daemon/store/file_name.h"
#include "daemon/store/files/data_directory.h"
#include "daemon/store/files/device_kind.h"
#include "daemon/store/files/pool_call.h"
#include "daemon/store/files/real_volume.h"
#include "daemon/store/files/room.h"
#include "proto/base/run_queue.h"

namespace chordfs {

namespace {

std::size_t size_of(const Batch& batch) {
  std::size_t size = 0;
  for (const auto& range : batch.erased) size += range.from.size() + range.to.size();
  for (const auto& change : batch.changes) size += change.key.size() + (change.value ? change.value->size() : 0);
  return size;
}

Result<void> make_directory(const std::filesystem::path& path) {
  auto made = create_directories_durably(path);
  if (!made) return Error{made.code(), "data directory " + path.string() + ": " + made.error().context};
  return {};
}

}  // namespace

Result<RealDiskOptions> disk_options_from_environment(MemoryBudget memory) {
  constexpr std::size_t kTableBytesMin = 4096, kTablesOfMemtable = 16;
  RealDiskOptions options{.block_cache_bytes = memory.block_cache()};
  // The reserve of free space is reckoned for memtables of the default size.
  options.memtable_bytes = std::min(options.memtable_bytes, memory.memtable());
  const char* text = std::getenv("CHORDFS_TABLE_BYTES");
  if (!text) return options;
  const std::string_view wanted(text);
  std::size_t bytes = 0;
  const auto [end, error] = std::from_chars(wanted.begin(), wanted.end(), bytes);
  if (error != std::errc() || end != wanted.end() || bytes < kTableBytesMin || bytes > options.table_bytes)
    return {Errc::invalid, fmt::format("CHORDFS_TABLE_BYTES (for tests only) must be a number from {} to {}",
                                       kTableBytesMin, options.table_bytes)};
  options.table_bytes = bytes;
  options.memtable_bytes = std::min(options.memtable_bytes, kTablesOfMemtable * bytes);
  return options;
}

Result<std::unique_ptr<RealDisk>> RealDisk::open(Runtime& runtime, std::filesystem::path directory, Options options) {
  TRY(auto state, look_at_data_directory(directory));
  if (state == DirectoryState::without_records)
    return {Errc::corrupt, fmt::format("{}/records/CURRENT is missing", directory.string())};
  TRY_VOID(make_directory(directory));
  keep_from_others(directory);
  TRY(auto lock, DirectoryLock::take(directory));
  if (std::error_code ignored; std::filesystem::remove(directory / "skip-gap-check", ignored)) {
    spdlog::error("skip-gap-check was found, so the metadata database is opened even if it has lost changes");
    std::filesystem::remove(directory / "records.synced", ignored);
  } else if (state == DirectoryState::without_sync_mark) {
    return {Errc::corrupt,
            fmt::format("{}/records.synced is missing, so gaps cannot be ruled out", directory.string())};
  }
  TRY_VOID(make_directory(directory / "records"));
  TRY_VOID(make_directory(directory / "blocks"));
  TRY(auto records, RecordEngine::open(directory / "records", {.block_cache_bytes = options.block_cache_bytes,
                                                               .memtable_bytes = options.memtable_bytes,
                                                               .table_bytes = options.table_bytes,
                                                               .retry_for = options.retry_for}));
  auto files = std::make_unique<FileDirectory>(directory / "blocks");
  TRY_VOID(files->create_folders());
  if (state == DirectoryState::fresh || state == DirectoryState::unmarked) TRY_VOID(mark_data_directory(directory));
  return std::unique_ptr<RealDisk>(
      new RealDisk(runtime, std::move(directory), options, std::move(lock), std::move(records), std::move(files)));
}

RealDisk::RealDisk(Runtime& runtime, std::filesystem::path directory, Options options, DirectoryLock lock,
                   std::unique_ptr<RecordEngine> records, std::unique_ptr<FileDirectory> files)
    : executor_(runtime.executor()),
      directory_(std::move(directory)),
      lock_(std::move(lock)),
      records_(std::move(records)),
      files_(std::move(files)),
      readers_(options.read_threads),
      writers_(options.file_threads),
      committer_([this] { commit_thread(); }),
      planner_([this] { plan_thread(); }) {}

RealDisk::~RealDisk() {
  for (auto& commit : commits_.stop()) commit.done.set(disk_closing());
  for (auto& update : updates_.stop()) update.done.set(disk_closing());
  committer_.join();
  planner_.join();
  readers_.stop();
  records_->stop_merging();
  writers_.stop();
}

// ---- Commits ----

awaitable<Result<void>> RealDisk::commit(Batch batch, Sync sync) {
  OneShot<Result<void>> done;
  commits_.add({std::move(batch), sync, done});
  return result_of(std::move(done));
}

void RealDisk::commit_thread() {
  while (true) {
    auto group = commits_.take(kGroupBytesMax, [](const Commit& commit) { return size_of(commit.batch); });
    if (group.empty()) return;
    std::vector<const Batch*> batches;
    auto sync = Sync::no;
    for (const auto& commit : group) {
      batches.push_back(&commit.batch);
      if (commit.sync == Sync::yes) sync = Sync::yes;
    }
    auto result = records_->write(batches, sync);
    RunQueue::post_from_thread(executor_, [group = std::move(group), result = std::move(result)] {
      for (const auto& commit : group) commit.done.set(result);
    });
  }
}

// ---- Updates ----

awaitable<Result<void>> RealDisk::update(std::move_only_function<Batch(const RecordView&)> plan) {
  OneShot<Result<void>> done;
  updates_.add({std::move(plan), done, {}});
  return result_of(std::move(done));
}

Result<void> RealDisk::run(Update& update) {
  Batch batch;
  RecordEngine::Look look = [&](const RecordView& view) { batch = update.plan(view); };
  TRY_VOID(records_->look(look));  // Nothing is written on the ground of records that could not be read.
  const Batch* all[] = {&batch};
  return records_->write(all, Sync::no);
}

void RealDisk::plan_thread() {
  while (true) {
    auto turn = updates_.take(kPlansPerTurnMax, [](const Update&) { return std::size_t{1}; });
    if (turn.empty()) return;
    for (auto& update : turn) update.result = run(update);
    RunQueue::post_from_thread(executor_, [turn = std::move(turn)]() mutable {
      for (auto& update : turn) update.done.set(std::move(update.result));
    });
  }
}

// ---- Everything else: one job of a pool each ----

template <class T>
awaitable<Result<T>> RealDisk::submit(WorkerPool& pool, std::string key, std::move_only_function<Result<T>()> work) {
  return call_in<T>(pool, executor_, std::move(key), std::move(work));
}

awaitable<Result<void>> RealDisk::read(std::move_only_function<void(const RecordView&)> look) {
  return submit<void>(readers_, "", [this, look = std::move(look)]() mutable { return records_->look(look); });
}

awaitable<Result<void>> RealDisk::read_at(std::shared_ptr<const RecordView> view,
                                          std::move_only_function<void(const RecordView&)> look) {
  return submit<void>(readers_, "", [this, view = std::move(view), look = std::move(look)]() mutable {
    return records_->look_at(*view, look);
  });
}

awaitable<Result<void>> RealDisk::check_in_place() {
  return submit<void>(readers_, "", [this]() -> Result<void> {
    // RocksDB replaces CURRENT by a rename, so it is never missing.
    const bool is_missing = std::ranges::any_of(std::array{"records/CURRENT", "blocks/00"}, [this](const char* name) {
      struct stat status{};
      return ::stat((directory_ / name).c_str(), &status) != 0 && errno == ENOENT;
    });
    if (const auto device = filesystem(); !is_missing && (device == 0 || device == device_)) return {};
    return {Errc::io_error, fmt::format("the data in {} was removed or unmounted while the node ran", path())};
  });
}

awaitable<Result<void>> RealDisk::put_file(std::string name, std::vector<Bytes> pieces, Room purpose) {
  check_file_name(name);
  return submit<void>(writers_, name,
                      [this, name, pieces = std::move(pieces), purpose] { return put(name, pieces, purpose); });
}

/// A small file may replace a large one of the same name, or the other way round. The old one is erased last, so that a
/// crash leaves at least one of the two.
Result<void> RealDisk::put(const std::string& name, std::span<const Bytes> pieces, Room purpose) {
  std::size_t size = 0;
  for (const auto& piece : pieces) size += piece.size();
  if (auto disk = look_at_own_disk()) TRY_VOID(check_room(*disk, size, purpose, directory_.string()));
  if (size <= kSmallFileBytesMax) {
    TRY_VOID(records_->put_file(name, pieces));
    return files_->erase(name);
  }
  TRY_VOID(files_->put(name, pieces));
  TRY_VOID(records_->erase_file(name));
  return {};
}

awaitable<Result<Bytes>> RealDisk::read_file(std::string name, std::uint64_t offset, std::size_t size) {
  check_file_name(name);
  if (auto cached = files_->read_at_once(name, offset, size)) {
    const OneShot<Result<Bytes>> done;
    done.set(*std::move(cached));
    return result_of(done);
  }
  return submit<Bytes>(readers_, "", [this, name = std::move(name), offset, size] {
    // The BlockReader asks for no more than a block has, so a range that ends late is in a large file.
    if (offset + size > kSmallFileBytesMax) {
      auto large = files_->read(name, offset, size);
      return large.code() == Errc::no_block ? records_->read_file(name, offset, size) : large;
    }
    auto small = records_->read_file(name, offset, size);
    return small.code() == Errc::no_block ? files_->read(name, offset, size) : small;
  });
}

awaitable<Result<void>> RealDisk::erase_file(std::string name) {
  check_file_name(name);
  return submit<void>(writers_, name, [this, name]() -> Result<void> {
    TRY_VOID(records_->erase_file(name));
    return files_->erase(name);
  });
}

awaitable<Result<FilePage>> RealDisk::list_files(std::string cursor) {
  return submit<FilePage>(readers_, "", [this, cursor = std::move(cursor)] { return list(cursor); });
}

/// The folders come first. A cursor that begins with "s" continues among the small files.
Result<FilePage> RealDisk::list(const std::string& cursor) const {
  constexpr std::size_t kSmallFilesPerPage = 10'000;
  if (!cursor.starts_with('s')) {
    TRY(auto page, files_->list(cursor));
    if (page.next.empty()) page.next = "s";
    return page;
  }
  TRY(auto names, records_->list_files(cursor.substr(1), kSmallFilesPerPage));
  auto next = names.size() < kSmallFilesPerPage ? "" : "s" + names.back();
  return FilePage{std::move(names), std::move(next)};
}

awaitable<Result<Volume::Sizes>> RealDisk::sizes_of(std::vector<std::string> names) {
  return submit<Sizes>(readers_, "", [this, names = std::move(names)]() -> Result<Sizes> {
    Sizes sizes;
    for (const auto& name : names) {
      TRY(sizes.emplace_back(), records_->size_of_file(name));
      if (sizes.back()) continue;
      TRY(sizes.back(), files_->size_of(name));
    }
    return sizes;
  });
}

std::string RealDisk::path() const {
  std::error_code ignored;
  return (std::filesystem::absolute(directory_, ignored) / "").lexically_normal().parent_path().string();
}

std::uint64_t RealDisk::filesystem() const {
  struct stat status{};
  return ::stat(directory_.c_str(), &status) == 0 ? status.st_dev : 0;
}

DeviceKind RealDisk::device_kind() const {
  return device_kind_of(directory_);
}

std::unique_ptr<ExtraVolume> RealDisk::extra_volume(std::string path) {
  return std::make_unique<RealVolume>(executor_, std::move(path));
}

awaitable<Result<DiskSpace>> RealDisk::space() {
  return submit<DiskSpace>(readers_, "", [this] { return measure(); });
}

Result<FreeSpace> RealDisk::look_at_own_disk() const {
  TRY(auto disk, look_at_disk(directory_.string()));
  disk.database = records_->bytes();
  return disk;
}

Result<DiskSpace> RealDisk::measure() {
  TRY(auto disk, look_at_own_disk());
  const auto room = room_in(disk);
  if (room > Room::blocks && records_->worth_merging() && !merging_.exchange(true))
    writers_.add({"",
                  [this] {
                    records_->merge();
                    merging_ = false;
                  },
                  [] {}});
  return DiskSpace{disk.total, free_for_blocks(disk), disk.database, room, pool_, disk.free_without_inodes};
}

}  // namespace chordfs
