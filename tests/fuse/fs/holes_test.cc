#include "tests/fuse/fs/mounts.h"

namespace chordfs {
namespace {

constexpr std::uint64_t kWholeBlock = 4096;

class HolesTest : public FileSystemTest {
 protected:
  std::optional<std::uint64_t> seek(Handle handle, std::uint64_t offset, Seek what) {
    auto found = a.run(a.files().seek(handle, offset, what));
    EXPECT_TRUE(found) << found.error().text();
    return found.value_or(std::nullopt);
  }
};

TEST_F(HolesTest, GoingThroughAFileOfManyPiecesAsksAFewTimes) {
  constexpr std::uint64_t kPieces = 3000;
  auto handle = a.create(root, "f");
  for (std::uint64_t i = 0; i < kPieces; ++i) a.write(handle, 4 * i * kWholeBlock, std::string(kWholeBlock, 'x'));
  a.flush(handle);
  const auto before = calls("query");
  std::uint64_t at = 0;
  for (std::uint64_t i = 0; i < kPieces; ++i) {
    ASSERT_EQ(seek(handle, at, Seek::data), 4 * i * kWholeBlock);
    ASSERT_EQ(seek(handle, 4 * i * kWholeBlock, Seek::hole), at = (4 * i + 1) * kWholeBlock);
  }
  EXPECT_FALSE(seek(handle, at, Seek::data));
  EXPECT_LE(calls("query") - before, 10);
  a.close(handle);
}

TEST_F(HolesTest, WhatIsWrittenMeanwhileIsFound) {
  auto handle = a.create(root, "f");
  a.write(handle, 100 * kWholeBlock, "x");
  EXPECT_EQ(seek(handle, 0, Seek::data), 100 * kWholeBlock);
  a.write(handle, 50 * kWholeBlock, "x");
  EXPECT_EQ(seek(handle, 0, Seek::data), 50 * kWholeBlock);
  EXPECT_EQ(seek(handle, 50 * kWholeBlock, Seek::hole), 51 * kWholeBlock);
  a.close(handle);
}

TEST_F(HolesTest, ASmallFileIsDataUpToItsEnd) {
  auto handle = a.create(root, "f");
  a.write(handle, 0, "hello");
  EXPECT_EQ(seek(handle, 0, Seek::hole), 5);
  EXPECT_EQ(seek(handle, 2, Seek::data), 2);
  EXPECT_FALSE(seek(handle, 5, Seek::data));
  a.close(handle);
}

}  // namespace
}  // namespace chordfs
