#include "fuse/fs/cache/rope.h"

#include <gtest/gtest.h>

#include "fuse/fs/cache/unsent.h"
#include "fuse/fs/handoff/memos.h"

namespace chordfs::fs {
namespace {

TEST(Rope, SlicesSpanBorrowedAndOwnBytes) {
  Rope rope(std::string("ab"));
  rope.borrow(Bytes::copy("cde"));
  rope.tail() += "fg";
  const std::string all = "abcdefg";
  for (std::size_t from = 0; from <= all.size(); ++from)
    for (std::size_t length = 0; from + length <= all.size(); ++length)
      EXPECT_EQ(rope.slice(from, length).view(), all.substr(from, length));
  const auto before = rope.slice(0, 2);
  rope.text()[0] = 'X';
  EXPECT_EQ(rope.join().view(), "Xbcdefg");
  EXPECT_EQ(before.view(), "ab");
}

TEST(Rope, JoinsWithoutACopyUnlessItHasBorrowed) {
  const auto bytes = Bytes::copy("contents");
  EXPECT_EQ(Rope(bytes).join().data(), bytes.data());
  Rope borrower;
  borrower.borrow(bytes);
  EXPECT_NE(borrower.join().data(), bytes.data());
}

TEST(Rope, ALongStreamKeepsItsBytesInTheirMemosUntilTheyAreJoined) {
  std::vector<char> memory(4 * kSlabBytes);
  Memos memos(memory);
  memo::Head head;
  head.mutable_written();
  const std::string first(kWriteBlockBytes, 'a'), second(kWriteBlockBytes, 'b');
  Unsent unsent;
  for (std::size_t at = 0; at < kLongStreamBytes; at += first.size()) {
    unsent.write(at, first);
    unsent.seal_full();
  }
  auto memo = memos.put(head, first);
  const auto* slot = memo.body().data();
  unsent.write(kLongStreamBytes, first, memo.lend());
  memo = {};
  EXPECT_NE(memos.put(head, second).body().data(), slot);
  EXPECT_EQ(static_cast<const void*>(unsent.patches(kLongStreamBytes, unsent.end()).at(0).bytes.data()), slot);
  unsent.write(kLongStreamBytes + 1, "c");
  EXPECT_EQ(unsent.patches(kLongStreamBytes, kLongStreamBytes + 3).at(0).bytes.view(), "aca");
  const std::array later{memos.put(head, second), memos.put(head, second), memos.put(head, second)};
  EXPECT_TRUE(memos.complete()) << "the slot is free again";
}

}  // namespace
}  // namespace chordfs::fs
