#include "fuse/fs/cache/lookups.h"

#include <gtest/gtest.h>

namespace chordfs::fs {
namespace {

constexpr Ino kDir = 7, kFile = 8;

TEST(Lookups, FetchAPageFromTheSecondUnknownNameOn) {
  Lookups lookups;
  EXPECT_FALSE(lookups.unknown(kDir));
  EXPECT_FALSE(lookups.unknown(kDir + 1)) << "in another directory";
  const auto page = lookups.unknown(kDir);
  ASSERT_TRUE(page);
  EXPECT_EQ(page->after, 0);
  EXPECT_EQ(page->entries, kEntriesFirst);
  EXPECT_EQ(page->contents_max, 0) << "nothing was opened";
}

TEST(Lookups, FetchAtOnceWhereAProgramGoesThroughAllDirectories) {
  constexpr Ino kParent = 3;
  Lookups lookups;
  EXPECT_FALSE(lookups.unknown(kDir, kParent));
  EXPECT_FALSE(lookups.unknown(kDir + 1, kParent));
  EXPECT_TRUE(lookups.unknown(kDir + 2, kParent));
  EXPECT_FALSE(lookups.unknown(kDir + 3, kParent + 1)) << "elsewhere";
}

TEST(Lookups, GoOnAfterTheLastPageWithALargerOne) {
  Lookups lookups;
  for (int i = 0; i < kUnknownFirst; ++i) lookups.unknown(kDir);
  lookups.fetched(kDir, kEntriesFirst, 99, false);
  EXPECT_FALSE(lookups.unknown(kDir));
  const auto page = lookups.unknown(kDir);
  ASSERT_TRUE(page);
  EXPECT_EQ(page->after, 99);
  EXPECT_EQ(page->entries, 2 * kEntriesFirst);
}

TEST(Lookups, WantContentsWhereProgramsOpenWhatTheyFind) {
  Lookups lookups;
  lookups.unknown(kDir);
  lookups.found(kDir, kFile, false);
  lookups.opened(kFile + 1);
  lookups.opened(kFile);
  const auto page = lookups.unknown(kDir);
  ASSERT_TRUE(page);
  EXPECT_EQ(page->contents_max, kContentsPerPage);
}

/// How many pages of a directory that was fetched once are fetched again for a thousand unknown names.
int pages_again(bool of_use) {
  Lookups lookups;
  for (int i = 0; i < kUnknownFirst; ++i) lookups.unknown(kDir);
  lookups.fetched(kDir, kEntriesFirst, 0, true);
  int pages = 0;
  for (int i = 0; i < 1000; ++i) {
    if (of_use) lookups.found(kDir, kFile, true);
    if (!lookups.unknown(kDir)) continue;
    ++pages;
    lookups.fetched(kDir, kEntriesFirst, 0, true);
  }
  return pages;
}

TEST(Lookups, FetchAgainOnlyWhatIsOfUse) {
  EXPECT_EQ(pages_again(true), 1000 / kUnknownFirst);
  EXPECT_LT(pages_again(false), 10) << "other mounts change the directory all the time";
}

TEST(LookupsOfAWalk, BringContentsAtOnceIfFilesWereOpenedNextDoor) {
  Lookups lookups;
  for (const Ino dir : {10, 11}) lookups.unknown(dir, 5);
  EXPECT_EQ(lookups.unknown(12, 5)->contents_max, 0);
  lookups.found(12, 100, true);
  lookups.opened(100);
  EXPECT_EQ(lookups.unknown(13, 5)->contents_max, kContentsPerPage);
}

}  // namespace
}  // namespace chordfs::fs
