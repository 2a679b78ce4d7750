#include "fuse/fs/data/commit_plan.h"

#include <gtest/gtest.h>

namespace chordfs::fs {

namespace {
constexpr Writing::Moment kMoment{Time{} + 1s, 1'000};

wire::Attr at_version(std::uint64_t version, std::uint64_t size, std::uint64_t alone_since = 0) {
  wire::Attr attr;
  attr.set_ino(7);
  attr.set_version(version);
  attr.set_size(size);
  attr.set_allocated(size);
  attr.set_alone_since(alone_since);
  return attr;
}

Result<wire::Answer> refusal(Errc code) {
  return Error{code, "in a test"};
}

class CommitPlan : public ::testing::Test {
 protected:
  /// Everything that is unsent, each upload with a stored block.
  Pieces sealed(std::string block = "block") {
    auto pieces = inode.writing.unsent().sealed(inode.writing.seal_all());
    for (const auto& upload : uploads_of(pieces)) {
      upload->block = block;
      upload->crc = crc32c(upload->contents.join().view());
      upload->state = Upload::State::stored;
      upload->unnamed = inode.writing.unnamed();
    }
    return pieces;
  }
  SentCommit send(const Pieces& pieces, bool goes_on = true) {
    commit = fits_record(inode, pieces) ? commit_in_record(pieces) : commit_in_extents({}, pieces);
    return complete(commit, inode, pieces, goes_on);
  }
  void append(std::string_view bytes) {
    inode.appending.turn(true);
    inode.writing.write(inode.attr.size(), bytes, kMoment);
  }

  std::size_t lock_owners = 0;
  InodeState inode{7, lock_owners};
  wire::Commit commit;  ///< The last.
};

// ---- Which commit ----

TEST_F(CommitPlan, SmallContentsGoIntoTheRecordUntilTheyAreInBlocks) {
  inode.writing.write(0, "abc", kMoment);
  const auto pieces = sealed();
  EXPECT_TRUE(fits_record(inode, pieces));
  inode.contents.are(Layout::in_blocks);
  EXPECT_FALSE(fits_record(inode, pieces));
}

TEST_F(CommitPlan, BytesBeyondTheRecordGoIntoBlocks) {
  inode.writing.write(kInlineBytesMax, "a", kMoment);
  EXPECT_FALSE(fits_record(inode, sealed()));
}

TEST_F(CommitPlan, NeighboursInOneBlockAreOneExtent) {
  inode.writing.write(0, "abc", kMoment);
  auto pieces = sealed();
  auto rest = pieces.front();
  pieces.front().length = 1;
  rest.offset = 1;
  rest.length = 2;
  rest.block_offset = 1;
  pieces.push_back(rest);
  const auto one = commit_in_extents({}, pieces);
  ASSERT_EQ(one.extents_size(), 1);
  EXPECT_EQ(one.extents(0).length(), 3);
  const auto two = commit_in_extents({.pieces = {pieces.front()}, .version = 4}, {rest});
  EXPECT_EQ(two.extents_size(), 2) << "what is copied may be stale, what was written may not";
  EXPECT_EQ(two.copies(), 1);
  EXPECT_EQ(two.copied_at(), 4);
}

TEST_F(CommitPlan, LooseBytesStandInTheCommitItself) {
  inode.writing.write(1 << 20, "abc", kMoment);
  const auto pieces = inode.writing.unsent().sealed(inode.writing.seal_all());
  EXPECT_TRUE(may_be_loose(pieces));
  EXPECT_EQ(commit_in_extents({}, pieces).extents(0).data(), "abc");
  pieces.front().upload->block = "block";
  EXPECT_FALSE(may_be_loose(pieces)) << "its block is on the way already";
}

TEST_F(CommitPlan, ASmallWriteToALargeFileBecomesSeveralLooseExtents) {
  const std::string bytes(64U << 10, 'x');
  inode.writing.write(4096, bytes, kMoment);
  const auto pieces = inode.writing.unsent().sealed(inode.writing.seal_all());
  inode.attr = at_version(4, 4096);
  EXPECT_FALSE(is_small_write(inode, pieces));
  inode.attr = at_version(4, 2 * kLooseMax);
  ASSERT_TRUE(is_small_write(inode, pieces));
  const auto commit = commit_in_extents({}, pieces);
  std::string joined;
  for (const auto& extent : commit.extents()) {
    EXPECT_EQ(extent.offset(), 4096 + joined.size());
    EXPECT_LE(extent.length(), kLooseExtentBytesMax);
    joined += extent.data();
  }
  EXPECT_EQ(joined, bytes);
}

TEST_F(CommitPlan, WhoOwesMoreStaysTheWriter) {
  inode.writing.write(0, "abc", kMoment);
  const auto pieces = sealed();
  send(pieces);
  EXPECT_FALSE(commit.goes_on()) << "the first commit may be the last";
  inode.writing.write(9, "d", kMoment);
  inode.writing.acknowledged();
  send(pieces, false);
  EXPECT_TRUE(commit.goes_on()) << "a program was told that the last byte is written";
}

// ---- What came of it ----

TEST_F(CommitPlan, AnAppendWithoutAnswerIsSentToTheSamePlaceWithAnotherBlock) {
  inode.saw(at_version(5, kInlineBytesMax, 3));
  append("abc");
  const auto pieces = sealed("first");
  auto sent = send(pieces);
  ASSERT_EQ(commit.extents_size(), 1);
  const auto outcome = outcome_of(refusal(Errc::unavailable));
  EXPECT_EQ(outcome, CommitOutcome::unknown);
  commit_failed(inode, std::move(sent), outcome);
  EXPECT_EQ(pieces.front().upload->block, "") << "if it was done, others may have had the block deleted since";
  EXPECT_EQ(inode.writing.unsent().bytes(), 3);

  // The commit was done. Its answer was lost, but this mount has seen the file's new attributes since.
  inode.saw(at_version(6, kInlineBytesMax + 3, 6));
  send(sealed("second"));
  EXPECT_EQ(commit.append_at(), kInlineBytesMax);
  EXPECT_EQ(commit.alone_since(), 3) << "by which the arc knows it again";
  EXPECT_EQ(commit.extents(0).block(), "second");
}

TEST_F(CommitPlan, ARecordThatIsNoneTurnsToBlocks) {
  inode.writing.write(0, "abc", kMoment);
  const auto pieces = sealed();
  auto sent = send(pieces);
  ASSERT_EQ(commit.pieces_size(), 1);
  wire::Answer stale;
  stale.set_error(static_cast<std::uint32_t>(Errc::stale));
  EXPECT_EQ(outcome_of(stale), CommitOutcome::stale);
  commit_failed(inode, std::move(sent), CommitOutcome::stale);
  EXPECT_EQ(inode.contents.layout(), Layout::in_blocks);
  sent = send(pieces);
  ASSERT_EQ(commit.extents_size(), 1);
  commit_failed(inode, std::move(sent), CommitOutcome::stale);
  EXPECT_EQ(inode.contents.layout(), Layout::unknown) << "another mount has made the file small again";
}

TEST_F(CommitPlan, AnAppendThatFitsNoRecordSaysNothingOfTheRest) {
  append("abc");
  const auto pieces = sealed();
  commit_failed(inode, send(pieces), CommitOutcome::stale);
  EXPECT_EQ(inode.contents.layout(), Layout::unknown);
  EXPECT_FALSE(fits_record(inode, pieces));
}

TEST_F(CommitPlan, AFullDiskKeepsEverythingForTheNextAttempt) {
  inode.writing.write(0, "abc", kMoment);
  inode.writing.unnamed()->push_back("written over");
  const auto pieces = sealed();
  auto sent = send(pieces);
  EXPECT_EQ(commit.unnamed(0), "written over");
  const auto outcome = outcome_of(refusal(Errc::disk_full));
  EXPECT_EQ(outcome, CommitOutcome::unknown) << "an earlier try may have been carried out";
  commit_failed(inode, std::move(sent), outcome);
  EXPECT_EQ(pieces.front().upload->block, "");
  EXPECT_EQ(inode.writing.unsent().bytes(), 3);
  EXPECT_EQ(*inode.writing.unnamed(), Upload::Blocks{"written over"}) << "the arc has not heard of it";
}

TEST_F(CommitPlan, ALostSessionTakesItsBlocksAlong) {
  inode.writing.write(0, "abc", kMoment);
  const auto pieces = sealed();
  commit_failed(inode, send(pieces), outcome_of(refusal(Errc::session_closed)));
  EXPECT_EQ(pieces.front().upload->block, "");
  EXPECT_EQ(pieces.front().upload->state, Upload::State::kept);
}

TEST_F(CommitPlan, WhatCanNeverBeCommittedIsLostAndReported) {
  inode.writing.write(0, "abc", kMoment);
  const auto handle = inode.failures.mark();
  const auto outcome = outcome_of(refusal(Errc::overtaken));
  EXPECT_EQ(outcome, CommitOutcome::impossible);
  commit_failed(inode, send(sealed()), outcome);
  EXPECT_TRUE(inode.writing.unsent().empty());
  inode.failures.commit_ended(handle, Error{Errc::overtaken, "others wrote"});
  inode.failures.commit_ended(inode.failures.mark(), {});
  EXPECT_NE(inode.failures.since(handle), nullptr) << "also after later commits";
}

TEST_F(CommitPlan, WhereOthersHaveAppendedTooThePagesAreWrong) {
  inode.saw(at_version(5, 10));
  inode.pages.seen_at(5);
  append("abc");
  auto attr = at_version(6, 13);
  inode.pages.changed_here(6);
  EXPECT_TRUE(commit_done(inode, send(sealed()), &attr, Time{}));
  EXPECT_TRUE(inode.writing.unsent().empty());

  inode.saw(attr);
  append("def");
  attr = at_version(8, 20);
  EXPECT_FALSE(commit_done(inode, send(sealed()), &attr, Time{}));
  EXPECT_FALSE(inode.pages.seen_at(6));
}

TEST_F(CommitPlan, AttributesThatWereSetMeanwhileStay) {
  wire::SetAttr set;
  set.set_mode(0600);
  inode.writing.set(set, kMoment);
  const auto sent = send({});
  EXPECT_EQ(commit.mode(), 0600);
  set.set_mode(0640);
  inode.writing.set(set, kMoment);
  commit_done(inode, sent, nullptr, Time{});
  ASSERT_TRUE(inode.writing.unsent().attributes());
  EXPECT_EQ(inode.writing.unsent().attributes()->mode(), 0640);
}
}  // namespace

}  // namespace chordfs::fs
