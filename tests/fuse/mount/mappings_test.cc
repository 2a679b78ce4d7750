#include "fuse/mount/caller/mappings.h"

#include <gtest/gtest.h>
#include <unistd.h>

namespace chordfs::mount {
namespace {

TEST(Mappings, OnlySharedWritableOnesOfThisMountCount) {
  MappedFiles files;
  add_mapped_files(
      "7f00-7f01 rw-s 00000000 00:2a 18446744073709551615       /mnt/large\n"
      "7f01-7f02 rw-p 00000000 00:2a 2 /mnt/private\n"
      "7f02-7f03 r--s 00000000 00:2a 3 /mnt/read-only\n"
      "7f03-7f04 rw-s 00000000 00:42 4 /other/file\n"
      "\n"
      "7f04-7f05 rwxs 0000f000 00:2a 10 /mnt/a name (deleted)",
      "0:42", files);
  EXPECT_EQ(files.inodes, (std::set<Ino>{10, UINT64_MAX}));
}

TEST(Mappings, AProcessOfAnotherNamespaceLeavesTheListIncomplete) {
  const auto self = static_cast<std::uint32_t>(getpid());
  EXPECT_TRUE(files_mapped_by({self}, "0:42").is_complete);
  EXPECT_FALSE(files_mapped_by({self, 0}, "0:42").is_complete);
}

}  // namespace
}  // namespace chordfs::mount
