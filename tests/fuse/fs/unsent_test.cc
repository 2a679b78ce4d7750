#include "fuse/fs/cache/unsent.h"

#include <gtest/gtest.h>

#include "tools/sim/world/rng.h"

namespace chordfs::fs {

namespace {
/// The bytes [0, size) as a reader sees them over zeros.
std::string seen(const Unsent& unsent, std::size_t size) {
  std::string bytes(size, '\0');
  for (const auto& patch : unsent.patches(0, size)) bytes.replace(patch.offset, patch.bytes.size(), patch.bytes.view());
  return bytes;
}

TEST(Unsent, LaterWriteCoversEarlier) {
  Unsent unsent;
  unsent.write(0, "aaaaaaaa");
  unsent.write(2, "bbb");
  unsent.write(7, "cc");
  EXPECT_EQ(seen(unsent, 9), "aabbbaacc");
  EXPECT_EQ(unsent.bytes(), 9);
  EXPECT_EQ(unsent.end(), 9);
}

TEST(Unsent, LinesOfAContendedFileAreSealedEarly) {
  for (const bool is_contended : {false, true}) {
    Unsent unsent;
    unsent.note_contention(true);
    for (int commit = 0; commit < (is_contended ? 3 : 100); ++commit) unsent.note_contention(false);
    std::size_t blocks = 0;
    for (const std::string line(128, 'x'); unsent.end() < kWriteBlockBytes; blocks += unsent.seal_full().size())
      unsent.write(unsent.end(), line);
    EXPECT_EQ(blocks, is_contended ? 4 : 1);
  }
}

TEST(Unsent, FlushIsSupersededUntilEitherVersionIsCommitted) {
  for (const bool commits_old : {true, false}) {
    Unsent unsent;
    unsent.write(0, "aaaaaaaa");
    unsent.begin_flush();
    const auto old = unsent.sealed(unsent.seal_all());
    unsent.write(2, "bbb");
    EXPECT_FALSE(unsent.was_superseded());
    const auto both = unsent.sealed(unsent.seal_all());
    EXPECT_TRUE(unsent.was_superseded());
    unsent.write(3, "c");
    unsent.seal_all();
    unsent.forget(commits_old ? old : both);
    EXPECT_FALSE(unsent.was_superseded());
  }
}

TEST(Unsent, NothingIsSealedUnaskedWhileAFlushIsSuperseded) {
  Unsent unsent;
  const std::string block(kWriteBlockBytes, 'a');
  unsent.write(0, "old");
  unsent.begin_flush();
  unsent.write(0, block);
  EXPECT_EQ(unsent.seal_full().size(), 1);
  const auto replacement = unsent.sealed(unsent.seal_all());
  unsent.write(0, block);
  EXPECT_TRUE(unsent.seal_full().empty());
  unsent.forget(replacement);
  EXPECT_EQ(unsent.seal_full().size(), 1);
}

TEST(Unsent, WhatReplacesAcknowledgedBytesIsOwed) {
  Unsent unsent;
  unsent.write(0, "acknowledged");
  unsent.seal_all();
  unsent.acknowledged();
  unsent.write(0, "not acknowledged");
  unsent.seal_all();
  EXPECT_TRUE(unsent.owes());
}

TEST(Unsent, AReplacementIsOwedOnlyUntilTheAcknowledgedBytesAreCommitted) {
  Unsent unsent;
  const auto write = [&](std::string_view bytes) {
    unsent.write(0, bytes);
    return unsent.sealed(unsent.seal_all());
  };
  const auto older = write("older");
  const auto acknowledged = write("acked");
  unsent.acknowledged();
  write("newer");
  unsent.forget(older);
  EXPECT_TRUE(unsent.owes());
  unsent.forget(acknowledged);
  EXPECT_FALSE(unsent.owes());
  EXPECT_EQ(unsent.bytes(), 5U);
}

TEST(Unsent, WriteAcrossTwoPiecesAndTheirGap) {
  Unsent unsent;
  unsent.write(0, "aaa");
  unsent.write(6, "ccc");
  EXPECT_FALSE(unsent.covers(0, 9));
  unsent.write(2, "bbbbb");
  EXPECT_EQ(seen(unsent, 9), "aabbbbbcc");
  EXPECT_EQ(unsent.bytes(), 9);
  EXPECT_TRUE(unsent.covers(0, 9));
}

TEST(Unsent, AppendsBecomeOnePiece) {
  Unsent unsent;
  for (int i = 0; i < 1000; ++i) unsent.write(static_cast<std::uint64_t>(i), "x");
  unsent.seal_all();
  EXPECT_EQ(unsent.sealed(1).size(), 1);
}

TEST(Unsent, SequentialDataIsSealedBlockByBlock) {
  Unsent unsent;
  std::string part(kWriteBlockBytes / 8, 'x');
  std::size_t blocks = 0;
  for (std::uint64_t i = 0; i < 20; ++i) {
    unsent.write(i * part.size(), part);
    for (const auto& upload : unsent.seal_full()) {
      EXPECT_EQ(upload->contents.size(), kWriteBlockBytes);
      ++blocks;
    }
  }
  EXPECT_EQ(blocks, 2);
  EXPECT_EQ(unsent.bytes(), 20 * part.size());
}

TEST(Unsent, ALongStreamGetsLargerBlocksUntilAWriteGoesElsewhere) {
  Unsent unsent;
  const std::string part(kWriteBlockBytes, 'x');
  std::vector<std::size_t> sizes;
  const auto write = [&](std::uint64_t offset) {
    unsent.write(offset, part);
    for (const auto& upload : unsent.seal_full()) sizes.push_back(upload->contents.size());
  };
  for (std::uint64_t at = 0; at < kLongStreamBytes + 2 * kStreamBlockBytes; at += part.size()) write(at);
  write(10 * kLongStreamBytes);
  std::vector expected(kLongStreamBytes / kWriteBlockBytes, kWriteBlockBytes);
  expected.insert(expected.end(), {kStreamBlockBytes, kStreamBlockBytes, kWriteBlockBytes});
  EXPECT_EQ(sizes, expected);
}

TEST(Unsent, ACodedStreamFillsTheLargestBlocksWithWritesOfAnySize) {
  const std::string part(kWriteBlockBytes, 'x');
  const std::vector<std::vector<std::size_t>> cycles{{kWriteBlockBytes}, {1'000'000}, {10'240}, {1, kWriteBlockBytes}};
  for (const auto& sizes : cycles) {
    Unsent unsent;
    unsent.set_stream_block_bytes(kCodedStreamBlockBytes);
    std::vector<std::size_t> blocks;
    std::uint64_t end = 0;
    for (std::size_t i = 0; end < 3 * kLongStreamBytes; end += sizes[i++ % sizes.size()]) {
      unsent.write(end, std::string_view(part).substr(0, sizes[i % sizes.size()]));
      for (const auto& upload : unsent.seal_full())
        if (end > kLongStreamBytes) blocks.push_back(upload->contents.size());
    }
    EXPECT_TRUE(unsent.covers(0, end));
    ASSERT_FALSE(blocks.empty());
    EXPECT_GT(std::ranges::min(blocks), kBlockBytesMax - sizes.back());
    EXPECT_LE(std::ranges::max(blocks), kBlockBytesMax);
  }
}

TEST(Unsent, AWriteThatDoesNotFitBeginsTheNextBlock) {
  Unsent unsent;
  unsent.set_stream_block_bytes(kCodedStreamBlockBytes);
  const std::string small(kPageBytes, 'x');
  std::uint64_t end = 0;
  for (; end < kLongStreamBytes + kBlockBytesMax - small.size(); end += small.size()) {
    unsent.write(end, small);
    unsent.seal_full();
  }
  unsent.write(end, small + small);
  const auto sealed = unsent.seal_full();
  ASSERT_EQ(sealed.size(), 1);
  EXPECT_EQ(sealed[0]->contents.size(), kBlockBytesMax - small.size());
  EXPECT_EQ(unsent.bytes(), end + 2 * small.size());
}

TEST(Unsent, ScatteredWritesShareABlock) {
  Unsent unsent;
  std::string part(4096, 'x');
  std::vector<std::shared_ptr<Upload>> uploads;
  for (std::uint64_t i = 0; uploads.empty(); ++i) {
    unsent.write(i * 3 * part.size(), part);
    uploads = unsent.seal_full();
  }
  ASSERT_EQ(uploads.size(), 1);
  EXPECT_EQ(uploads[0]->contents.size(), kBlockBytesMax);
  EXPECT_EQ(unsent.sealed(~0ull).size(), kBlockBytesMax / part.size());
}

TEST(Unsent, ManyTinyWritesAreSealedByNumber) {
  Unsent unsent;
  std::vector<std::shared_ptr<Upload>> uploads;
  for (std::uint64_t i = 0; uploads.empty() && i <= kDirtyPiecesMax; ++i) {
    unsent.write(i * 2, "x");
    uploads = unsent.seal_full();
  }
  EXPECT_EQ(uploads.size(), 1);
}

TEST(Unsent, ForgetsOnlyWhatWasCommitted) {
  Unsent unsent;
  unsent.write(0, "aaaaaaaaaa");
  auto committed = unsent.sealed(unsent.seal_all());
  unsent.write(2, "bb");
  unsent.write(6, "cc");
  unsent.seal_all();
  unsent.write(8, "d");
  unsent.forget(committed);
  EXPECT_EQ(seen(unsent, 10), std::string("\0\0bb\0\0ccd\0", 10));
  EXPECT_EQ(unsent.bytes(), 5);
}

TEST(Unsent, SealedPieceThatWasSplitIsForgottenWhole) {
  Unsent unsent;
  unsent.write(0, "aaaaaaaaaa");
  auto committed = unsent.sealed(unsent.seal_all());
  unsent.write(4, "bb");
  unsent.seal_all();
  EXPECT_EQ(unsent.sealed(~0ull).size(), 3);
  unsent.forget(committed);
  EXPECT_EQ(unsent.sealed(~0ull).size(), 1);
}

TEST(Unsent, TruncateCutsBothLayers) {
  Unsent unsent;
  unsent.write(0, "aaaaaaaaaa");
  unsent.seal_all();
  unsent.write(3, "bbbb");
  unsent.truncate(5);
  EXPECT_EQ(seen(unsent, 8), std::string("aaabb\0\0\0", 8));
  EXPECT_EQ(unsent.end(), 5);
  unsent.clear();
  EXPECT_TRUE(unsent.empty());
  EXPECT_EQ(unsent.bytes(), 0);
}

TEST(Unsent, BehavesAsAnArray) {
  constexpr std::size_t kSize = 3000;
  Rng rng(7);
  Unsent unsent;
  std::string expected(kSize, '\0');
  std::string present(kSize, '\0');
  for (int step = 0; step < 5000; ++step) {
    auto what = rng.below(20);
    auto offset = rng.below(kSize);
    if (what == 0) {
      unsent.truncate(offset);
      expected.replace(offset, kSize, kSize - offset, '\0');
      present.replace(offset, kSize, kSize - offset, '\0');
    } else if (what <= 2) {
      unsent.seal_all();
    } else {
      std::string bytes(1 + rng.below(std::min<std::uint64_t>(200, kSize - offset)), static_cast<char>(1 + step % 120));
      unsent.write(offset, bytes);
      expected.replace(offset, bytes.size(), bytes);
      present.replace(offset, bytes.size(), bytes.size(), '\1');
    }
    ASSERT_EQ(seen(unsent, kSize), expected) << "step " << step;
    auto from = rng.below(kSize), to = from + rng.below(kSize - from);
    ASSERT_EQ(unsent.covers(from, to), present.substr(from, to - from).find('\0') == std::string::npos);
  }
}
}  // namespace

}  // namespace chordfs::fs
