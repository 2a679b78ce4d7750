#include "fuse/fs/handoff/memos.h"

#include <gmock/gmock.h>
#include <poll.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <deque>

#include "fuse/fs/handoff/written.h"

namespace chordfs::fs {
namespace {

using testing::ElementsAre;

memo::Head numbered(std::uint64_t number = 0) {
  memo::Head head;
  head.set_past_pages(number);
  return head;
}

class MemosTest : public testing::Test {
 protected:
  /// The bodies that the next process finds if this one dies now.
  std::vector<std::string> left() const {
    auto copy = memory;
    Memos next(copy);
    std::vector<std::string> bodies;
    for (const auto& memo : next.inherit(memo::Head::kPastPages)) bodies.emplace_back(memo.text());
    return bodies;
  }

  std::vector<char> memory = std::vector<char>(3 * kSlabBytes);
  Memos memos{memory};
};

TEST_F(MemosTest, LargeBodiesOfAnyLengthArriveWhole) {
  std::string text;
  for (int i = 0; text.size() < 100'000; ++i) text += std::to_string(i);
  for (std::size_t skipped = 0; skipped <= 64; ++skipped) {
    const auto body = std::string_view(text).substr(skipped);
    const auto memo = memos.put(numbered(7), body);
    EXPECT_TRUE(memo.text() == body) << skipped;
    EXPECT_EQ(memo.head().past_pages(), 7);
  }
}

TEST_F(MemosTest, AreFoundInTheirOrderUntilTheyEnd) {
  auto first = memos.put(numbered(), "first");
  const auto second = memos.put(numbered(), "second");
  EXPECT_THAT(left(), ElementsAre("first", "second"));
  first = {};
  const auto third = memos.put(numbered(), "third");
  EXPECT_THAT(left(), ElementsAre("second", "third")) << "though it has the slot of the first";
}

TEST_F(MemosTest, ChangesMadeTogetherCountTogether) {
  auto memo = memos.put(numbered(), "old");
  {
    const Memos::Together together(memos);
    memo = {};
    memo = memos.put(numbered(), "new");
    EXPECT_THAT(left(), ElementsAre("old"));
  }
  EXPECT_THAT(left(), ElementsAre("new"));
}

TEST_F(MemosTest, WithoutRoomTheProcessGoesOnAndNoOtherCan) {
  const std::string large(1U << 20, 'x');
  const auto first = memos.put(numbered(), large), second = memos.put(numbered(), large);
  EXPECT_TRUE(memos.complete());
  auto third = memos.put(numbered(), "third");
  EXPECT_EQ(third.text(), "third");
  auto copy = memory;
  EXPECT_FALSE(Memos(copy).complete());
  third = {};
  EXPECT_TRUE(memos.complete());
}

TEST_F(MemosTest, MemoryThatStaysUnusedIsGivenBackOnce) {
  const auto stays = memos.put(numbered(), "stays");
  memos.put(numbered(), std::string(5000, 'x'));
  std::vector<std::size_t> released(3);
  for (auto& bytes : released)
    memos.trim([&](std::span<char> slab) {
      bytes += slab.size();
      std::ranges::fill(slab, 0);
    });
  EXPECT_THAT(released, ElementsAre(0, kSlabBytes, 0));
  EXPECT_THAT(left(), ElementsAre("stays"));
}

TEST_F(MemosTest, OfWritesEndUpToACommitOrAfterAFailedWrite) {
  WriteRecords written;
  for (std::uint64_t offset = 0; offset < 6; offset += 2) {
    memo::Head head;
    head.mutable_written()->set_offset(offset);
    written.add(memos.put(head, "ab"));
  }
  const auto each = written.grown() / 3;
  written.forget_after(written.last_before(4));
  EXPECT_EQ(written.grown(), -each);
  written.forget_up_to(written.last_before(3));
  EXPECT_EQ(written.grown(), -each);
  ASSERT_EQ(written.all().size(), 1);
  EXPECT_EQ(written.all().front().head().written().offset(), 2);
}

constexpr std::size_t kInARow = 20;

std::string body_of(std::uint64_t number) {
  std::string body(std::size_t{1} << number / 50 % 18, static_cast<char>(number | 1));
  return body;
}

/// Keeps kInARow memos with consecutive numbers, for ever. Ends the process if it inherits anything else.
[[noreturn]] void keep_a_row(std::span<char> memory, int ready) {
  Memos memos(memory);
  std::deque<Memo> row;
  std::uint64_t next = 0;
  for (auto& memo : memos.inherit(memo::Head::kPastPages)) {
    if (row.empty()) next = memo.head().past_pages();
    if (memo.head().past_pages() != next || memo.text() != body_of(next)) _exit(1);
    row.push_back(std::move(memo));
    ++next;
  }
  if (memos.generation() > 0 && row.size() != kInARow) _exit(2);
  for (; row.size() < kInARow; ++next) row.push_back(memos.put(numbered(next), body_of(next)));
  close(ready);
  for (;; ++next) {
    const Memos::Together together(memos);
    row.pop_front();
    row.push_back(memos.put(numbered(next), body_of(next)));
  }
}

TEST(MemosOfKilledProcesses, AreWholeAtWhicheverInstruction) {
  constexpr std::size_t kBytes = 32 * kSlabBytes;
  auto* memory = static_cast<char*>(mmap(nullptr, kBytes, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
  for (int life = 0; life < 200; ++life) {
    std::array<int, 2> ready{};
    ASSERT_EQ(pipe(ready.data()), 0);
    const pid_t process = fork();
    ASSERT_GE(process, 0);
    if (process == 0) keep_a_row({memory, kBytes}, ready[1]);
    close(ready[1]);
    char nothing = 0;
    EXPECT_EQ(read(ready[0], &nothing, 1), 0);
    close(ready[0]);
    poll(nullptr, 0, 1);
    kill(process, SIGKILL);
    int status = 0;
    waitpid(process, &status, 0);
    ASSERT_EQ(status, SIGKILL) << "life " << life;
  }
  munmap(memory, kBytes);
}

}  // namespace
}  // namespace chordfs::fs
