// Scans over what was deleted: always right, and never over the same twice.

#include <gtest/gtest.h>
#include <rocksdb/perf_context.h>

#include <atomic>
#include <deque>
#include <random>
#include <thread>

#include "daemon/store/records/empty_ranges.h"
#include "daemon/store/records/record_engine.h"
#include "tests/daemon/store/disk_contract.h"
#include "tests/daemon/store/temporary_directory.h"

namespace chordfs {

namespace {

std::string numbered(int number) {
  return fmt::format("queue{:06}", number);
}

/// What `scan` finds in a view, by asking for each of the numbers.
Pairs pairs_by_get(const RecordView& view, int from, int to) {
  Pairs pairs;
  for (int i = from; i < to; ++i)
    if (auto value = view.get(numbered(i))) pairs.emplace_back(numbered(i), *value);
  return pairs;
}

}  // namespace

class ScanTest : public testing::Test {
 protected:
  static constexpr int kNumbers = 4000;

  void SetUp() override {
    auto opened =
        RecordEngine::open(directory.path() / "records",
                           {.block_cache_bytes = 4U << 20, .memtable_bytes = 256U << 10, .table_bytes = 64U << 10});
    ASSERT_TRUE(opened) << opened.error().text();
    engine = std::move(*opened);
  }
  void write(const Batch& batch) {
    const Batch* all[] = {&batch};
    ASSERT_TRUE(engine->write(all, Sync::no));
  }
  void put_numbers(int from, int to, const std::string& value = "value") {
    Batch batch;
    for (int i = from; i < to; ++i) batch.put(numbered(i), value);
    write(batch);
  }
  void erase_numbers(int from, int to) {
    Batch batch;
    for (int i = from; i < to; ++i) batch.erase(numbered(i));
    write(batch);
  }
  /// The first record from there on.
  std::string first(std::string_view from) {
    std::string found;
    RecordEngine::Look look = [&](const RecordView& view) { found = first_in(view, from); };
    EXPECT_TRUE(engine->look(look));
    return found;
  }
  static std::string first_in(const RecordView& view, std::string_view from) {
    std::string found;
    view.scan(from, "queue~", [&](std::string_view key, std::string_view) {
      found = key;
      return false;
    });
    return found;
  }
  /// Deleted records that scans of this thread have stepped over.
  static std::uint64_t steps() { return rocksdb::get_perf_context()->internal_delete_skipped_count; }

  /// Compares scans with single reads of the same view, while others write.
  void compare_scans(unsigned seed, int rounds) {
    std::mt19937 chance(seed);
    std::deque<std::shared_ptr<const RecordView>> views;
    for (int round = 0; round < rounds && !HasFailure(); ++round) {
      views.push_back(engine->snapshot());
      if (views.size() > 4) views.pop_front();
      // Mostly the newest.
      const auto& view = chance() % 4 == 0 ? views.front() : views.back();
      const int from = static_cast<int>(chance() % kNumbers);
      const int to = std::min<int>(kNumbers, from + static_cast<int>(chance() % 1000));
      RecordEngine::Look look = [&](const RecordView& seen) {
        EXPECT_EQ(pairs_in(seen, numbered(from), numbered(to)), pairs_by_get(seen, from, to)) << round;
      };
      EXPECT_TRUE(engine->look_at(*view, look));
      Pairs scanned, read;
      const bool in_memory = engine->look_in_memory([&](const RecordView& seen) {
        scanned = pairs_in(seen, numbered(from), numbered(to));
        read = pairs_by_get(seen, from, to);
      });
      if (in_memory) EXPECT_EQ(scanned, read) << round;
    }
  }

  TemporaryDirectory directory;
  std::unique_ptr<RecordEngine> engine;
};

TEST_F(ScanTest, QueueIsNotReadFromWhereItOnceBegan) {
  put_numbers(0, kNumbers);
  const auto before = steps();
  for (int i = 0; i + 1 < kNumbers; ++i) {
    erase_numbers(i, i + 1);
    ASSERT_EQ(first("queue"), numbered(i + 1));
  }
  EXPECT_LT(steps() - before, 2UL * kNumbers * EmptyRanges::kStepsMin);
}

TEST_F(ScanTest, WhatWasEmptiedIsWrittenAgainAsFast) {
  put_numbers(0, kNumbers);
  erase_numbers(0, kNumbers);
  const auto before = steps();
  for (int i = 0; i < kNumbers; ++i) {
    put_numbers(i, i + 1);
    ASSERT_EQ(first(numbered(i) + '\0'), "");
  }
  EXPECT_LT(steps() - before, 2UL * kNumbers * EmptyRanges::kStepsMin);
}

TEST_F(ScanTest, FilesThatCameAndWentDoNotSlowAListing) {
  put_numbers(0, kNumbers);
  erase_numbers(0, kNumbers);
  const auto before = steps();
  constexpr int kListings = 500;
  for (int i = 0; i < kListings; ++i) {
    const int name = i * 7919 % kNumbers;
    put_numbers(name, name + 1);
    ASSERT_EQ(first("queue"), numbered(name));
    ASSERT_EQ(first(numbered(name) + '\0'), "");
    erase_numbers(name, name + 1);
  }
  // The count depends on how soon RocksDB merges the deleted records away. Without the ranges it is 2,000,000.
  EXPECT_LT(steps() - before, kNumbers + 4UL * kListings * EmptyRanges::kStepsMin);
}

TEST_F(ScanTest, WhoMustNotWaitDoesNotStepOverThousands) {
  put_numbers(0, kNumbers);
  erase_numbers(0, kNumbers - 1);
  std::string found;
  const auto look = [&](const RecordView& view) { found = first_in(view, "queue"); };
  const auto before = steps();
  EXPECT_FALSE(engine->look_in_memory(look));
  EXPECT_LT(steps() - before, kNumbers / 4);
  EXPECT_EQ(first("queue"), numbered(kNumbers - 1));
  EXPECT_TRUE(engine->look_in_memory(look)) << "the range is known now";
  EXPECT_EQ(found, numbered(kNumbers - 1));
}

TEST_F(ScanTest, ViewFromBeforeTheDeletionShowsWhatWasThere) {
  put_numbers(0, kNumbers);
  const auto view = engine->snapshot();
  erase_numbers(0, kNumbers);
  EXPECT_EQ(first("queue"), "");
  RecordEngine::Look look = [](const RecordView& seen) { EXPECT_EQ(pairs_in(seen).size(), kNumbers); };
  EXPECT_TRUE(engine->look_at(*view, look));
}

/// Few records among many deleted ones, all over the range: ranges are noted, cut and joined all the time.
TEST_F(ScanTest, ShowsWhatSingleReadsShowWhileOthersWrite) {
  put_numbers(0, kNumbers);
  erase_numbers(0, kNumbers);
  std::atomic<bool> done = false;
  const auto write_some = [&](unsigned seed) {
    std::mt19937 chance(seed);
    std::deque<int> kept;
    for (int i = 0; !done; ++i) {
      kept.push_back(static_cast<int>(chance() % kNumbers));
      put_numbers(kept.back(), kept.back() + 1, std::to_string(i));
      if (kept.size() <= 20) continue;
      erase_numbers(kept.front(), kept.front() + 1);
      kept.pop_front();
    }
  };
  std::thread writers[] = {std::thread(write_some, 1), std::thread(write_some, 2)};
  std::thread other([&] { compare_scans(3, 150); });
  compare_scans(4, 150);
  other.join();
  done = true;
  for (auto& writer : writers) writer.join();
}

}  // namespace chordfs
