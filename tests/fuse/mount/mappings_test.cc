#include "fuse/mount/caller/mappings.h"

#include <gtest/gtest.h>

namespace chordfs::mount {
namespace {

TEST(Mappings, OnlySharedOnesOfThisMountCount) {
  const auto files = parse_mappings(
      "7f00-7f01 rw-s 00000000 00:2a 18446744073709551615       /mnt/large\n"
      "7f01-7f02 rw-p 00000000 00:2a 2 /mnt/private\n"
      "7f02-7f03 r--s 00000000 00:2a 3 /mnt/read-only\n"
      "7f03-7f04 rw-s 00000000 00:42 4 /other/file\n"
      "\n"
      "7f04-7f05 rwxs 0000f000 00:2a 10 /mnt/a name (deleted)",
      "0:42");
  EXPECT_EQ(files.shared, (std::set<Ino>{3, 10, UINT64_MAX}));
  EXPECT_EQ(files.writable, (std::set<Ino>{10, UINT64_MAX}));
}

}  // namespace
}  // namespace chordfs::mount
