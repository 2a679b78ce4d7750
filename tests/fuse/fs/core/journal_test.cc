#include "fuse/fs/core/journal.h"

#include <gtest/gtest.h>

#include "proto/wire/limits.h"
#include "tests/local_client.h"
#include "tools/sim/world/world.h"

namespace chordfs::fs {
namespace {

/// A change of one arc with so many steps, on inodes from `first` on.
wire::Transaction change(ArcNumber arc, int steps, std::uint64_t first) {
  wire::Transaction transaction;
  auto& part = *transaction.add_parts();
  part.set_arc(arc);
  for (int i = 0; i < steps; ++i) part.add_steps()->mutable_set_attr()->set_ino(first + static_cast<std::uint64_t>(i));
  return transaction;
}

/// An arc that notes what it is told, and answers when the test lets it.
class SlowArc final : public LocalClient {
 public:
  using LocalClient::LocalClient;
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    told.push_back(std::move(transaction));
    has_no_majority = std::move(how.in_vain);
    co_await go_on.wait();
    if (refuses) co_return Error{Errc::overtaken, "somebody else has it"};
    co_return wire::Answer();
  }
  std::vector<wire::Transaction> told;
  Signal go_on;
  std::function<void()> has_no_majority;
  bool refuses = false;
};

class JournalTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(world.run(client.open_session("test"))); }
  void TearDown() override {
    tasks.stop();
    world.run(tasks.join());
  }
  void let_answer() {
    world.run_for(1ms);
    client.go_on.notify_all();
    world.run_for(1ms);
  }
  int steps(std::size_t batch) const { return client.told.at(batch).parts(0).steps_size(); }

  World world{1};
  LocalRing ring;
  SlowArc client{world.runtime(), ring};
  TaskGroup tasks{world.runtime()};
  int lost = 0;
  std::function<void()> last_call = [] {};
  Memos memos;
  Journal journal{client,
                  tasks,
                  memos,
                  {.lost = [this](const Error&, const std::set<Ino>&) { ++lost; },
                   .no_room = [] {},
                   .last_call = [this] { last_call(); }}};
};

TEST_F(JournalTest, SendsTheFirstChangeAtOnceAndThoseAfterItTogether) {
  journal.add(change(1, 1, 10));
  world.run_for(1ms);
  ASSERT_EQ(client.told.size(), 1) << "nobody waits for more";
  for (std::uint64_t i = 0; i < 5; ++i) journal.add(change(1, 2, 20 + 2 * i));
  world.run_for(1ms);
  ASSERT_EQ(client.told.size(), 1) << "the first has no answer yet";
  let_answer();
  ASSERT_EQ(client.told.size(), 1) << "more may come, and nobody waits";
  world.run_for(kTogether);
  ASSERT_EQ(client.told.size(), 2);
  EXPECT_EQ(steps(1), 10);
  for (int i = 0; i < 10; ++i) EXPECT_EQ(client.told[1].parts(0).steps(i).set_attr().ino(), 20 + i) << "in order";
  EXPECT_TRUE(journal.has_sent(1));
  EXPECT_FALSE(journal.has_sent(2));
}

TEST_F(JournalTest, SendsAtOnceWhatSomebodyWaitsFor) {
  journal.add(change(1, 1, 10));
  let_answer();
  journal.add(change(1, 1, 20));
  world.run_for(1ms);
  ASSERT_EQ(client.told.size(), 1);
  tasks.spawn("wait",
              [](Journal& journal) -> awaitable<void> { EXPECT_TRUE(co_await journal.sent(journal.end())); }(journal));
  let_answer();
  EXPECT_EQ(client.told.size(), 2);
  EXPECT_TRUE(journal.has_sent(2));
}

TEST_F(JournalTest, PutsNothingOfAnotherArcAndNotTooMuchIntoOneEntry) {
  journal.add(change(1, 1, 10));
  journal.add(change(1, kStepsPerPartMax, 100));
  journal.add(change(1, 1, 300));
  journal.add(change(2, 1, 400));
  journal.add(change(1, 1, 500));
  let_answer();
  world.run_for(kTogether);
  for (int i = 0; i < 4; ++i) let_answer();
  ASSERT_EQ(client.told.size(), 5);
  EXPECT_EQ(steps(1), kStepsPerPartMax);
  EXPECT_EQ(client.told[3].parts(0).arc(), 2);
  EXPECT_EQ(client.told[4].parts(0).steps(0).set_attr().ino(), 500) << "not before what came earlier";
  EXPECT_TRUE(journal.has_sent(journal.end()));
}

TEST_F(JournalTest, PutsMoreOfWhatWasDoneInOwnDirectoriesIntoOneEntry) {
  journal.add(change(1, 1, 10));
  for (int i = 0; i <= kStepsBehindMax; ++i) {
    auto one = change(1, 1, 100);
    one.mutable_parts(0)->set_quiet(i > 0);
    journal.add(std::move(one));
  }
  let_answer();
  world.run_for(kTogether);
  let_answer();
  ASSERT_EQ(client.told.size(), 3);
  EXPECT_EQ(steps(1), kStepsBehindMax);
  EXPECT_TRUE(client.told[1].parts(0).quiet()) << "otherwise the arc refuses so many";
}

TEST_F(JournalTest, TakesAlongWhatIsAddedAtTheLastCall) {
  journal.add(change(1, 1, 10));
  journal.add(change(1, 1, 20));
  last_call = [this] { journal.add(change(1, 1, 30)); };
  let_answer();
  world.run_for(kTogether);
  ASSERT_EQ(client.told.size(), 2);
  EXPECT_EQ(steps(1), 2);
}

TEST_F(JournalTest, TellsWhoWaitsThatAllIsLostOnceOneChangeIsRefused) {
  journal.add(change(1, 1, 10));
  journal.add(change(2, 1, 20));
  client.refuses = true;
  let_answer();
  EXPECT_EQ(client.told.size(), 1) << "what came later rests upon the first";
  EXPECT_EQ(lost, 1);
  EXPECT_EQ(world.run(journal.sent(journal.end())).code(), Errc::overtaken);
  client.refuses = false;
  journal.add(change(1, 1, 30));
  world.run_for(kTogether);
  let_answer();
  EXPECT_TRUE(world.run(journal.sent(journal.end()))) << "this one was not lost";
}

TEST_F(JournalTest, TellsOfALossOnceForEachInodeThatIsSynced) {
  journal.add(change(1, 1, 10));
  client.refuses = true;
  let_answer();
  ASSERT_EQ(lost, 1);
  for (Ino ino : {10, 11}) {
    EXPECT_EQ(world.run(journal.synced(ino)).code(), Errc::overtaken);
    EXPECT_TRUE(world.run(journal.synced(ino))) << "a program that goes on is not held up for ever";
  }
  EXPECT_TRUE(world.run(journal.settled(journal.end()))) << "nothing is in the way of what comes next";
}

TEST_F(JournalTest, MakesProgramsWaitForASlowArcAndFailWithoutAMajority) {
  EXPECT_TRUE(world.run(journal.wait_for_room()));
  journal.add(change(1, 1, 10));
  EXPECT_TRUE(world.run(journal.wait_for_room())) << "it is young";
  world.run_for(kJournalAgeMax);
  std::optional<Errc> waited;
  const auto wait = [](Journal& all, std::optional<Errc>& result) -> awaitable<void> {
    result = (co_await all.wait_for_room()).code();
  };
  tasks.spawn("wait", wait(journal, waited));
  world.run_for(10 * kClientDeadline);
  EXPECT_FALSE(waited) << "the arc is slow, and lives";
  client.has_no_majority();
  world.run_for(1ms);
  EXPECT_EQ(waited, Errc::unavailable);
  EXPECT_EQ(lost, 0) << "it is sent once the arc answers";
}

}  // namespace
}  // namespace chordfs::fs
