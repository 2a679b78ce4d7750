#include "fuse/fs/cache/known_contents.h"

#include <gtest/gtest.h>

#include "proto/wire/limits.h"

namespace chordfs::fs {

namespace {
std::shared_ptr<MapPiece> in_blocks(std::uint64_t size, std::uint64_t from = 0, std::uint64_t to = kMapPieceBytes) {
  return std::make_shared<MapPiece>(MapPiece{.from = from, .to = to, .size = size});
}

TEST(KnownContents, TheRecordAnswersForEveryPiece) {
  KnownContents known;
  EXPECT_EQ(known.piece(0, 3), nullptr);
  const auto contents = std::make_shared<const std::string>("abc");
  known.remember(std::make_shared<MapPiece>(MapPiece{.size = 3, .record = contents}));
  ASSERT_NE(known.piece(5, 3), nullptr);
  EXPECT_EQ(known.piece(5, 3)->record, contents);
  EXPECT_EQ(known.layout(), Layout::in_record);
}

TEST(KnownContents, APieceIsKnownWhileItIsKept) {
  KnownContents known;
  auto piece = in_blocks(9);
  known.remember(piece);
  EXPECT_EQ(known.piece(2, 9), piece);
  EXPECT_EQ(known.piece(kMapPieceBytes, 9), nullptr);
  piece.reset();
  EXPECT_EQ(known.piece(2, 9), nullptr);
}

TEST(KnownContents, APieceReplacesThoseThatItOverlaps) {
  KnownContents known;
  const auto low = in_blocks(9, 0, 100), high = in_blocks(9, 300, 400), middle = in_blocks(9, 50, 200);
  known.remember(low);
  known.remember(high);
  EXPECT_EQ(known.gap_around(250, 1).from, 100U);
  EXPECT_EQ(known.gap_around(250, 1).to, 300U);
  known.remember(middle);
  EXPECT_EQ(known.piece(10, 9), nullptr);
  EXPECT_EQ(known.piece(199, 9), middle);
  EXPECT_EQ(known.piece(200, 9), nullptr);
  EXPECT_EQ(known.piece(300, 9), high);
}

TEST(KnownContents, PatchedPiecesSayWhatEachByteWasWrittenWithLast) {
  constexpr std::uint64_t kBytes = 200;
  KnownContents known;
  const auto low = in_blocks(0, 0, kBytes / 2), high = in_blocks(0, kBytes / 2, kBytes);
  known.remember(low);
  known.remember(high);
  std::vector<std::string> written(kBytes);
  for (std::uint64_t write = 1; write < 500; ++write) {
    wire::Commit commit;
    auto& extent = *commit.add_extents();
    extent.set_offset(write * write * 7 % (kBytes - 1));
    extent.set_length(std::min(1 + write * 13 % 40, kBytes - extent.offset()));
    extent.set_block(std::to_string(write));
    for (std::uint64_t i = 0; i < extent.length(); ++i)
      written[extent.offset() + i] = extent.block() + "+" + std::to_string(i);
    known.put_back(known.take_pieces(), commit, write);

    std::vector<std::string> mapped(kBytes);
    for (const auto& piece : {low, high}) {
      std::map<std::string, std::uint64_t> used;
      for (const auto& one : piece->extents) {
        used[one.block()] += one.length();
        for (std::uint64_t i = 0; i < one.length(); ++i)
          mapped[one.offset() + i] += one.block() + "+" + std::to_string(one.block_offset() + i);
      }
      ASSERT_EQ(piece->used, used);
      ASSERT_EQ(piece->size, write);
    }
    ASSERT_EQ(mapped, written) << "after write " << write;
  }
}

TEST(KnownContents, AnotherVersionTellsItsLayoutByWhatItTakes) {
  KnownContents known;
  const auto piece = in_blocks(9);
  known.remember(piece);
  known.changed(kInlineBytesMax);
  EXPECT_EQ(known.piece(0, 9), nullptr);
  EXPECT_EQ(known.layout(), Layout::in_blocks) << "so few bytes may lie in blocks as well";
  known.changed(0);
  ASSERT_NE(known.piece(0, 9), nullptr) << "nothing is allocated: all of it is one hole";
  EXPECT_EQ(*known.piece(0, 9)->record, "");
  known.changed(kInlineBytesMax + 1);
  EXPECT_EQ(known.layout(), Layout::in_blocks);
  EXPECT_EQ(known.piece(0, 9), nullptr);
}

TEST(KnownContents, ALayoutThatWasRefusedTakesTheMapAlong) {
  KnownContents known;
  known.changed(0);
  known.are(Layout::unknown);
  EXPECT_EQ(known.layout(), Layout::unknown);
  EXPECT_EQ(known.piece(0, 0), nullptr);
}

TEST(KnownContents, NobodyIsAskedRightAfterAReadWithoutAnswer) {
  KnownContents known;
  known.read_failed({Errc::no_block, "it was written over"}, Time{}, 10, 20);
  EXPECT_EQ(known.unanswered(Time{}, 10), nullptr) << "that was an answer";
  known.read_failed({Errc::timed_out, "no node"}, Time{}, 10, 20);
  ASSERT_NE(known.unanswered(Time{} + kUnansweredFor / 2, 10), nullptr);
  EXPECT_EQ(known.unanswered(Time{} + kUnansweredFor / 2, 10)->code, Errc::timed_out);
  EXPECT_EQ(known.unanswered(Time{} + kUnansweredFor, 10), nullptr);
  for (const auto other : {9U, 20U}) EXPECT_EQ(known.unanswered(Time{}, other), nullptr);
  known.read_failed({Errc::timed_out, "no node"}, Time{}, 20, 30);
  for (const auto failed : {10U, 29U}) EXPECT_NE(known.unanswered(Time{}, failed), nullptr);
  known.read_failed({Errc::timed_out, "no node"}, Time{} + kUnansweredFor / 2);
  EXPECT_EQ(known.unanswered(Time{} + kUnansweredFor, 10), nullptr) << "a later failure prolongs nothing";
}
}  // namespace

}  // namespace chordfs::fs
