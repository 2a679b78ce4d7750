#include "fuse/mount/disk_cache/cache_directory.h"

#include <gtest/gtest.h>
#include <sys/stat.h>

#include <fstream>

#include "tests/daemon/store/temporary_directory.h"

namespace chordfs::mount {
namespace {

namespace stdfs = std::filesystem;
constexpr std::uint32_t kChunk = fs::DiskCache::kChunkBytes, kLength = 10 * kChunk + 100;
constexpr std::uint64_t kSize = 4U << 20;

fs::BlockRange block(int number) {
  return {std::to_string(number), kLength, 7, 0, kLength};
}

fs::BlockRange chunks(std::uint32_t first, std::uint32_t count) {
  auto range = block(1);
  range.from = first * kChunk;
  range.length = std::min(count * kChunk, kLength - range.from);
  return range;
}

Bytes bytes_of(const fs::BlockRange& range) {
  std::string bytes;
  for (auto at = range.from; at < range.from + range.length; ++at)
    bytes.push_back(static_cast<char>(at / 7 + static_cast<unsigned char>(range.block.back())));
  return Bytes::take(std::move(bytes));
}

class CacheDirectoryTest : public testing::Test {
 protected:
  stdfs::path parent() const { return top_.path() / "cache"; }
  CacheDirectory open(std::string ring = "ring") const {
    CacheDirectory directory(parent(), kSize, std::move(ring));
    directory.create();
    return directory;
  }
  CacheDirectory& cache() { return cache_; }
  void store(const fs::BlockRange& range) { ASSERT_TRUE(cache_.write(range, bytes_of(range))); }
  bool has(const fs::BlockRange& range, std::int64_t now = 0) const {
    const auto found = cache_.read(range, now);
    EXPECT_TRUE(found.value_or(bytes_of(range)) == bytes_of(range));
    return found.has_value();
  }
  std::vector<stdfs::path> files() const {
    std::vector<stdfs::path> found;
    for (const auto& entry : stdfs::recursive_directory_iterator(parent()))
      if (entry.is_regular_file()) found.push_back(entry.path());
    return found;
  }
  std::uint64_t bytes_used() const {
    std::uint64_t bytes = 0;
    for (const auto& entry : stdfs::recursive_directory_iterator(parent()))
      if (struct stat status{}; stat(entry.path().c_str(), &status) == 0)
        bytes += static_cast<std::uint64_t>(status.st_blocks) * 512;
    return bytes;
  }

 private:
  TemporaryDirectory top_;
  CacheDirectory cache_ = open();
};

TEST_F(CacheDirectoryTest, FindsAnyChunksThatWereStored) {
  store(chunks(2, 2));
  store(chunks(4, 1));
  store(chunks(10, 1));
  EXPECT_TRUE(has(chunks(3, 2)));
  EXPECT_TRUE(has(chunks(10, 1)));
  EXPECT_FALSE(has(chunks(1, 2)));
  EXPECT_FALSE(has(block(1)));
  store(block(1));
  EXPECT_TRUE(has(chunks(0, 5)));
}

TEST_F(CacheDirectoryTest, OutlivesItsProcessAndKeepsRingsAndChecksumsApart) {
  store(block(1));
  EXPECT_TRUE(open().read(block(1), 0));
  EXPECT_FALSE(open("another").read(block(1), 0));
  auto other = block(1);
  ++other.block_crc;
  EXPECT_FALSE(has(other));
}

TEST_F(CacheDirectoryTest, DamageAnywhereIsAMissUntilTheBlockIsStoredAgain) {
  for (const std::uint32_t offset : {0U, 5 * kChunk, kLength - 1, kLength, kLength + 43}) {
    store(block(1));
    ASSERT_TRUE(has(block(1)));
    std::fstream file(files().at(0), std::ios::in | std::ios::out | std::ios::binary);
    const auto byte = file.seekg(offset).get();
    file.seekp(offset).put(static_cast<char>(~byte)).flush();
    EXPECT_FALSE(has(block(1))) << offset;
  }
  stdfs::resize_file(files().at(0), kLength);
  EXPECT_FALSE(has(block(1)));
}

TEST_F(CacheDirectoryTest, AHoleIsAMissAlsoWhereZerosHaveTheChecksumZero) {
  constexpr std::uint32_t kUnluckySeed = 0x13d67d0a, kLongBlock = 1U << 31;
  ASSERT_EQ(crc32c(std::string(kChunk, '\0'), kUnluckySeed), 0U);
  fs::BlockRange hole{"1", kLongBlock, 0, 1, kChunk};
  while (hole.from % kChunk != 0 || hole.from >= kLongBlock - kChunk) {
    std::string key = "ring1";
    append_u32(key, hole.block_length);
    append_u32(key, ++hole.block_crc);
    hole.from = kUnluckySeed - crc32c(key);
  }
  auto next = hole;
  next.from += kChunk;
  store(next);
  EXPECT_TRUE(has(next));
  EXPECT_FALSE(has(hole));
}

TEST_F(CacheDirectoryTest, TheFileOfAnotherBlockIsAMiss) {
  store(block(1));
  store(block(2));
  const auto both = files();
  stdfs::rename(both.at(0), parent() / "spare");
  stdfs::rename(both.at(1), both.at(0));
  stdfs::rename(parent() / "spare", both.at(1));
  EXPECT_FALSE(has(block(1)));
  EXPECT_FALSE(has(block(2)));
}

TEST_F(CacheDirectoryTest, StaysWithinItsSizeAcrossRestarts) {
  for (int number = 0; number < 400; ++number) {
    if (number % 50 == 0) cache() = open();
    store(block(number));
    ASSERT_LE(bytes_used(), kSize) << number;
  }
  EXPECT_GE(bytes_used(), kSize * 3 / 4);
}

TEST_F(CacheDirectoryTest, EvictsWhatWasUsedLeastRecently) {
  for (int number = 0; number < 60; ++number) store(block(number));
  for (const auto& file : files()) stdfs::last_write_time(file, stdfs::last_write_time(file) - std::chrono::hours(1));
  ASSERT_TRUE(has(block(0)));
  for (int number = 60; number < 120; ++number) store(block(number));
  EXPECT_TRUE(has(block(0)));
  EXPECT_TRUE(has(block(60)));
  EXPECT_LT(files().size(), 100U);
}

TEST_F(CacheDirectoryTest, ComesBackAfterItWasEmptied) {
  store(block(1));
  for (const auto& removed : {files().at(0).parent_path().parent_path(), parent()}) {
    stdfs::remove_all(removed);
    EXPECT_FALSE(has(block(1)));
    store(block(1));
    EXPECT_TRUE(has(block(1)));
  }
}

TEST_F(CacheDirectoryTest, IsPrivateOrNotUsed) {
  store(block(1));
  const auto own = files().at(0).parent_path().parent_path();
  for (const auto& path : {own, files().at(0)})
    EXPECT_EQ(stdfs::status(path).permissions() & ~stdfs::perms::owner_all, stdfs::perms::none) << path;
  stdfs::permissions(own, stdfs::perms::others_all, stdfs::perm_options::add);
  EXPECT_FALSE(has(block(1)));
  EXPECT_EQ(cache().write(block(2), bytes_of(block(2))).code(), Errc::not_permitted);
}

TEST_F(CacheDirectoryTest, FollowsNoSymbolicLinkInThePlaceOfItsDirectory) {
  store(block(1));
  const auto own = files().at(0).parent_path().parent_path();
  stdfs::rename(own, parent() / "elsewhere");
  stdfs::create_directory_symlink("elsewhere", own);
  EXPECT_FALSE(has(block(1)));
  EXPECT_FALSE(cache().write(block(2), bytes_of(block(2))));
}

}  // namespace
}  // namespace chordfs::mount
