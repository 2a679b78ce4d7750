#include "fuse/fs/core/dirty_data.h"

#include <gtest/gtest.h>

namespace chordfs::fs {
namespace {

TEST(DirtyData, LostContentsAreRecordedForTheNextProcessUntilARenameReportsThem) {
  constexpr Ino kLost = 7;
  std::vector<char> memory(3 * kSlabBytes);
  Memos memos(memory);
  Outcomes outcomes(memos);
  InodeTable inodes(1);
  DirtyData dirty(memos, outcomes, inodes, [](const InodeState&, const Error&) {});
  const auto recorded = [&] {
    auto copy = memory;
    Memos next(copy);
    return next.inherit(memo::Head::kIncomplete).size();
  };
  wire::Transaction rename;
  auto& insert = *rename.add_parts()->add_steps()->mutable_insert();
  insert.set_ino(kLost);
  insert.set_expected(kLost + 1);

  dirty.note_incomplete(kLost);
  EXPECT_EQ(recorded(), 1U);
  EXPECT_EQ(dirty.check_replacing(rename).code(), Errc::io_error);
  EXPECT_EQ(recorded(), 0U);
  EXPECT_TRUE(dirty.check_replacing(rename));
}

}  // namespace
}  // namespace chordfs::fs
