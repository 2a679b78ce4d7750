// The leader's table of leases, at moments that are too brief to meet on a ring.
#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "daemon/node/sessions/leases.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class LeaseTable : public BedTest {
 protected:
  static constexpr Session kHolder = 7, kOther = 8;
  using Inos = std::set<std::uint64_t>;

  wire::Leases renew(wire::RenewLeases request = {}) {
    request.set_session(kHolder);
    request.set_incarnation(incarnation_);
    auto reply = ring.world().run(leases_.renew(request)).value().header.leases();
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
  Leases leases_{ring.world().runtime(), const_cast<Arcs&>(*ring.node(ring.index_of(*ring.leader_of(0)))->arcs()),
                 files_of(far).client(), sessions_, opens_};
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
  for (const std::string event : {"nothing", "second change", "change of another inode", "unsettled", "recall"}) {
    ++ino_;
    const Leases::Change change(leases_, 0, Inos{event.ends_with("inode") ? 1 : ino_});
    std::optional<Leases::Change> second;
    if (event.contains("change")) second.emplace(leases_, 0, Inos{ino_});
    if (event == "recall") recall_writes();
    wire::Answer answer;
    answer.add_attrs()->set_ino(ino_);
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

}  // namespace
}  // namespace chordfs
