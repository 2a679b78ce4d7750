#include "fuse/fs/core/delegation/journal.h"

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
  for (int i = 0; i < steps; ++i) {
    auto& truncation = *part.add_steps()->mutable_set_attr();
    truncation.set_ino(first + static_cast<std::uint64_t>(i));
    truncation.set_size(0);
  }
  return transaction;
}

/// These arcs note what they are told, and answer when the test lets them.
class SlowArcs final : public LocalClient {
 public:
  using LocalClient::LocalClient;
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    const auto part = told.emplace_back(std::move(transaction)).parts(0);
    has_no_majority = std::move(how.in_vain);
    do co_await go_on.wait();
    while (part.arc() == down);
    if (error != Errc::ok &&
        std::ranges::any_of(part.steps(), [this](const auto& step) { return step.set_attr().ino() == refused; }))
      co_return Error{error, "refused"};
    for (const auto& step : part.steps()) applied.push_back(step.set_attr().ino());
    co_return wire::Answer();
  }

  std::vector<wire::Transaction> told;
  std::vector<Ino> applied;
  Signal go_on;
  std::function<void()> has_no_majority;
  std::optional<ArcNumber> down;
  Ino refused = 0;
  Errc error = Errc::ok;
};

class JournalTest : public testing::Test {
 protected:
  void SetUp() override { ASSERT_TRUE(world.run(client.open_session("test"))); }
  void TearDown() override {
    tasks.stop();
    world.run(tasks.join());
  }
  void let_answer(int times = 1) {
    for (; times > 0; --times) {
      world.run_for(1ms);
      client.go_on.notify_all();
      world.run_for(1ms);
    }
  }
  int steps(std::size_t batch) const { return client.told.at(batch).parts(0).steps_size(); }
  /// Starts to wait. `code` gets the outcome.
  void begin(awaitable<Result<void>> waiting, std::optional<Errc>& code) {
    tasks.spawn("wait", [](awaitable<Result<void>> call, std::optional<Errc>& result) -> awaitable<void> {
      result = (co_await std::move(call)).code();
    }(std::move(waiting), code));
  }

  World world{1};
  LocalRing ring;
  SlowArcs client{world.runtime(), ring};
  TaskGroup tasks{world.runtime()};
  std::set<Ino> lost;
  std::function<void()> last_call = [] {};
  Memos memos;
  Journal journal{client,
                  tasks,
                  memos,
                  {.lost = [this](const JournalLoss& loss) { lost.insert(loss.changed.begin(), loss.changed.end()); },
                   .no_room = [] {},
                   .last_call = [this] { last_call(); }}};
};

TEST_F(JournalTest, SendsWheneverNothingIsInFlight) {
  journal.add(change(1, 1, 10));
  world.run_for(1ms);
  ASSERT_EQ(client.told.size(), 1);
  for (std::uint64_t i = 0; i < 5; ++i) journal.add(change(1, 2, 20 + 2 * i));
  world.run_for(1ms);
  ASSERT_EQ(client.told.size(), 1) << "the first has no answer yet";
  let_answer();
  ASSERT_EQ(client.told.size(), 2);
  EXPECT_EQ(steps(1), 10);
  for (int i = 0; i < 10; ++i) EXPECT_EQ(client.told[1].parts(0).steps(i).set_attr().ino(), 20 + i) << "in order";
  EXPECT_EQ(journal.sent(1), 1);
}

TEST_F(JournalTest, PutsNothingOfAnotherArcAndNotTooMuchIntoOneEntry) {
  journal.add(change(1, 1, 10));
  journal.add(change(1, kStepsPerPartMax, 100));
  journal.add(change(1, 1, 300));
  journal.add(change(2, 1, 400));
  journal.add(change(1, 1, 500));
  let_answer(5);
  ASSERT_EQ(client.told.size(), 5);
  EXPECT_EQ(steps(1), kStepsPerPartMax);
  EXPECT_EQ(client.told[3].parts(0).arc(), 2);
  EXPECT_EQ(client.told[4].parts(0).steps(0).set_attr().ino(), 500) << "not before what came earlier";
  EXPECT_EQ(journal.dirty_changes(), 0);
}

TEST_F(JournalTest, PutsMoreOfWhatWasDoneInOwnDirectoriesIntoOneEntry) {
  journal.add(change(1, 1, 10));
  world.run_for(1ms);
  for (int i = 0; i <= kStepsBehindMax; ++i) {
    auto one = change(1, 1, 100);
    one.mutable_parts(0)->set_quiet(i > 0);
    journal.add(std::move(one));
  }
  let_answer(2);
  ASSERT_EQ(client.told.size(), 3);
  EXPECT_EQ(steps(1), kStepsBehindMax);
  EXPECT_TRUE(client.told[1].parts(0).quiet()) << "otherwise the arc refuses so many";
}

TEST_F(JournalTest, TakesAlongWhatIsAddedAtTheLastCall) {
  journal.add(change(1, 1, 10));
  world.run_for(1ms);
  journal.add(change(1, 1, 20));
  last_call = [this] { journal.add(change(1, 1, 30)); };
  let_answer();
  ASSERT_EQ(client.told.size(), 2);
  EXPECT_EQ(steps(1), 2);
}

TEST_F(JournalTest, LosesOnlyWhatDependsOnARefusedChange) {
  client.refused = 20;
  client.error = Errc::overtaken;
  for (const Ino ino : {10, 11, 20, 12, 20, 13}) journal.add(change(1, 1, ino));
  journal.add(change(2, 1, 30));
  let_answer(10);
  EXPECT_EQ(client.applied, std::vector<Ino>({10, 11, 12, 13, 30}));
  EXPECT_EQ(lost, std::set<Ino>{20});
}

TEST_F(JournalTest, LosesTheChangesOfAllArcsWithTheSession) {
  client.refused = 10;
  client.error = Errc::session_closed;
  journal.add(change(1, 1, 10));
  journal.add(change(2, 1, 20));
  let_answer();
  EXPECT_EQ(lost, std::set<Ino>({10, 20}));
}

TEST_F(JournalTest, LetsOtherArcsOvertakeOneWithoutAMajority) {
  client.down = 1;
  journal.add(change(1, 1, 10));
  journal.add(change(2, 1, 20));
  std::optional<Errc> flushed;
  begin(journal.flush({2}), flushed);
  let_answer();
  EXPECT_FALSE(flushed) << "an arc that is only slow keeps its place in the order";
  client.has_no_majority();
  let_answer();
  EXPECT_EQ(flushed, Errc::ok);
  world.run_for(kJournalAgeMax);
  EXPECT_TRUE(world.run(journal.wait_for_room(2)));

  client.down.reset();
  let_answer();
  EXPECT_EQ(client.applied, std::vector<Ino>({20, 10}));
}

TEST_F(JournalTest, MakesProgramsWaitForASlowArcAndFailWithoutAMajority) {
  journal.add(change(1, 1, 10));
  EXPECT_TRUE(world.run(journal.wait_for_room(1))) << "it is young";
  world.run_for(kJournalAgeMax);
  std::optional<Errc> waited;
  begin(journal.wait_for_room(1), waited);
  world.run_for(10 * kClientDeadline);
  EXPECT_FALSE(waited) << "the arc is slow, and lives";
  client.has_no_majority();
  world.run_for(1ms);
  EXPECT_EQ(waited, Errc::unavailable);
  EXPECT_TRUE(lost.empty()) << "it is sent once the arc answers";
}

}  // namespace
}  // namespace chordfs::fs
