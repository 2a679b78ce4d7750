// A database with a damaged file either has everything, or says that it is corrupt. A transient error is no damage.
#include <gtest/gtest.h>
#include <rocksdb/env.h>
#include <rocksdb/file_system.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <system_error>

#include "daemon/store/records/record_engine.h"
#include "daemon/store/records/retrying_files.h"
#include "tests/daemon/store/disk_contract.h"
#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {
namespace {

namespace fs = std::filesystem;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

/// While `error` is set, one in `period` of each thread's lookups, opens, reads and appends fails with it.
class FlakyFiles final : public rocksdb::FileSystemWrapper {
 public:
  FlakyFiles() : FileSystemWrapper(rocksdb::FileSystem::Default()) {}
  const char* Name() const override { return "FlakyFiles"; }

  IOStatus NewRandomAccessFile(const std::string& name, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file, IODebugContext* debug) override {
    auto status = fails() ? failure() : target()->NewRandomAccessFile(name, options, file, debug);
    if (status.ok()) *file = std::make_unique<Reader>(std::move(*file), *this);
    return status;
  }
  IOStatus NewWritableFile(const std::string& name, const rocksdb::FileOptions& options,
                           std::unique_ptr<rocksdb::FSWritableFile>* file, IODebugContext* debug) override {
    auto status = fails() ? failure() : target()->NewWritableFile(name, options, file, debug);
    if (status.ok()) *file = std::make_unique<Writer>(std::move(*file), *this);
    return status;
  }
  IOStatus NewDirectory(const std::string& name, const IOOptions& options,
                        std::unique_ptr<rocksdb::FSDirectory>* directory, IODebugContext* debug) override {
    return fails() ? failure() : target()->NewDirectory(name, options, directory, debug);
  }
  IOStatus FileExists(const std::string& name, const IOOptions& options, IODebugContext* debug) override {
    return fails() ? failure() : target()->FileExists(name, options, debug);
  }
  IOStatus GetChildren(const std::string& name, const IOOptions& options, std::vector<std::string>* children,
                       IODebugContext* debug) override {
    return fails() ? failure() : target()->GetChildren(name, options, children, debug);
  }
  IOStatus GetFileSize(const std::string& name, const IOOptions& options, std::uint64_t* size,
                       IODebugContext* debug) override {
    return fails() ? failure() : target()->GetFileSize(name, options, size, debug);
  }

  std::atomic<int> error = 0, period = 2;
  mutable std::atomic<int> failures = 0;

 private:
  struct Reader final : rocksdb::FSRandomAccessFileOwnerWrapper {
    Reader(std::unique_ptr<rocksdb::FSRandomAccessFile> file, FlakyFiles& all)
        : FSRandomAccessFileOwnerWrapper(std::move(file)), files(all) {}
    IOStatus Read(std::uint64_t offset, std::size_t size, const IOOptions& options, rocksdb::Slice* result,
                  char* scratch, IODebugContext* debug) const override {
      return files.fails() ? files.failure() : target()->Read(offset, size, options, result, scratch, debug);
    }
    FlakyFiles& files;
  };
  struct Writer final : rocksdb::FSWritableFileOwnerWrapper {
    Writer(std::unique_ptr<rocksdb::FSWritableFile> file, FlakyFiles& all)
        : FSWritableFileOwnerWrapper(std::move(file)), files(all) {}
    using FSWritableFileOwnerWrapper::Append;
    IOStatus Append(const rocksdb::Slice& data, const IOOptions& options, IODebugContext* debug) override {
      if (!files.fails()) return target()->Append(data, options, debug);
      EXPECT_TRUE(target()->Append({data.data(), data.size() / 2}, options, debug).ok());
      return files.failure();
    }
    FlakyFiles& files;
  };

  bool fails() const {
    thread_local int calls = 0;
    return error != 0 && ++calls % period == 0;
  }
  IOStatus failure() const {
    ++failures;
    const auto text = std::generic_category().message(error);
    return error == ENOSPC ? IOStatus::NoSpace(text) : IOStatus::IOError(text);
  }
};

class RecordDamage : public testing::Test {
 protected:
  std::size_t table_bytes_ = 1U << 20;

  Result<std::unique_ptr<RecordEngine>> open(const fs::path& node) {
    fs::create_directories(node / "records");
    return RecordEngine::open(node / "records", {.block_cache_bytes = 1U << 20,
                                                 .memtable_bytes = 64U << 10,
                                                 .table_bytes = table_bytes_,
                                                 .env = env_.get(),
                                                 .zeros_ahead = 0,
                                                 .retry_for = 20ms});
  }

  /// Opens the database, and adds so many records. A small file keeps the log files after it from being deleted.
  void add(int records, bool with_file) {
    const auto engine = open(sound_);
    ASSERT_TRUE(engine) << engine.error().text();
    const Bytes contents[] = {Bytes::copy("contents")};
    if (with_file) ASSERT_TRUE((*engine)->put_file(std::to_string(files_++), contents));
    for (int i = 0; i < records; ++i) {
      const auto batch = put(std::to_string(records_++), value_);
      const Batch* all[] = {&batch};
      ASSERT_TRUE((*engine)->write(all, Sync::yes));
    }
  }

  /// not_found: something is missing, and the database does not know.
  Result<void> read_all(const RecordEngine& engine) {
    int found = 0;
    RecordEngine::Look look = [&](const RecordView& view) {
      for (int i = 0; i < records_; ++i) found += view.get(std::to_string(i)) == value_;
    };
    TRY_VOID(engine.look(look));
    TRY(const auto names, engine.list_files("", 100));
    if (found != records_ || std::ssize(names) != files_) return {Errc::not_found, "a gap went unnoticed"};
    return {};
  }

  /// Without `contents` the file is removed.
  void expect_noticed(const fs::path& name, const std::optional<std::string>& contents) {
    const auto copy = directory_.path() / "copy";
    fs::remove_all(copy);
    fs::copy(sound_, copy, fs::copy_options::recursive);
    fs::remove(copy / name);
    if (contents) std::ofstream(copy / name) << *contents;
    const auto engine = open(copy);
    const auto read = engine ? read_all(**engine) : engine.error();
    EXPECT_TRUE(read || read.code() == Errc::corrupt) << name << ": " << read.error().text();
    if (engine && read.code() == Errc::corrupt) EXPECT_TRUE((*engine)->damage()) << name;
  }

  void damage_each_file() {
    for (const auto& entry : fs::recursive_directory_iterator(sound_)) {
      if (entry.is_directory()) continue;
      const auto name = entry.path().lexically_relative(sound_);
      const auto bytes = (std::ostringstream() << std::ifstream(entry.path()).rdbuf()).str();
      expect_noticed(name, std::nullopt);
      const auto step = name.string().contains("MANIFEST") ? 23 : bytes.size() / 2 + 1;
      for (std::size_t at = 0; at < bytes.size(); at += step) {
        SCOPED_TRACE(at);
        expect_noticed(name, bytes.substr(0, at));
        auto changed = bytes;
        changed[at] ^= 64;
        expect_noticed(name, changed);
        std::fill_n(&changed[at], std::min<std::size_t>(512, bytes.size() - at), '\0');
        expect_noticed(name, changed);
      }
    }
  }

  TemporaryDirectory directory_;
  const fs::path sound_ = directory_.path() / "sound";
  const std::shared_ptr<FlakyFiles> flaky_ = std::make_shared<FlakyFiles>();
  const std::unique_ptr<rocksdb::Env> env_ = rocksdb::NewCompositeEnv(flaky_);
  std::string value_ = std::string(4000, 'v');
  int records_ = 0, files_ = 0;
};

TEST_F(RecordDamage, IsNoticedAfterARestart) {
  add(3, true);
  add(3, false);
  damage_each_file();
}

TEST_F(RecordDamage, IsNoticedAfterFlushes) {
  add(40, false);
  damage_each_file();
}

TEST_F(RecordDamage, IsNoticedAmongSeveralLogFiles) {
  add(40, true);
  damage_each_file();
}

TEST_F(RecordDamage, IsNoticedInTheFooterOfATableWhichHasNoChecksum) {
  constexpr std::size_t kFooterBytes = 53;
  add(3, false);
  add(0, false);
  for (const auto& entry : fs::directory_iterator(sound_ / "records"))
    for (std::size_t back = 1; back <= kFooterBytes && entry.path().extension() == ".sst"; ++back)
      for (const int bit : {1, 4, 128}) {
        auto bytes = (std::ostringstream() << std::ifstream(entry.path()).rdbuf()).str();
        auto& byte = bytes[bytes.size() - back];
        byte = static_cast<char>(byte ^ bit);
        expect_noticed(entry.path().lexically_relative(sound_), bytes);
      }
}

TEST_F(RecordDamage, SoundDatabaseAlwaysOpens) {
  for (int i = 0; i < 24; ++i) add(i % 4 < 2 ? 0 : 4 * i, i % 3 == 2);
  EXPECT_TRUE(read_all(*open(sound_).value()));
}

TEST_F(RecordDamage, CompactionReportsItAndWritingGoesOn) {
  add(3, false);
  records_ = 0;
  add(3, false);
  add(0, false);
  for (const auto& entry : fs::directory_iterator(sound_ / "records"))
    if (entry.path().extension() == ".sst") std::fstream(entry.path()) << "damage";
  auto engine = open(sound_).value();
  engine->merge();
  EXPECT_TRUE(engine->damage());
  EXPECT_TRUE(engine->put_file("name", {}));
  // RocksDB would stop writers at 36 tables in level 0. The second start finds more than that.
  const auto batch = put("1", std::string(70'000, 'v'));
  const Batch* all[] = {&batch};
  for (int start = 0; start < 2; ++start) {
    engine.reset();
    engine = open(sound_).value();
    for (int i = 0; i < 150; ++i) ASSERT_TRUE(engine->write(all, Sync::no));
  }
}

TEST_F(RecordDamage, TransientErrorsAreNotSeen) {
  for (const int error : {EIO, ENOSPC, ENOMEM, EMFILE, ENFILE}) {
    flaky_->error = error;
    add(20, true);
    EXPECT_TRUE(read_all(*open(sound_).value())) << error;
  }
}

TEST_F(RecordDamage, OnlyTheLogWaitsLongForSpace) {
  flaky_->period = 1;
  const auto attempts = [&](const char* name, int error) {
    flaky_->error = error;
    std::unique_ptr<rocksdb::WritableFile> file;
    EXPECT_FALSE(
        with_retries(*env_, 200ms)->NewWritableFile((sound_ / name).string(), &file, rocksdb::EnvOptions()).ok());
    return flaky_->failures.exchange(0);
  };
  const int all = attempts("1.sst", EIO);
  EXPECT_EQ(attempts("1.log", ENOSPC), all);
  EXPECT_LT(attempts("1.sst", ENOSPC), all);
}

TEST_F(RecordDamage, OfLastingErrorsOnlyAnUnreadableSectorIsDamage) {
  add(1, false);
  flaky_->period = 1;
  flaky_->error = EMFILE;
  EXPECT_EQ(open(sound_).code(), Errc::io_error);
  flaky_->error = 0;
  const auto engine = open(sound_).value();
  flaky_->error = ENOMEM;
  EXPECT_EQ(read_all(*engine).code(), Errc::io_error);
  EXPECT_FALSE(engine->damage());
  flaky_->error = EIO;
  EXPECT_EQ(read_all(*engine).code(), Errc::corrupt);
  EXPECT_TRUE(engine->damage());
}

/// Each test has a database whose records lie in many tables of one level.
class ScanOverTables : public RecordDamage {
 protected:
  void SetUp() override {
    table_bytes_ = 1;
    value_.resize(4000, 'x');
    for (int i = 0; i < 3; ++i) add(40, false);
    open(sound_).value()->merge();
  }
  static int count(const RecordView& view, int limit) {
    int found = 0;
    view.scan("", "", [&](std::string_view, std::string_view) { return ++found < limit; });
    return found;
  }
};

TEST_F(ScanOverTables, DoesNotEndAtOneThatIsNotCached) {
  const auto engine = open(sound_).value();
  for (int cached = 1; cached <= records_; ++cached) {
    RecordEngine::Look load = [&](const RecordView& view) { count(view, cached); };
    ASSERT_TRUE(engine->look(load));
    int found = 0;
    const bool is_whole = engine->look_in_memory([&](const RecordView& view) { found = count(view, records_); });
    ASSERT_EQ(is_whole, found == records_) << found;
  }
}

TEST_F(ScanOverTables, ReportsOneThatIsDamaged) {
  const auto engine = open(sound_).value();
  fs::path last;
  for (const auto& file : fs::directory_iterator(sound_ / "records"))
    if (file.path().extension() == ".sst") last = std::max(last, file.path());
  std::fstream(last, std::ios::in | std::ios::out) << "damage";
  RecordEngine::Look all = [&](const RecordView& view) { count(view, records_); };
  EXPECT_EQ(engine->look(all).code(), Errc::corrupt);
}

}  // namespace
}  // namespace chordfs
