// These tests compare the space that files take in blocks with their data.
#include "tests/fuse/fs/mounts.h"

namespace chordfs {
namespace {

class DeadBytes : public FileSystemTest {
 protected:
  static constexpr std::uint64_t kBlock = 1U << 20, kKept = 64U << 10, kBlocks = 12;

  void SetUp() override {
    a.save(root, "image", contents);
    image = a.ino(root, "image");
  }
  void expect_compacted(std::uint64_t other_bytes = 0) {
    world.run(world.runtime().sleep(10s));
    std::uint64_t stored = 0;
    for (const auto& [name, block] : ring.blocks()) stored += block.size();
    EXPECT_LE(stored - other_bytes, 2 * b.attr(image).allocated() + kBlock / 2);
    EXPECT_TRUE(b.load(image) == contents);
  }
  void punch_each_block(Allocate how) {
    for (std::uint64_t at = kKept; at < kBlocks * kBlock; at += kBlock) {
      const auto handle = a.open(image);
      ASSERT_TRUE(a.run(a.files().allocate(handle, at, kBlock - kKept, how)));
      a.close(handle);
      contents.replace(at, kBlock - kKept, kBlock - kKept, '\0');
    }
  }

  std::string contents = pattern(kBlocks * kBlock);
  Ino image = 0;
};

TEST_F(DeadBytes, OfPunchedHolesAreCompacted) {
  punch_each_block(Allocate::hole);
  expect_compacted();
}

TEST_F(DeadBytes, OfAFullRingAreCompactedOnceThereIsSpace) {
  ring.fault = [](std::string_view call) -> Result<void> {
    if (call == "put_block") return Error{Errc::disk_full, "injected"};
    return {};
  };
  punch_each_block(Allocate::hole);
  world.run_for(1s);
  ASSERT_EQ(ring.blocks().size(), kBlocks);
  ring.fault = nullptr;
  expect_compacted();
}

TEST_F(DeadBytes, OfZeroedRangesAreCompacted) {
  punch_each_block(Allocate::zero);
  expect_compacted();
}

TEST_F(DeadBytes, OfATruncationAreCompacted) {
  ASSERT_TRUE(a.resize(image, kKept));
  contents.resize(kKept);
  expect_compacted();
}

TEST_F(DeadBytes, OfASmallTruncatedFileAreCompacted) {
  for (const auto size : {kKept, std::uint64_t{5000}}) {
    ASSERT_TRUE(a.resize(image, size));
    world.run(world.runtime().sleep(10s));
  }
  ASSERT_EQ(ring.blocks().size(), 1U);
  EXPECT_EQ(ring.blocks().begin()->second.size(), 5000U);
}

TEST_F(DeadBytes, UnderACopyAreCompacted) {
  const auto holes = a.create(root, "holes"), handle = a.open(image);
  a.write(holes, kBlock - kKept - 1, "x");
  for (std::uint64_t at = kKept; at < kBlocks * kBlock; at += kBlock) {
    ASSERT_EQ(a.run(a.files().copy(holes, 0, handle, at, kBlock - kKept)).value_or(0), kBlock - kKept);
    contents.replace(at, kBlock - kKept, kBlock - kKept, '\0');
    contents[at + kBlock - kKept - 1] = 'x';
  }
  a.close(holes);
  a.close(handle);
  expect_compacted();
}

}  // namespace
}  // namespace chordfs
