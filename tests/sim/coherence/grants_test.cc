// The leader's table of leases, at moments that are too brief to meet on a ring.
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "daemon/node/sessions/leases.h"
#include "daemon/node/sessions/shared_flushes.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class LeaseTable : public BedTest {
 protected:
  static constexpr Session kHolder = 7, kOther = 8;
  using Inos = std::set<std::uint64_t>;

  wire::RenewLeases renewal(wire::RenewLeases request = {}) const {
    request.set_session(kHolder);
    request.set_incarnation(incarnation_);
    return request;
  }
  wire::Leases renew(const wire::RenewLeases& request = {}) {
    auto reply = ring.world().run(leases_.renew(renewal(request))).value().header.leases();
    incarnation_ = reply.incarnation();
    return reply;
  }
  void answer_recall(std::uint64_t number) {
    wire::RenewLeases request;
    request.add_done(number);
    renew(request);
  }
  Leases::Mark mark() { return leases_.mark(0, incarnation_); }
  /// Returns the number of the grant, or 0.
  std::uint64_t grant(const Leases::Mark& before) {
    wire::QueryAnswer answer;
    leases_.grant(0, before, incarnation_, {ino_}, answer);
    return answer.lease_number();
  }
  bool may_change(Leases::Changer changer = {.session = kOther}) {
    Leases::Change change(leases_, 0, Inos{ino_});
    changer.within = 1ms;
    return ring.world().run(change.recall(changer)).has_value();
  }
  Recalled recall_writes() { return leases_.recall(kHolder, {RecallKind::writes, ino_}); }
  void SetUp() override { renew(); }

  SessionTable sessions_;
  OpenFiles opens_;
  Leases leases_{ring.world().runtime(), arcs_at(ring, ring.index_of(*ring.leader_of(0))), files_of(far).client(),
                 sessions_, opens_};
  Leases::Incarnation incarnation_ = 0;
  Ino ino_ = 10;
};

TEST_F(LeaseTable, GrantsNothingForAReadThatAChangeHasCrossed) {
  for (const std::string event :
       {"nothing", "change", "end of a change", "change among many", "change and election", "former term"}) {
    std::optional<Leases::Change> change;
    if (event == "end of a change") change.emplace(leases_, 0, Inos{ino_});
    auto before = mark();
    if (event.starts_with("change")) change.emplace(leases_, 0, Inos{ino_});
    change.reset();
    for (Ino ino = 100; event.ends_with("many") && ino < 5000; ++ino) change.emplace(leases_, 0, Inos{ino});
    if (event.ends_with("election")) leases_.began_to_lead(0);
    if (event == "former term") ++before.term;
    EXPECT_EQ(grant(before) != 0, event == "nothing") << event;
  }
}

TEST_F(LeaseTable, GrantsNothingForAChangeWhoseAnswerMayBeOld) {
  for (const std::string event :
       {"nothing", "second change", "change of another inode", "unsettled", "recall", "writer", "refusal"}) {
    ++ino_;
    const Leases::Change change(leases_, 0, Inos{event.ends_with("inode") ? 1 : ino_});
    std::optional<Leases::Change> second;
    if (event.contains("change")) second.emplace(leases_, 0, Inos{ino_});
    if (event == "recall") recall_writes();
    wire::Answer answer;
    answer.add_attrs()->set_ino(ino_);
    if (event == "writer") answer.mutable_attrs(0)->set_writer(kOther);
    if (event == "refusal") answer.set_error(1);
    answer.set_unsettled(event == "unsettled");
    leases_.grant(change, mark(), incarnation_, answer);
    EXPECT_EQ(answer.lease() != 0, event == "nothing") << event;
  }
}

TEST_F(LeaseTable, RecallsFromTheChangerWhatItGotAfterItsRequest) {
  const Leases::Changer own{.incarnation = incarnation_, .number = grant(mark()), .session = kHolder};
  EXPECT_TRUE(may_change(own));
  ASSERT_NE(grant(mark()), 0U);
  EXPECT_FALSE(may_change(own));
  EXPECT_FALSE(may_change(own)) << "it has not heard the recall";
  EXPECT_EQ(grant(mark()), 0U);
  wire::RenewLeases heard;
  heard.set_told(renew().recall());
  renew(heard);
  EXPECT_TRUE(may_change(own));
  EXPECT_FALSE(may_change({.session = kHolder, .must_answer = true}));
  EXPECT_FALSE(may_change());
}

TEST_F(LeaseTable, PassesADeadWorkerOnlyForItsOwnMountAndKeepsItsFiles) {
  ASSERT_NE(grant(mark()), 0U);
  EXPECT_TRUE(may_change({.session = kHolder, .generation = 1}));
  EXPECT_TRUE(opens_.is_open(0, ino_, [](ArcNumber, Session, Time) { return false; }));
  EXPECT_FALSE(may_change({.session = kOther, .generation = 1}));
}

TEST_F(LeaseTable, CountsALeaseFromTheReadThatRenewedIt) {
  wait(700ms);
  ASSERT_NE(grant(mark()), 0U);
  wait(500ms);
  EXPECT_FALSE(may_change());
  wait(500ms);
  EXPECT_TRUE(may_change());
  const auto lapsed = incarnation_;
  EXPECT_EQ(grant(mark()), 0U);
  EXPECT_NE(renew().incarnation(), lapsed);
}

TEST_F(LeaseTable, RemembersWhatASilentMountMayHaveOpened) {
  ASSERT_NE(grant(mark()), 0U);
  wait(10s);
  leases_.expire();
  ASSERT_TRUE(may_change());
  EXPECT_TRUE(opens_.is_open(0, ino_, [](ArcNumber, Session, Time) { return false; }));
}

TEST_F(LeaseTable, TakesNoAnswerToAnEarlierRecallForAFlush) {
  for (const bool was_of_writes : {false, true}) {
    ASSERT_NE(grant(mark()), 0U);
    if (was_of_writes) leases_.recall(kHolder, {RecallKind::writes, ino_}, 1);
    ASSERT_FALSE(may_change());
    const auto earlier = renew().recall();
    ASSERT_EQ(recall_writes(), Recalled::pending);
    answer_recall(earlier);
    EXPECT_EQ(recall_writes(), Recalled::pending);
    answer_recall(renew().recall());
    EXPECT_EQ(recall_writes(), Recalled::returned);
  }
  const auto flush_all = [&](std::uint64_t epoch) { return leases_.recall(kHolder, {RecallKind::all_dirty}, epoch); };
  for (const auto epoch : {1U, 2U}) ASSERT_EQ(flush_all(epoch), Recalled::pending);
  answer_recall(renew().recall());
  EXPECT_EQ(flush_all(1), Recalled::returned);
  EXPECT_EQ(flush_all(2), Recalled::pending);
}

TEST_F(LeaseTable, WaitsForTheKernelOfARecalledWriterUntilItsFlushHasStalledFor10S) {
  int rounds = 0;
  for (; rounds < 30 && recall_writes() == Recalled::pending; ++rounds) {
    ASSERT_FALSE(may_change());
    wait(500ms);
    renew();
  }
  EXPECT_EQ(rounds, 20);
  EXPECT_TRUE(may_change());
}

TEST_F(LeaseTable, GivesUpOnLocksAfter10SWithoutProgressOnTheirFile) {
  for (const std::string event : {"empty answer", "other flush", "flush", "hand-over"}) {
    const Recall locks{RecallKind::locks, ++ino_};
    int rounds = 0;
    for (; rounds < 30 && leases_.recall(kHolder, locks) != Recalled::overdue; ++rounds) {
      wait(500ms);
      wire::RenewLeases request;
      if (event.ends_with("flush")) request.add_flushing(event == "flush" ? ino_ : ino_ - 1);
      const auto number = renew(request).recall();
      if (event == "empty answer") answer_recall(number);
      if (event == "hand-over") leases_.note_locks_changed(kHolder, ino_);
    }
    EXPECT_EQ(rounds, event == "flush" || event == "hand-over" ? 30 : 20) << event;
  }
}

TEST_F(LeaseTable, WaitsForALapsedMountOnlyWhileItFlushesOrIsHeldUpHere) {
  for (const std::string state : {"idle", "flushing", "held up"}) {
    SCOPED_TRACE(state);
    wire::RenewLeases request;
    if (state == "flushing") request.add_flushing(0);
    if (state == "held up") sessions_.update(kHolder).held_up = ring.world().runtime().now();
    renew(request);
    wait(2s);
    EXPECT_TRUE(leases_.holders(2s).contains(kHolder));
    leases_.expire();
    EXPECT_EQ(leases_.holders(0s).contains(kHolder), state == "flushing");
    const auto recall = [&](RecallKind kind) { return leases_.recall(kHolder, {kind}, 0, {.silence = 0s}); };
    EXPECT_EQ(recall(RecallKind::all_dirty), state == "idle" ? Recalled::silent : Recalled::pending);
    EXPECT_EQ(recall(RecallKind::releases), Recalled::silent);
    wait(1s);
    EXPECT_EQ(recall(RecallKind::all_dirty), Recalled::silent);
  }
}

TEST_F(LeaseTable, AsksAMountOnlyForWhatItKnowsOrWatches) {
  EXPECT_EQ(leases_.recall(kHolder, {RecallKind::releases}, 0, {.silence = 0s}), Recalled::silent) << "before 0.4";
  for (const Ino watched : {1U, 2U}) leases_.watch_quota(incarnation_, watched);
  for (const Ino changed : {3U, 2U, 1U}) {
    leases_.recall_grants(changed);
    EXPECT_EQ(renew().inos_size(), changed == 3 ? 0 : 1);
    answer_recall(renew().recall());
  }
}

TEST_F(LeaseTable, SharesAFlushBetweenRetriesButNotAcrossAnElection) {
  auto& world = ring.world();
  TaskGroup tasks(world.runtime());
  SharedFlushes flushes(world.runtime(), leases_, tasks);
  const auto flush = [&](Time known_from) { return world.run(flushes.wait(1, known_from, {}, 100ms)).code(); };
  EXPECT_EQ(flush(Time::min()), Errc::busy);
  answer_recall(renew().recall());
  EXPECT_EQ(flush(Time::min()), Errc::ok);
  const auto later = world.runtime().now() + 150ms;
  for (const int recalls : {0, 1}) {
    EXPECT_EQ(flush(later), Errc::busy);
    EXPECT_EQ(renew().inos_size(), recalls);
  }
  answer_recall(renew().recall());
  EXPECT_EQ(flush(later), Errc::ok);
  world.run(tasks.join());
}

TEST_F(LeaseTable, GivesASilentWriterItsGraceAgainInANewTermOrMuchLater) {
  wait(1s);
  for (const std::string event : {"first", "election", "much later"}) {
    if (event == "election") leases_.began_to_lead(0);
    if (event == "much later") wait(30s);
    for (const auto outcome : {Recalled::pending, Recalled::pending, Recalled::silent}) {
      EXPECT_EQ(recall_writes(), outcome) << event;
      wait(1s);
    }
  }
}

TEST_F(LeaseTable, FlushesEachMountAndReportsTheWorstOutcome) {
  for (const Session silent : {kHolder - 1, kHolder + 1}) {
    ring.world().spawn("answer", [](Leases& leases, Runtime& runtime, wire::RenewLeases request) -> awaitable<void> {
      co_await runtime.sleep(100ms);
      request.add_done((co_await leases.renew(request)).value().header.leases().recall());
      std::ignore = co_await leases.renew(request);
    }(leases_, ring.world().runtime(), renewal()));
    const auto until = ring.world().now() + 500ms;
    EXPECT_EQ(
        ring.world().run(leases_.recall_from_all({kHolder, silent}, RecallKind::all_dirty, {.silence = 0s}, until)),
        Recalled::silent);
    EXPECT_EQ(renew().inos_size(), 0);
  }
}

}  // namespace
}  // namespace chordfs
