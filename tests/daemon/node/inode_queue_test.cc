#include "daemon/node/sessions/inode_queue.h"

#include <gtest/gtest.h>

#include <deque>
#include <optional>

#include "daemon/node/sessions/shared_directories.h"
#include "proto/client/leases.h"
#include "proto/wire/steps.h"
#include "tools/sim/world/world.h"

namespace chordfs {
namespace {

class InodeQueueTest : public testing::Test {
 protected:
  using Ticket = std::optional<InodeQueue::Ticket>;
  using Mode = InodeQueue::Mode;
  static constexpr std::uint64_t kIno = 7;

  Ticket join(Session session, Mode mode) { return Ticket(std::in_place, queue, kIno, session, mode); }
  static wire::Attr file(Session writer, std::uint64_t version) {
    wire::Attr attr;
    attr.set_ino(kIno);
    attr.set_type(wire::FILE_REGULAR);
    attr.set_writer(writer);
    attr.set_version(version);
    attr.set_written_as(version);
    return attr;
  }

  World world{1};
  InodeQueue queue{world.runtime()};
};

TEST_F(InodeQueueTest, ReadersShareATurnAndDoNotPassAChange) {
  auto first = join(1, Mode::read), second = join(2, Mode::read), change = join(3, Mode::change),
       late = join(4, Mode::read);
  EXPECT_TRUE(first.value().take_turn());
  EXPECT_TRUE(second.value().take_turn());
  EXPECT_FALSE(change.value().take_turn());
  EXPECT_FALSE(late.value().take_turn());
  first.reset();
  second.reset();
  EXPECT_FALSE(late.value().take_turn());
  EXPECT_TRUE(change.value().take_turn());
  change.reset();
  EXPECT_TRUE(late.value().take_turn());
}

TEST_F(InodeQueueTest, OneSessionNeverWaitsForItselfAndLeavesNothingBehind) {
  {
    auto first = join(1, Mode::change), second = join(1, Mode::change);
    EXPECT_TRUE(first.value().take_turn());
    EXPECT_TRUE(second.value().take_turn());
    EXPECT_FALSE(second.value().is_contended());
  }
  EXPECT_FALSE(queue.is_in_use(kIno));
}

TEST_F(InodeQueueTest, ARetryKeepsItsPlaceButHoldsUpNobodyMeanwhile) {
  auto early = join(1, Mode::change), second = join(2, Mode::change), third = join(3, Mode::change);
  early.value().keep_place();
  early.reset();
  EXPECT_TRUE(second.value().take_turn());
  auto retry = join(1, Mode::change);
  EXPECT_FALSE(retry.value().take_turn());
  second.reset();
  EXPECT_FALSE(third.value().take_turn());
  EXPECT_TRUE(retry.value().take_turn());
}

TEST_F(InodeQueueTest, APlaceIsNotKeptForEver) {
  join(1, Mode::change).value().keep_place();
  world.run_for(2s);
  queue.expire();
  EXPECT_FALSE(queue.is_in_use(kIno));
}

TEST_F(InodeQueueTest, TheHoldTimeFollowsTheHandoverWithinLimits) {
  for (const auto& [handover, hold] :
       {std::pair<Duration, Duration>{1ms, kWriterHoldMin}, {5ms, 20ms}, {1s, kWriterHoldMax}}) {
    auto head = join(1, Mode::change), next = join(2, Mode::change);
    ASSERT_TRUE(head.value().take_turn());
    head.value().note_recall();
    world.run_for(handover);
    head.value().hold();
    EXPECT_EQ(next.value().held_until() - world.runtime().now(), hold);
    EXPECT_EQ(head.value().held_until(), Time());
  }
}

TEST_F(InodeQueueTest, ACrowdGetsLongerTurnsUntilItsRoundWouldTakeTooLong) {
  for (const auto& [writers, hold] : {std::pair<Session, Duration>{4, 2 * kWriterHoldMax},
                                      {8, kExtendedHoldMax},
                                      {12, 200ms},
                                      {100, kWriterHoldMax}}) {
    std::deque<InodeQueue::Ticket> tickets;
    for (Session session = 1; session <= writers; ++session)
      tickets.emplace_back(queue, kIno, session, Mode::delegation);
    ASSERT_TRUE(tickets.front().take_turn());
    tickets.front().note_recall();
    world.run_for(1s);
    tickets.front().hold();
    EXPECT_EQ(tickets.back().held_until() - world.runtime().now(), hold) << writers << " writers";
  }
}

TEST_F(InodeQueueTest, TheHoldTimeIsExtendedOnlyWhileNoBriefRequestWaits) {
  auto head = join(1, Mode::delegation), next = join(2, Mode::delegation);
  ASSERT_TRUE(head.value().take_turn());
  head.value().note_recall();
  world.run_for(5ms);
  head.value().hold();
  const auto left = [&] { return next.value().held_until() - world.runtime().now(); };
  const auto own = join(1, Mode::read);
  EXPECT_EQ(left(), 60ms);
  const auto foreign = join(3, Mode::read);
  EXPECT_EQ(left(), 20ms);
}

TEST_F(InodeQueueTest, BriefRequestsPassAllWaitingWritersButTheFirst) {
  auto first = join(1, Mode::delegation), second = join(2, Mode::delegation), third = join(3, Mode::delegation);
  auto read = join(4, Mode::read), change = join(5, Mode::change);
  const auto serve = [](Ticket& next, Ticket& behind) {
    EXPECT_FALSE(behind.value().take_turn());
    EXPECT_TRUE(next.value().take_turn());
    next.reset();
  };
  serve(first, read);
  auto late = join(6, Mode::read);
  serve(read, change);
  serve(change, second);
  serve(second, late);
  serve(late, third);
}

TEST_F(InodeQueueTest, OnlyNewsAboutTheWriterCounts) {
  auto ticket = join(1, Mode::read);
  queue.note(file(2, 5));
  queue.note(file(0, 4));
  queue.note(end_of_writing(kIno, 2, 4).end_writing());
  EXPECT_NE(ticket.value().writer(), nullptr);
  queue.note(end_of_writing(kIno, 2, 5).end_writing());
  EXPECT_EQ(ticket.value().writer(), nullptr);
  queue.forget_writers([](auto ino) { return ino != kIno; });
  queue.note(file(1, 3));
  EXPECT_FALSE(ticket.value().is_writer());
  queue.forget_writers([](auto ino) { return ino == kIno; });
  queue.note(file(1, 3));
  EXPECT_TRUE(ticket.value().is_writer()) << "a new term may have earlier versions";
}

TEST(SharedDirectories, TwoQuickRecallsWithholdTheLeaseForAWhile) {
  SharedDirectories shared;
  Time now = Time() + 1h;
  shared.note_recall(1, now);
  shared.note_recall(1, now += SharedDirectories::kQuickRecall);
  EXPECT_FALSE(shared.contains(1, now));
  shared.note_recall(1, now += 1ms);
  EXPECT_TRUE(shared.contains(1, now));
  EXPECT_FALSE(shared.contains(2, now));
  EXPECT_FALSE(shared.contains(1, now + SharedDirectories::kSharedFor));
}

}  // namespace
}  // namespace chordfs
