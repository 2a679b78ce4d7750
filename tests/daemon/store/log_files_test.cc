// The log of a RecordEngine that is written over zeros: what a loss of power can leave of it.

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <random>
#include <string>

#include "daemon/store/records/record_engine.h"
#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {

namespace {

class LogOverZeros : public testing::Test {
 protected:
  static constexpr std::size_t kZeros = 256U << 10, kSector = 512;

  static Result<std::unique_ptr<RecordEngine>> open(const std::filesystem::path& place) {
    return RecordEngine::open(
        place / "records",
        {.block_cache_bytes = 1U << 20, .memtable_bytes = 16U << 20, .table_bytes = 1U << 20, .zeros_ahead = kZeros});
  }
  static std::filesystem::path log_in(const std::filesystem::path& place) {
    for (const auto& entry : std::filesystem::directory_iterator(place / "records"))
      if (entry.path().extension() == ".log") return entry.path();
    return {};
  }
  static std::string key_of(int number) { return std::to_string(100'000 + number); }

  void SetUp() override { engine_ = *open(running_.path()); }

  /// With its header, key and so on the record takes `bytes` of the log: 256 or more.
  void write(std::size_t bytes, Sync sync) {
    constexpr std::size_t kAroundValue = 29;
    Batch batch;
    batch.put(key_of(written_++), std::string(bytes - kAroundValue, 'v'));
    const Batch* const one = &batch;
    ASSERT_TRUE(engine_->write({&one, 1}, sync));
  }
  int written() const { return written_; }
  std::string log() const {
    std::ifstream file(log_in(running_.path()), std::ios::binary);
    return {std::istreambuf_iterator<char>(file), {}};
  }
  std::size_t log_end() const { return log().find_last_not_of('\0') + 1; }

  /// How many records a node finds that starts with this log. They must be the first ones.
  Result<int> recovered_from(const std::string& log) const {
    const TemporaryDirectory copy;
    std::filesystem::copy(running_.path(), copy.path(), std::filesystem::copy_options::recursive);
    std::ofstream(log_in(copy.path()), std::ios::binary) << log;
    TRY(const auto engine, open(copy.path()));
    int found = 0;
    engine->snapshot()->scan("", "", [&](std::string_view key, std::string_view) {
      EXPECT_EQ(key, key_of(found++)) << "a record before it is missing";
      return !HasFailure();
    });
    return found;
  }

 private:
  TemporaryDirectory running_;
  std::unique_ptr<RecordEngine> engine_;
  int written_ = 0;
};

TEST_F(LogOverZeros, SmallSyncsSeldomMakeTheFileLonger) {
  int grown = 0;
  for (std::size_t size = 0; written() < 200;) {
    write(4096, Sync::yes);
    const auto now = log().size();
    grown += std::exchange(size, now) == now ? 0 : 1;
  }
  EXPECT_LT(grown, 15);
  EXPECT_EQ(*recovered_from(log()), written());
}

TEST_F(LogOverZeros, LargeSyncsAreNotWrittenTwice) {
  while (written() < 20) write(100'000, Sync::yes);
  EXPECT_EQ(log_end(), log().size());
}

TEST_F(LogOverZeros, NothingBehindALostSectorIsRecovered) {
  // Records end where sectors do, so no checksum tells that a sector is missing.
  while (written() < 20) write(kSector, Sync::yes);
  const auto synced = written();
  while (written() < 200) write(kSector, Sync::no);
  const auto whole = log();
  ASSERT_EQ(log_end(), written() * kSector);
  for (const int lost : {synced, 63, 64, 100, 199}) {
    auto torn = whole;
    torn.replace(lost * kSector, kSector, kSector, '\0');
    EXPECT_EQ(*recovered_from(torn), lost);
  }
}

TEST_F(LogOverZeros, WhateverSectorsAreLostABeginningStaysWithAllThatWasSynced) {
  std::mt19937 chance(1);
  while (written() < 20) write(256 + chance() % 2000, Sync::yes);
  const auto synced = written();
  const auto synced_end = log_end();
  while (written() < 60) write(256 + chance() % 8000, Sync::no);
  const auto whole = log();
  const auto unsynced_bytes = log_end() - synced_end;
  for (int loss = 0; loss < 20; ++loss) {
    auto torn = whole;
    for (int sectors = 0; sectors < 3; ++sectors) {
      const auto sector = (synced_end + chance() % unsynced_bytes) / kSector * kSector;
      for (auto at = std::max(sector, synced_end); at < sector + kSector; ++at) torn.at(at) = '\0';
    }
    const auto found = recovered_from(torn);
    ASSERT_TRUE(found) << found.error().text();
    EXPECT_GE(*found, synced);
  }
}

TEST_F(LogOverZeros, ASyncedSectorThatTheDiskHasLostIsReported) {
  while (written() < 200) write(kSector, Sync::yes);
  auto damaged = log();
  damaged.replace(30 * kSector, kSector, kSector, '\0');
  EXPECT_EQ(recovered_from(damaged).code(), Errc::corrupt);
}

}  // namespace

}  // namespace chordfs
