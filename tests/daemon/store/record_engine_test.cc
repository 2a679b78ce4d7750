// What RecordEngine asks of RocksDB's files, seen from below.

#include "daemon/store/records/record_engine.h"

#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <atomic>
#include <map>
#include <mutex>
#include <random>
#include <thread>

#include "tests/daemon/store/disk_contract.h"
#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {

namespace {

/// Knows of each log file whether all of it is synced, and counts writes to one while an older one is not.
class LogWatch {
 public:
  void written(const std::string& log) {
    std::lock_guard lock(mutex_);
    for (const auto& [older, synced] : synced_)
      if (older < log && !synced) ++holes_;
    synced_[log] = false;
  }
  void synced(const std::string& log) {
    std::lock_guard lock(mutex_);
    synced_[log] = true;
  }
  std::size_t logs() const { return synced_.size(); }
  int holes() const { return holes_; }

 private:
  std::mutex mutex_;  ///< Over both below, until all writers have ended.
  std::map<std::string, bool> synced_;
  int holes_ = 0;
};

class WatchedLog final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  WatchedLog(std::unique_ptr<rocksdb::FSWritableFile> file, std::string name, LogWatch& watch)
      : FSWritableFileOwnerWrapper(std::move(file)), name_(std::move(name)), watch_(watch) {}

  using FSWritableFileOwnerWrapper::Append;
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                           rocksdb::IODebugContext* debug) override {
    watch_.written(name_);
    return FSWritableFileOwnerWrapper::Append(data, options, debug);
  }
  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    auto status = FSWritableFileOwnerWrapper::Sync(options, debug);
    watch_.synced(name_);
    return status;
  }

 private:
  std::string name_;
  LogWatch& watch_;
};

class WatchedFiles final : public rocksdb::FileSystemWrapper {
 public:
  explicit WatchedFiles(LogWatch& watch) : FileSystemWrapper(rocksdb::FileSystem::Default()), watch_(watch) {}
  const char* Name() const override { return "WatchedFiles"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    auto status = FileSystemWrapper::NewWritableFile(name, options, file, debug);
    if (status.ok() && name.ends_with(".log")) *file = std::make_unique<WatchedLog>(std::move(*file), name, watch_);
    return status;
  }

 private:
  LogWatch& watch_;
};

/// Log files that a disk without room refuses to write to.
class FullFiles final : public rocksdb::FileSystemWrapper {
 public:
  explicit FullFiles(const std::atomic<bool>& full) : FileSystemWrapper(rocksdb::FileSystem::Default()), full_(full) {}
  const char* Name() const override { return "FullFiles"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    auto status = FileSystemWrapper::NewWritableFile(name, options, file, debug);
    if (status.ok() && name.ends_with(".log")) *file = std::make_unique<FullLog>(std::move(*file), full_);
    return status;
  }

 private:
  class FullLog final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    FullLog(std::unique_ptr<rocksdb::FSWritableFile> file, const std::atomic<bool>& full)
        : FSWritableFileOwnerWrapper(std::move(file)), full_(full) {}
    using FSWritableFileOwnerWrapper::Append;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override {
      if (full_) return rocksdb::IOStatus::NoSpace("no room");
      return FSWritableFileOwnerWrapper::Append(data, options, debug);
    }

   private:
    const std::atomic<bool>& full_;
  };
  const std::atomic<bool>& full_;
};

/// A disk on which tables have so much room, and everything else as much as it wants.
class SmallDisk final : public rocksdb::FileSystemWrapper {
 public:
  explicit SmallDisk(std::int64_t room) : FileSystemWrapper(rocksdb::FileSystem::Default()), free_(room) {}
  const char* Name() const override { return "SmallDisk"; }
  rocksdb::IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file,
                                    rocksdb::IODebugContext* debug) override {
    auto status = FileSystemWrapper::NewWritableFile(name, options, file, debug);
    if (status.ok() && name.ends_with(".sst")) *file = std::make_unique<Table>(std::move(*file), *this);
    return status;
  }
  rocksdb::IOStatus DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                               rocksdb::IODebugContext* debug) override {
    std::uint64_t size = 0;
    if (name.ends_with(".sst")) static_cast<void>(GetFileSize(name, options, &size, debug));
    free_ += static_cast<std::int64_t>(size);
    return FileSystemWrapper::DeleteFile(name, options, debug);
  }
  rocksdb::IOStatus GetFreeSpace(const std::string&, const rocksdb::IOOptions&, std::uint64_t* free,
                                 rocksdb::IODebugContext*) override {
    *free = static_cast<std::uint64_t>(std::max<std::int64_t>(free_, 0));
    return rocksdb::IOStatus::OK();
  }
  int refused() const { return refused_; }

 private:
  class Table final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    Table(std::unique_ptr<rocksdb::FSWritableFile> file, SmallDisk& disk)
        : FSWritableFileOwnerWrapper(std::move(file)), disk_(disk) {}
    using FSWritableFileOwnerWrapper::Append;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options,
                             rocksdb::IODebugContext* debug) override {
      const auto size = static_cast<std::int64_t>(data.size());
      const auto left = disk_.free_ -= size;
      if (left >= 0) return FSWritableFileOwnerWrapper::Append(data, options, debug);
      disk_.free_ += size;
      ++disk_.refused_;
      return rocksdb::IOStatus::NoSpace("no room for a table");
    }

   private:
    SmallDisk& disk_;
  };
  std::atomic<std::int64_t> free_;
  std::atomic<int> refused_ = 0;
};

}  // namespace

TEST(RecordEngine, KeepsTheOrderOfKeysAndOfTheirValuesInMemoryAndInTables) {
  TemporaryDirectory directory;
  auto engine =
      RecordEngine::open(directory.path() / "records",
                         {.block_cache_bytes = 1U << 20, .memtable_bytes = 16U << 20, .table_bytes = 1U << 20});
  ASSERT_TRUE(engine) << engine.error().text();
  using Map = std::map<std::string, std::string>;
  const auto expect = [](const RecordView& view, const Map& expected) {
    std::vector<Map::value_type> found;
    view.scan("", "", [&](std::string_view key, std::string_view value) {
      found.emplace_back(key, value);
      return true;
    });
    EXPECT_TRUE(std::ranges::equal(found, expected));
    for (const auto& [key, value] : expected) ASSERT_EQ(view.get(key), value);
  };
  std::mt19937 chance(1);
  Map now, earlier;
  std::shared_ptr<const RecordView> snapshot;
  for (int i = 0; i < 5000; ++i) {
    // Keys that begin with one another, with bytes of either sign, and so long that their length takes two bytes.
    std::string key(chance() % 2 == 0 ? 0 : 116, 'k');
    for (auto more = 1 + chance() % 8; more > 0; --more) key.push_back("\x00\x7f\x80"[chance() % 3]);
    Batch batch;
    if (i % 500 == 100) {
      const std::string from(kRangeKeyBytesMax, 'k'), to = key.starts_with('k') ? key : "l";
      batch.erase_range(from, to);
      now.erase(now.lower_bound(from), now.lower_bound(to));
    } else if (chance() % 4 == 0) {
      batch.erase(key);
      now.erase(key);
    } else {
      batch.put(key, now[key] = std::to_string(i));
    }
    const Batch* all[] = {&batch};
    ASSERT_TRUE((*engine)->write(all, Sync::no));
    if (i == 2500) std::tie(snapshot, earlier) = std::pair((*engine)->snapshot(), now);
  }
  for (int merged = 0; merged < 2; ++merged) {
    expect(*(*engine)->snapshot(), now);
    expect(*snapshot, earlier);
    (*engine)->merge();
  }
}

TEST(RecordEngine, DeletionsMakeRoomAlsoWhereTablesCouldNotBeMerged) {
  constexpr std::size_t kRoom = 4U << 20, kValueBytes = 4000;
  TestRuntime runtime;
  TemporaryDirectory directory;
  auto files = std::make_shared<SmallDisk>(kRoom);
  auto env = rocksdb::NewCompositeEnv(files);
  auto engine = RecordEngine::open(
      directory.path() / "records",
      {.block_cache_bytes = 1U << 20, .memtable_bytes = 64U << 10, .table_bytes = 64U << 10, .env = env.get()});
  ASSERT_TRUE(engine) << engine.error().text();
  auto write = [&](const Batch& batch) {
    const Batch* all[] = {&batch};
    return (*engine)->write(all, Sync::no).code();
  };
  auto write_when_room = [&](const Batch& batch) {
    while (write(batch) == Errc::disk_full) runtime.run(runtime.sleep(10ms));
  };
  std::mt19937 chance(1);
  std::string value(kValueBytes, 0);
  std::vector<std::string> keys;
  while (files->refused() == 0) {
    for (auto& byte : value) byte = static_cast<char>(chance());  // Tables are compressed.
    const auto key = std::to_string(chance());
    if (write(put(key, value)) == Errc::ok) keys.push_back(key);
  }
  for (const auto& key : keys) write_when_room({.changes = {{key, std::nullopt}}});
  // What is deleted leaves the tables when they are merged, and they are merged because more is written.
  while ((*engine)->bytes() > kRoom / 4) write_when_room(put("x", value));
  while (!(*engine)->write({}, Sync::yes)) runtime.run(runtime.sleep(10ms));
  engine->reset();
  EXPECT_TRUE(RecordEngine::open(directory.path() / "records", {.memtable_bytes = 64U << 10, .table_bytes = 64U << 10}))
      << "refused writes leave no gap";
}

TEST(RecordEngine, WhatIsDeletedLeavesTheDiskWithoutFurtherWrites) {
  constexpr std::size_t kCount = 3000;
  TemporaryDirectory directory;
  auto engine =
      RecordEngine::open(directory.path() / "records",
                         {.block_cache_bytes = 1U << 20, .memtable_bytes = 64U << 10, .table_bytes = 64U << 10});
  ASSERT_TRUE(engine) << engine.error().text();
  auto write = [&](const Batch& batch) {
    const Batch* all[] = {&batch};
    EXPECT_TRUE((*engine)->write(all, Sync::no));
  };
  std::mt19937 chance(1);
  std::string value(4000, 0);
  for (std::size_t i = 0; i < kCount; ++i) {
    for (auto& byte : value) byte = static_cast<char>(chance());  // Tables are compressed.
    write(put(std::to_string(i * 7919 % kCount), value));
  }
  const auto full = (*engine)->bytes();
  EXPECT_FALSE((*engine)->worth_merging()) << "nothing was deleted";
  for (std::size_t i = 0; i < kCount; ++i)
    if (i % 10 != 0) write({.changes = {{std::to_string(i), std::nullopt}}});
  EXPECT_TRUE((*engine)->worth_merging());
  (*engine)->merge();
  EXPECT_LT((*engine)->bytes(), full / 5);
  EXPECT_FALSE((*engine)->worth_merging()) << "once is enough";
}

TEST(RecordEngine, LogThatCouldNotBeWrittenEndsAllWritingAndNothingElse) {
  TemporaryDirectory directory;
  static std::atomic<bool> full = false;
  // The database stays open until the process ends.
  static const auto env = rocksdb::NewCompositeEnv(std::make_shared<FullFiles>(full));
  auto engine = RecordEngine::open(directory.path() / "records",
                                   {.block_cache_bytes = 1U << 20, .memtable_bytes = 64U << 10, .env = env.get()});
  ASSERT_TRUE(engine) << engine.error().text();
  auto write = [&](const std::string& key) {
    auto batch = put(key, "value");
    const Batch* all[] = {&batch};
    return (*engine)->write(all, Sync::yes).code();
  };
  EXPECT_EQ(write("a"), Errc::ok);
  full = true;
  EXPECT_EQ(write("b"), Errc::io_error) << "disk_full would be tried again";
  full = false;
  EXPECT_EQ(write("c"), Errc::io_error) << "the log may lack what came before";
  EXPECT_EQ((*engine)->snapshot()->get("a"), "value");
}

TEST(RecordEngine, NothingIsWrittenToALogFileBeforeTheLastOneIsSynced) {
  TemporaryDirectory directory;
  LogWatch watch;
  auto env = rocksdb::NewCompositeEnv(std::make_shared<WatchedFiles>(watch));
  {
    auto engine = RecordEngine::open(
        directory.path() / "records",
        {.block_cache_bytes = 1U << 20, .memtable_bytes = 64U << 10, .table_bytes = 1U << 20, .env = env.get()});
    ASSERT_TRUE(engine) << engine.error().text();
    auto write = [&](const std::string& letter, Sync sync) {
      for (int i = 0; i < 500; ++i) {
        auto batch = put(letter + std::to_string(i), std::string(1000, 'v'));
        const Batch* all[] = {&batch};
        EXPECT_TRUE((*engine)->write(all, sync));
      }
    };
    std::thread synced([&] { write("a", Sync::yes); });
    std::thread unsynced([&] { write("b", Sync::no); });
    synced.join();
    unsynced.join();
  }
  EXPECT_GT(watch.logs(), 5U);
  EXPECT_EQ(watch.holes(), 0);
}

}  // namespace chordfs
