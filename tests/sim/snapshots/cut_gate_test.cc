// A leader's part in a cut, when the taker is late or dies.
#include "proto/snapshots/catalog.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

class CutSteps : public BedTest {
 protected:
  using Cut = wire::CutRequest;

  CutSteps() { set_dirsync(); }

  Errc step(Cut::Step which, std::uint64_t number, std::size_t member = 0) {
    Request request;
    auto& cut = *request.header.mutable_cut();
    cut.set_step(which);
    cut.set_number(number);
    cut.add_arcs(0);
    cut.set_milliseconds(1000);
    const auto node = ring.endpoints().at(ring.holders(0).at(member));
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

}  // namespace
}  // namespace chordfs
