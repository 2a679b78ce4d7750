#include "fuse/fs/cache/known_contents.h"

#include <gtest/gtest.h>

#include "proto/wire/limits.h"

namespace chordfs::fs {

namespace {
std::shared_ptr<const MapPiece> in_blocks(std::uint64_t size) {
  return std::make_shared<const MapPiece>(MapPiece{.size = size});
}

TEST(KnownContents, TheRecordAnswersForEveryPiece) {
  KnownContents known;
  EXPECT_EQ(known.piece(0, 3), nullptr);
  const auto contents = std::make_shared<const std::string>("abc");
  known.remember(0, std::make_shared<const MapPiece>(MapPiece{.size = 3, .record = contents}));
  ASSERT_NE(known.piece(5, 3), nullptr);
  EXPECT_EQ(known.piece(5, 3)->record, contents);
  EXPECT_EQ(known.layout(), Layout::in_record);
}

TEST(KnownContents, APieceIsKnownWhileItIsKept) {
  KnownContents known;
  auto piece = in_blocks(9);
  known.remember(2, piece);
  EXPECT_EQ(known.piece(2, 9), piece);
  EXPECT_EQ(known.piece(1, 9), nullptr);
  piece.reset();
  EXPECT_EQ(known.piece(2, 9), nullptr);
}

TEST(KnownContents, ManyPiecesMakeRoomForLaterOnes) {
  KnownContents known;
  const auto piece = in_blocks(9);
  for (std::uint64_t index = 0; index <= kMapPiecesMax; ++index) known.remember(index, piece);
  EXPECT_EQ(known.piece(0, 9), nullptr);
  EXPECT_EQ(known.piece(kMapPiecesMax, 9), piece);
}

TEST(KnownContents, AnotherVersionTellsItsLayoutByWhatItTakes) {
  KnownContents known;
  const auto piece = in_blocks(9);
  known.remember(0, piece);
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
  known.read_failed({Errc::no_block, "it was written over"}, Time{});
  EXPECT_EQ(known.unanswered(Time{}), nullptr) << "that was an answer";
  known.read_failed({Errc::timed_out, "no node"}, Time{});
  ASSERT_NE(known.unanswered(Time{} + kUnansweredFor / 2), nullptr);
  EXPECT_EQ(known.unanswered(Time{} + kUnansweredFor / 2)->code, Errc::timed_out);
  EXPECT_EQ(known.unanswered(Time{} + kUnansweredFor), nullptr);
}
}  // namespace

}  // namespace chordfs::fs
