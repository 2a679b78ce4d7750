#include "fuse/fs/core/delegation/journal.h"

#include <gtest/gtest.h>

#include "proto/wire/limits.h"
#include "proto/wire/steps.h"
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

/// In arc 0. Each "+x" makes the name x in directory 1, and each "-x" removes it.
wire::Transaction name_changes(const std::vector<std::string>& names, wire::Transaction transaction = {}) {
  for (const auto& name : names) {
    auto& step = step_in(transaction, 0);
    const auto fill = [&](auto* entry) {
      entry->set_dir(1);
      entry->set_name(name.substr(1));
    };
    name.front() == '+' ? fill(step.mutable_insert()) : fill(step.mutable_remove());
  }
  return transaction;
}

wire::Transaction access_time(Ino ino) {
  wire::Transaction transaction;
  step_in(transaction, 0).mutable_accessed()->set_ino(ino);
  transaction.mutable_parts(0)->add_owned()->set_ino(2);
  return transaction;
}

/// These arcs note what they are told, and answer when the test lets them.
class SlowArcs final : public LocalClient {
 public:
  using LocalClient::LocalClient;
  awaitable<Result<wire::Answer>> send(wire::Transaction transaction, Sending how) override {
    CO_TRY_VOID(how.check());
    if (how.seq == 0) how.numbered(++numbers);
    expires = !how.is_write_back;
    how.attempts->live_until = runtime().now() + 1s;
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
  std::uint64_t numbers = 0;
  bool expires = false;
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
  void delay_first_batch() { journal.hold_until(world.runtime().now() + 100us); }
  int steps(std::size_t batch) const { return client.told.at(batch).parts(0).steps_size(); }
  /// Commits the bytes 1 and 2 of a block at offset 7, in arc 0.
  std::shared_ptr<PendingBlocks> close_file(Ino ino, const std::string& block = "abcd") {
    wire::Transaction transaction;
    auto& commit = *step_in(transaction, 0).mutable_commit();
    commit.set_ino(ino);
    commit.add_extents()->set_block("stored earlier");
    auto& extent = *commit.add_extents();
    extent.set_block("pending");
    extent.set_offset(7);
    extent.set_block_offset(1);
    extent.set_length(2);
    auto pending = std::make_shared<PendingBlocks>();
    pending->add("pending", Bytes::copy(block));
    journal.add(std::move(transaction), {}, pending);
    return pending;
  }
  bool has_room(ArcNumber arc) {
    auto& code = rooms.emplace_back();
    begin(journal.wait_for_room(arc), code);
    world.run_for(1us);
    return code == Errc::ok;
  }
  /// Starts to wait. `code` gets the outcome.
  void begin(awaitable<Result<void>> waiting, std::optional<Errc>& code) {
    tasks.spawn("wait", [](awaitable<Result<void>> call, std::optional<Errc>& result) -> awaitable<void> {
      result = (co_await std::move(call)).code();
    }(std::move(waiting), code));
  }

  std::deque<std::optional<Errc>> rooms;
  World world{1};
  LocalRing ring;
  SlowArcs client{world.runtime(), ring};
  TaskGroup tasks{world.runtime()};
  std::set<Ino> lost;
  JournalLoss last_loss;
  std::function<void()> last_call = [] {};
  Memos memos;
  Journal journal{client,
                  tasks,
                  memos,
                  {.lost =
                       [this](const JournalLoss& loss) {
                         lost.insert(loss.changed.begin(), loss.changed.end());
                         last_loss = loss;
                       },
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

TEST_F(JournalTest, LosesLaterChangesOfTheSameNamesAndReportsEach) {
  client.refused = 10;
  client.error = Errc::exists;
  journal.add(name_changes({"+a", "-b"}, change(0, 1, 10)));
  for (const auto* name : {"-a", "+b", "+c", "-d"}) journal.add(name_changes({name}));
  close_file(10)->end(true);
  let_answer(10);
  std::string names;
  for (const auto& one : last_loss.names) names += one.name;
  EXPECT_EQ(names, "abab");
  EXPECT_EQ(last_loss.written, std::set<Ino>{10});
  EXPECT_EQ(client.applied.size(), 2);
}

TEST_F(JournalTest, TellsEachWaiterOfALostBatchAndReportsItsOtherChanges) {
  delay_first_batch();
  client.refused = 10;
  client.error = Errc::session_closed;
  std::optional<Errc> first, last;
  begin(journal.committed(0, journal.add(change(0, 1, 10), {}, nullptr, true)), first);
  journal.add(change(0, 1, 11));
  begin(journal.committed(0, journal.add(change(0, 1, 12), {}, nullptr, true)), last);
  let_answer();
  ASSERT_EQ(steps(0), 3);
  EXPECT_EQ(first, Errc::session_closed);
  EXPECT_EQ(last, Errc::session_closed);
  EXPECT_TRUE(lost.contains(11));
}

TEST_F(JournalTest, LetsABatchExpireIfAnyOfItsChangesCanBeWithdrawn) {
  delay_first_batch();
  for (const unsigned awaited : {0U, 1U, 2U, 3U}) {
    const auto position = journal.end() + 1 + awaited;
    for (unsigned i = 0; i < 3; ++i) journal.add(change(0, 1, 10 + i), {}, nullptr, i == awaited);
    world.run_for(3ms);
    EXPECT_EQ(client.expires, awaited < 3) << awaited;
    EXPECT_EQ(journal.withdraw(0, position) > world.runtime().now(), awaited < 3) << awaited;
    let_answer();
  }
}

TEST_F(JournalTest, OvertakesAFullOrBusyArcOnlyWhileItRefuses) {
  for (const auto error : {Errc::disk_full, Errc::busy}) {
    client.applied.clear();
    client.refused = 10;
    client.error = error;
    journal.add(change(0, 1, 10));
    journal.add(change(1, 1, 20));
    let_answer(500);
    EXPECT_TRUE(client.applied.empty());
    let_answer(1000);
    EXPECT_EQ(client.numbers, client.told.size()) << "an arc may remember a refusal";
    for (const Ino first : {100, 300}) journal.add(change(0, kStepsPerPartMax, first));
    client.error = Errc::ok;
    for (int i = 0; i < 100 && client.applied.size() < 2; ++i) let_answer();
    ASSERT_EQ(client.applied, std::vector<Ino>({20, 10}));
    client.down = 0;
    journal.add(change(1, 1, 21));
    let_answer(5);
    client.down.reset();
    let_answer(5);
    EXPECT_EQ(client.applied.back(), 21);
  }
}

TEST_F(JournalTest, KnowsWhatIsDirtyAmongMoreInodesThanItRemembers) {
  const auto sent = journal.add(change(0, 1, 10));
  let_answer();
  journal.add(change(0, 20'001, 100));
  journal.add(change(0, 1, 11));
  EXPECT_GE(journal.last_about(10), sent) << "an answer from before that change is outdated";
  EXPECT_FALSE(journal.is_dirty(10));
  EXPECT_TRUE(journal.is_dirty(100));
}

TEST_F(JournalTest, LetsAReadPassAccessTimesButNoChangeBehindThem) {
  std::optional<Errc> early, late;
  journal.add(access_time(10));
  begin(journal.flush_for_read(0), early);
  world.run_for(1100ms);
  EXPECT_EQ(early, Errc::ok);
  journal.add(change(0, 1, 11));
  begin(journal.flush_for_read(0), late);
  world.run_for(5s);
  EXPECT_FALSE(late);
  let_answer(2);
  EXPECT_EQ(late, Errc::ok);
}

TEST_F(JournalTest, GivesUpTheChangesOfEachArcAndMissesNoAccessTime) {
  for (const Ino ino : {10, 11}) journal.add(change(1, 1, ino));
  world.run_for(1ms);
  journal.add(access_time(12));
  journal.add(change(0, 1, 13));
  EXPECT_EQ(journal.dirty_changes(), 3);
  journal.give_up({Errc::unavailable, "unmounted"});
  EXPECT_EQ(lost, std::set<Ino>({10, 11, 13}));
  EXPECT_TRUE(last_loss.directories.empty());
}

TEST_F(JournalTest, SendsNoCommitBeforeItsBlocksAndInlinesThoseThatFailed) {
  delay_first_batch();
  journal.add(change(0, 1, 10));
  const auto stored = close_file(11), failed = close_file(12);
  let_answer(5);
  ASSERT_EQ(client.applied.size(), 1);
  failed->end(false);
  failed->end(true);
  for (const Ino ino : {11, 12}) EXPECT_TRUE(journal.has_pending_blocks(ino));
  stored->end(true);
  let_answer(5);
  ASSERT_EQ(steps(1), 2);
  const auto& sent = client.told[1].parts(0).steps();
  EXPECT_EQ(sent[0].commit().extents(1).block(), "pending");
  ASSERT_EQ(sent[1].commit().extents_size(), 2);
  EXPECT_EQ(sent[1].commit().extents(1).data(), "bc");
  EXPECT_EQ(sent[1].commit().extents(1).offset(), 7);
}

TEST_F(JournalTest, QueuesTheBytesThatItSendsIn250Ms) {
  const auto slow = close_file(10, std::string(800'000, 'x'));
  world.run_for(1s);
  slow->end(true);
  let_answer();
  close_file(11, std::string(190'000, 'x'));
  EXPECT_TRUE(has_room(0));
  close_file(12, std::string(20'000, 'x'));
  for (const ArcNumber arc : {0, 1}) EXPECT_FALSE(has_room(arc));
}

TEST_F(JournalTest, QueuesTheCommitsOf50MsAndAtLeastTwo) {
  for (const auto& [commit, batches] : std::map<Duration, unsigned>{{9ms, 5}, {40ms, 2}}) {
    for (int i = 0; i < 10; ++i) {
      world.run_for(50ms);
      journal.add(change(0, 1, 10));
      world.run_for(commit - 1ms);
      let_answer();
    }
    unsigned queued = 0;
    for (; queued < 10 && has_room(queued % 2); ++queued) journal.add(change(queued % 2, 1, 10));
    EXPECT_EQ(queued, batches);
    let_answer(20);
  }
}

TEST_F(JournalTest, PutsAtMostAMebibyteIntoOneEntry) {
  delay_first_batch();
  for (int i = 0; i < 3; ++i) journal.add(name_changes({std::string(400'000, '+')}));
  let_answer(3);
  EXPECT_EQ(steps(0), 2);
}

TEST_F(JournalTest, LosesToARollbackAllThatItsArcHadQueuedAndNothingElse) {
  journal.add(change(1, 1, 20));
  for (const Ino ino : {10, 11}) journal.add(change(0, 1, ino));
  journal.roll_back({.arc = 0, .changed = {9}, .written = {9}});
  EXPECT_EQ(last_loss.written, std::set<Ino>{9});
  journal.add(change(0, 1, 12));
  let_answer(5);
  EXPECT_EQ(lost, std::set<Ino>({9, 10, 11}));
  EXPECT_EQ(last_loss.cause, LossCause::rollback);
  EXPECT_EQ(client.applied, std::vector<Ino>({20, 12}));
}

TEST_F(JournalTest, KeepsTheDelegationsOfEachChangeOfARefusedBatch) {
  client.refused = 11;
  client.error = Errc::exists;
  for (const Ino ino : {10, 11, 12}) {
    auto one = change(0, 1, ino);
    one.mutable_parts(0)->add_owned()->set_ino(100 + ino);
    journal.add(std::move(one));
  }
  let_answer(10);
  EXPECT_EQ(last_loss.directories, std::set<Ino>{111});
  EXPECT_EQ(client.told.back().parts(0).owned_size(), 1);
}

}  // namespace
}  // namespace chordfs::fs
