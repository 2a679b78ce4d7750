// A leader's part in a cut, when the taker is late or dies.
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

class CutSteps : public testing::Test, public ShellBed {
 protected:
  using Cut = wire::CutRequest;

  explicit CutSteps(std::uint32_t level = kLevelCurrent)
      : ShellBed({.arc_bits = 0, .level = level, .keep_deleted = 0s}) {
    set_dirsync();
  }

  Endpoint address_of(std::size_t member) { return ring.endpoints().at(ring.holders(0).at(member)); }
  Errc step(Cut::Step which, std::uint64_t number, std::size_t member = 0) {
    Request request;
    auto& cut = *request.header.mutable_cut();
    cut.set_step(which);
    cut.set_number(number);
    cut.add_arcs(0);
    cut.set_milliseconds(1000);
    const auto node = address_of(member);
    return answered(call(near, [&](FileSystem& files) { return ring_client_of(files).call(node, request, 5s); }))
        .code();
  }
  Duration time_of_change() {
    return time_of([this] { make(far, dir, std::to_string(++changes_)); });
  }

  int changes_ = 0;
};

TEST_F(CutSteps, ProgramsWaitTwoSecondsForADeadTakerAndItsCutIsVoid) {
  ASSERT_EQ(step(Cut::QUIET, 1), Errc::ok);
  ASSERT_EQ(step(Cut::CUT, 1), Errc::ok);
  const auto took = time_of_change();
  EXPECT_GT(took, 1s);
  EXPECT_LT(took, 4s);
  EXPECT_EQ(step(Cut::RELEASE, 1), Errc::stale);
}

TEST_F(CutSteps, CountOnlyInTheirOrder) {
  ASSERT_EQ(step(Cut::QUIET, 1), Errc::ok);
  EXPECT_EQ(step(Cut::RELEASE, 1), Errc::stale);
  for (const auto which : {Cut::CUT, Cut::RELEASE, Cut::QUIET}) EXPECT_EQ(step(which, 2), Errc::stale);
  for (const auto which : {Cut::QUIET, Cut::CUT, Cut::RELEASE}) {
    EXPECT_EQ(step(which, 2), Errc::stale);
    EXPECT_EQ(step(which, 3), Errc::ok);
  }
  EXPECT_LT(time_of_change(), 500ms);
}

TEST_F(CutSteps, WaitForASlowCommitWhileTheGateIsClosed) {
  wait(2s);
  for (const auto node : ring.serving_nodes()) ring.disk(node).options().latency.sync = 900ms;
  for (const auto which : {Cut::QUIET, Cut::CUT, Cut::RELEASE}) EXPECT_EQ(step(which, 1), Errc::ok) << which;
}

TEST_F(CutSteps, WaitOnceForAMountThatHasJustFallenSilentAndHasNoInodeLeased) {
  Request request;
  request.header.mutable_renew_leases()->set_session(1);
  request.header.mutable_renew_leases()->add_arcs(0);
  ASSERT_TRUE(call(near, [&](FileSystem& files) { return ring_client_of(files).call(address_of(0), request, 1s); }));
  wait(2s);
  EXPECT_GE(time_of([this] { EXPECT_EQ(step(Cut::FLUSH, 1), Errc::ok); }), 2s);
  EXPECT_LT(time_of([this] { EXPECT_EQ(step(Cut::FLUSH, 2), Errc::ok); }), 500ms);
}

TEST_F(CutSteps, AreRefusedByAFollower) {
  EXPECT_EQ(step(Cut::QUIET, 1, 1), Errc::not_owner);
}

TEST_F(CutSteps, FailOnALeaderThatIsCutOffAndDoesNotKnowItYet) {
  for (const auto which : {Cut::QUIET, Cut::CUT}) ASSERT_EQ(step(which, 1), Errc::ok);
  network().partition({{ring.leader_of(0), &near.host()}});
  EXPECT_NE(step(Cut::RELEASE, 1), Errc::ok);
}

TEST_F(CutSteps, ThatArc0HasLostInARecoveryPreventNoSnapshot) {
  for (const auto which : {Cut::QUIET, Cut::CUT, Cut::RELEASE}) ASSERT_EQ(step(which, 200'000), Errc::ok);
  const auto snapshot =
      call(near, [this](FileSystem& files) { return take_snapshot(ring_client_of(files), dir, "s"); });
  ASSERT_TRUE(snapshot);
  EXPECT_GT(snapshot->cut(), 200'000U);
}

TEST_F(CutSteps, HoldReadsTooAndNoLongerThanUntilTheRelease) {
  for (const std::uint64_t number : {1, 2}) {
    for (const auto which : {Cut::QUIET, Cut::CUT}) ASSERT_EQ(step(which, number), Errc::ok);
    bool is_answered = false;
    far.begin([&](FileSystem& files) -> awaitable<void> {
      is_answered = (co_await read_sum(files.client(), dir)).has_value();
    });
    wait(200ms);
    EXPECT_FALSE(is_answered);
    EXPECT_EQ(step(Cut::RELEASE, number), Errc::ok);
    EXPECT_LT(time_of([&] { far.wait(); }), 20ms);
    EXPECT_TRUE(is_answered);
  }
}

class UndecidedCut : public CutSteps, public testing::WithParamInterface<std::uint32_t> {
 protected:
  UndecidedCut() : CutSteps(GetParam()) {}
};

TEST_P(UndecidedCut, KeepsItsDataThroughSweepsAndTheRemovalOfTheLastSnapshot) {
  sh("snapshot dir earlier; write dir/f; write dir/g");
  for (const auto which : {Cut::QUIET, Cut::CUT, Cut::RELEASE}) ASSERT_EQ(step(which, 2), Errc::ok);
  sh("truncate dir/f; sweep; expire earlier; sweep; truncate dir/g; sweep");
  EXPECT_EQ(blocks(), 2U);
  sh("snapshot dir later; sweep");
  EXPECT_EQ(blocks(), 0U);
}
INSTANTIATE_TEST_SUITE_P(Levels, UndecidedCut, testing::Values(7U, kLevelCurrent));

}  // namespace
}  // namespace chordfs
