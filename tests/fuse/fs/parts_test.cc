// The small pure parts: Lru, ReadAhead.
#include <gtest/gtest.h>

#include "fuse/fs/cache/read_ahead.h"
#include "proto/base/lru.h"

namespace chordfs::fs {

namespace {
TEST(Lru, ForgetsWhatWasNotUsedForLongest) {
  Lru<int, int> lru(2);
  lru.put(1, 10);
  lru.put(2, 20);
  EXPECT_EQ(*lru.find(1), 10);
  lru.put(3, 30);
  EXPECT_EQ(lru.find(2), nullptr);
  EXPECT_NE(lru.find(1), nullptr);
}

TEST(Lru, CountsCosts) {
  Lru<int, int> lru(10);
  lru.put(1, 0, 6);
  lru.put(2, 0, 6);
  EXPECT_FALSE(lru.contains(1));
  lru.put(2, 0, 3);
  EXPECT_EQ(lru.cost(), 3);
  lru.put(3, 0, 11);
  EXPECT_EQ(lru.size(), 0);
}

constexpr std::uint64_t kStep = 128 << 10;
constexpr std::uint64_t kLarge = 1 << 30;

TEST(ReadAhead, GrowsWhileTheFileIsReadInOrder) {
  ReadAhead ahead;
  EXPECT_EQ(ahead.read(0, kStep, kLarge).to, 0);
  std::uint64_t reached = 0, tasks = 0;
  for (std::uint64_t at = kStep; at < 64 * kStep; at += kStep) {
    auto advice = ahead.read(at, at + kStep, kLarge);
    EXPECT_TRUE(advice.whole_blocks);
    if (advice.from == advice.to) continue;
    if (reached > 0) EXPECT_EQ(advice.from, reached);
    EXPECT_GE(advice.from, at + kStep);
    EXPECT_LE(advice.to, at + kStep + kReadAheadBytesMax);
    reached = advice.to;
    ++tasks;
  }
  EXPECT_GE(reached, 64 * kStep + kReadAheadBytesMax / 2);
  EXPECT_LT(tasks, 20);
}

TEST(ReadAhead, StaysBackAtRandom) {
  ReadAhead ahead;
  for (std::uint64_t i = 1; i < 20; ++i) {
    auto at = i * 7 % 20 * (50 << 20);
    auto advice = ahead.read(at, at + 4096, kLarge);
    EXPECT_FALSE(advice.whole_blocks);
    EXPECT_EQ(advice.from, advice.to);
  }
}

TEST(ReadAhead, SmallReadsThatAreMerelyNearBeginNoStream) {
  ReadAhead ahead;
  for (const std::uint64_t page : {1000, 1100, 1010, 1200})
    EXPECT_FALSE(ahead.read(page * 4096, (page + 1) * 4096, kLarge).whole_blocks);
}

TEST(ReadAhead, SmallAdjacentReadsAfterASeekBeginAStream) {
  ReadAhead ahead;
  ahead.read(0, 4096, kLarge);
  std::uint64_t at = 50 << 20;
  for (const auto end = at + kBytesAfterSeek - 4096; at < end; at += 4096)
    EXPECT_FALSE(ahead.read(at, at + 4096, kLarge).whole_blocks) << "this may be one record";
  EXPECT_TRUE(ahead.read(at, at + 4096, kLarge).whole_blocks);
}

TEST(ReadAhead, ARandomReadInPartsBeginsNoStream) {
  ReadAhead ahead;
  ahead.read(0, kStep, kLarge);
  std::uint64_t at = 50 << 20;
  for (int part = 0; part < kRequestsAfterSeek; ++part, at += kStep)
    EXPECT_FALSE(ahead.read(at, at + kStep, kLarge).whole_blocks);
  EXPECT_GT(ahead.read(at, at + kStep, kLarge).to, at + kStep) << "this one goes on in order";
}

TEST(ReadAhead, StaysBackAtRandomHoweverMuchIsRead) {
  EXPECT_TRUE(ReadAhead().read(0, kStep, kLarge).whole_blocks) << "perhaps the beginning of more";
  ReadAhead ahead;
  EXPECT_FALSE(ahead.read(50 << 20, (50 << 20) + kStep, kLarge).whole_blocks) << "a server opens a file for each range";
  for (std::uint64_t i = 2; i < 20; ++i) {
    const auto at = i * 7 % 20 * (50 << 20);
    EXPECT_FALSE(ahead.read(at, at + kStep, kLarge).whole_blocks);
  }
}

TEST(ReadAhead, StopsAtTheEnd) {
  ReadAhead ahead;
  ahead.read(0, kStep, 3 * kStep);
  auto advice = ahead.read(kStep, 2 * kStep, 3 * kStep);
  EXPECT_EQ(advice.from, 2 * kStep);
  EXPECT_EQ(advice.to, 3 * kStep);
}
}  // namespace

}  // namespace chordfs::fs
