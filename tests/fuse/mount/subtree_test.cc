#include "fuse/mount/kernel/subtree.h"

#include <gtest/gtest.h>

#include <map>
#include <vector>

#include "tests/fuse/fs/mounts.h"

namespace chordfs::mount {
namespace {

using SubtreeTest = FileSystemTest;

TEST_F(SubtreeTest, EveryLaterWorkerShowsTheSameTop) {
  const auto outer = a.make_directory(root, "outer").ino(), inner = a.make_directory(outer, "inner").ino();
  for (const auto& [path, top] : std::map<std::string, Ino>{{"/", root}, {"/outer", outer}, {"/outer/inner", inner}}) {
    std::vector<char> left(3 * fs::kSlabBytes);
    for (int worker = 0; worker < 3; ++worker) {
      auto memory = left;
      fs::Memos memos(memory);
      fs::Memo memo;
      const auto subtree =
          worker == 0 ? a.run(find_subtree(a.files(), memos, path, memo)).value() : inherit_subtree(memos, memo);
      EXPECT_EQ(subtree.inode_of(kRootIno), top) << path << ", worker " << worker;
      EXPECT_EQ(subtree.node_of(top), kRootIno);
      left = memory;
    }
  }
}

TEST_F(SubtreeTest, OnlyADirectoryCanBeTheTop) {
  a.make_file(root, "file");
  a.make(root, "link", wire::FILE_SYMLINK);
  fs::Memos memos;
  fs::Memo memo;
  for (const auto* path : {"/file", "/link", "/link/below"})
    EXPECT_EQ(a.run(find_subtree(a.files(), memos, path, memo)).code(), Errc::not_directory) << path;
}

}  // namespace
}  // namespace chordfs::mount
