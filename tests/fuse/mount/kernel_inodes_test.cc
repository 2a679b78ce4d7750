// What a mount knows of its kernel's references, and does about inodes that lose their last name.
#include "fuse/mount/kernel/kernel_inodes.h"

#include <gtest/gtest.h>

#include "tests/fuse/fs/mounts.h"

namespace chordfs::mount {

/// A kernel on `b`; a program on `a` has the file open, so that it is an orphan once it is removed.
class KernelInodesTest : public FileSystemTest {
 protected:
  using Removed = std::vector<KernelInodes::Removed>;
  void SetUp() override {
    a.save(root, "f", "contents");
    file = a.ino(root, "f");
    opened = a.open(file);
    inodes.start(
        [this](Removed names) -> awaitable<void> {
          for (auto& name : names) {
            if (!in_use) inodes.forgotten(name.ino, 1);
            removed.push_back(std::move(name));
          }
          co_return;
        },
        [](Ino) { return false; });
    inodes.looked_up(file, root, "f");
  }
  void TearDown() override {
    world.run(inodes.stop());
    FileSystemTest::TearDown();
  }
  void remove() {
    EXPECT_EQ(a.unlink(root, "f"), Errc::ok);
    world.run_for(2 * kLookForOrphansEvery);
  }
  /// Once the ring has forgotten who has opened it, and clears up after a change.
  bool is_there() {
    world.run_for(kSessionTtl + 1s);
    SetAttributes change;
    change.mode = 0755;
    EXPECT_TRUE(a.run(a.files().set_attributes(root, change)));
    return a.run(a.files().get_attributes(file)).has_value();
  }

  fs::Memos memos;
  KernelInodes inodes{b.client(), memos};
  Ino file = 0;
  Handle opened = 0;
  bool in_use = false;
  Removed removed;
};

TEST_F(KernelInodesTest, AreCountedAsTheKernelDoes) {
  inodes.looked_up(file, root, "f");
  inodes.forgotten(file, 1);
  EXPECT_TRUE(inodes.refers_to(file));
  inodes.forgotten(file, 1);
  EXPECT_FALSE(inodes.refers_to(file));
  a.close(opened);
}

TEST_F(KernelInodesTest, WhatIsOnlyRememberedGoes) {
  remove();
  EXPECT_EQ(removed, (Removed{{file, {root, "f"}}}));
  EXPECT_FALSE(inodes.refers_to(file));
  a.close(opened);
  EXPECT_FALSE(is_there());
}

TEST_F(KernelInodesTest, WhatIsInUseStaysUntilTheKernelForgetsIt) {
  in_use = true;
  remove();
  a.close(opened);
  EXPECT_TRUE(is_there());
  inodes.forgotten(file, 1);
  EXPECT_FALSE(is_there());
}

TEST_F(KernelInodesTest, AreRemovedUnderTheNameThatTheyHaveByNow) {
  EXPECT_EQ(b.rename(root, "f", root, "g"), Errc::ok);
  inodes.renamed({root, "f"}, {root, "g"});
  EXPECT_EQ(a.rename(root, "g", root, "f"), Errc::ok);
  remove();
  EXPECT_EQ(removed, (Removed{{file, {root, "g"}}}));
  a.close(opened);
}

TEST_F(KernelInodesTest, AnotherThatStandsThereByNowIsLeftAlone) {
  in_use = true;
  EXPECT_EQ(a.unlink(root, "f"), Errc::ok);
  a.save(root, "f", "another");
  inodes.looked_up(a.ino(root, "f"), root, "f");
  world.run_for(2 * kLookForOrphansEvery);
  EXPECT_TRUE(removed.empty());
  a.close(opened);
  EXPECT_TRUE(is_there());
}

}  // namespace chordfs::mount
