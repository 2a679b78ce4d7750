// A rename across arcs happens once or not at all, whichever message is late and whoever restarts.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

bool is_finish(const wire::Request& request) {
  return request.operation().operation().has_finish();
}
bool is_inquiry(const wire::Request& request) {
  return request.query().query().has_transaction_state();
}
bool is_prepare_of_inode(const wire::Request& request) {
  return request.operation().operation().has_prepare() && request.operation().arc() == 3;
}

/// Arc 1 has the old name and coordinates. Arc 2 has the new name, and arc 3 the inode.
class AcrossArcs : public NameTest {
 protected:
  AcrossArcs() : NameTest({.arc_bits = 2}) {
    const auto origin = directory_in(3);
    file = make(far, origin, "file");
    EXPECT_EQ(move(far, {origin, "file"}, from), Errc::ok);
    wait(1s);
  }
  void expect_moved(bool is_moved) {
    EXPECT_GT(held, 0);
    EXPECT_EQ(ino_at(near, from), is_moved ? 0 : file);
    EXPECT_EQ(ino_at(near, to), is_moved ? file : 0);
    EXPECT_EQ(stat().parent(), is_moved ? to.dir : from.dir);
  }
  void commit_unfinished() {
    hold([](const wire::Request& request) { return is_finish(request) || is_inquiry(request); });
    start_rename();
    wait(1s);
    ASSERT_EQ(ino_at(near, from), 0U);
  }
  awaitable<void> rename_task(FileSystem& files) {
    code = (co_await files.rename(from.dir, from.name, to.dir, to.name, Rename::plain, {}, kCall)).code();
  }
  void start_rename() {
    far.begin([this](FileSystem& files) { return files.serve(kCall, rename_task(files)); });
  }
  void TearDown() override { far.die(); }

  static constexpr CallNumber kCall = 1;
  const Place from{directory_in(1), "from"}, to{directory_in(2), "to"};
  Errc code = Errc::cancelled;
};

TEST_F(AcrossArcs, ADecisionIsKeptUntilTheParticipantsAskForIt) {
  commit_unfinished();
  wait(25s);
  hold(is_finish);
  expect_moved(true);
}

TEST_F(AcrossArcs, RestartedParticipantsAskForTheDecision) {
  commit_unfinished();
  restart_nodes();
  hold(is_finish);
  expect_moved(true);
}

TEST_F(AcrossArcs, ARestartedCoordinatorFinishesWhatItHasDecided) {
  commit_unfinished();
  restart_nodes();
  hold(is_inquiry);
  expect_moved(true);
}

TEST_F(AcrossArcs, AParticipantWaitsForASlowOne) {
  hold(is_prepare_of_inode);
  start_rename();
  wait(2500ms);
  ASSERT_EQ(code, Errc::cancelled);
  let_pass();
  far.wait();
  EXPECT_EQ(code, Errc::ok);
  expect_moved(true);
}

TEST_F(AcrossArcs, WhatWasUndecidedAtARestartIsAborted) {
  hold(is_prepare_of_inode);
  start_rename();
  wait(100ms);
  far.die();
  restart_nodes();
  let_pass();
  expect_moved(false);
}

TEST_F(AcrossArcs, AKilledRenameIsNotDecidedLater) {
  // The return of a delegation would tell the arcs that the rename was given up.
  ASSERT_EQ(read(near), "111");
  wait(3s);
  auto& files = files_of(far);
  hold(is_prepare_of_inode);
  start_rename();
  wait(100ms);
  const auto now = far.host().runtime().now();
  wait(std::max(files.abandon(kCall), now) - now);
  let_pass();
  wait(1s);
  expect_moved(false);
}

TEST_F(AcrossArcs, AFullParticipantGivesEnospcAndHoldsUpNobody) {
  hold(is_prepare_of_inode, Errc::disk_full);
  EXPECT_EQ(move(far, from, to), Errc::disk_full);
  EXPECT_LT(time_of([&] { expect_moved(false); }), 200ms);
}

TEST_F(AcrossArcs, ARetryGetsItsAnswerAfterLaterCallsAndARestart) {
  network().options().serves_refused = true;
  hold([](const wire::Request& request) {
    const auto& parts = request.transaction().transaction().parts();
    return parts.size() > 1 && parts[0].arc() == 1;
  });
  start_rename();
  wait(100ms);
  Errc later{};
  start(far, later, [this](FileSystem& files) { return files.make(from.dir, "later", {}, {}); });
  ASSERT_EQ(move(near, to, from), Errc::ok);
  wait(100ms);
  ASSERT_EQ(later, Errc::ok);
  restart_nodes();
  let_pass();
  far.wait();
  EXPECT_EQ(code, Errc::ok);
  expect_moved(false);
}

// The first rename has checked its ancestors, and waits for a participant.
TEST_F(AcrossArcs, TwoDirectoriesAreNotMovedIntoEachOther) {
  const auto origin = directory_in(3);
  const auto make_at = [&](Ino near_to, const Place& place) {
    const auto name = fresh_name();
    const auto ino = make(far, near_to, name, kNewDirectory);
    EXPECT_EQ(move(far, {near_to, name}, place), Errc::ok);
    return make(far, ino, "inner", kNewDirectory);
  };
  for (const ArcNumber coordinator : {0U, 1U}) {
    const Place one{directory_in(coordinator), "one"}, other{directory_in(coordinator), "other"};
    const auto in_one = make_at(origin, one), in_other = make_at(to.dir, other);
    held = 0;
    hold([&, moved = ino_at(far, one)](const wire::Request& request) {
      return request.operation().arc() != 0 &&
             std::ranges::any_of(request.operation().operation().prepare().steps(), [&](const auto& step) {
               return step.moved().ino() == moved || step.insert().ino() == moved;
             });
    });
    start(far, code, [&](FileSystem& files) { return files.rename(one.dir, one.name, in_other, "x", Rename::plain); });
    wait(100ms);
    EXPECT_GT(held, 0);
    ring.world().after(200ms, [this] { let_pass(); });
    EXPECT_EQ(move(near, other, {in_one, "x"}), Errc::invalid);
    far.wait();
    EXPECT_EQ(code, Errc::ok);
  }
}

// At some of these moments the decision times out, and is committed afterwards.
TEST_F(AcrossArcs, ARenameIsWholeWheneverTheDisksStall) {
  const auto set_sync_time = [&](Duration time) {
    for (RingWorld::Index node = 0; node < ring.node_count(); ++node) ring.disk(node).options().latency.sync = time;
  };
  for (auto after = 1000us; after < 6ms; after += 500us) {
    SCOPED_TRACE(after.count());
    start_rename();
    wait(after);
    set_sync_time(3s);
    wait(1s);
    set_sync_time(1ms);
    if (code == Errc::cancelled) ++held;
    far.wait();
    ASSERT_EQ(code, Errc::ok);
    expect_moved(true);
    ASSERT_EQ(move(far, to, from), Errc::ok);
    wait(5s);
  }
}

TEST_F(AcrossArcs, ARenameOutlastsAnUnreachableParticipantAndALaterTransaction) {
  const auto last = directory_in(3);
  make(near, from.dir, "later");
  hold([this](const wire::Request& request) {
    return is_prepare_of_inode(request) && request.operation().operation().prepare().steps(0).moved().ino() == file;
  });
  start_rename();
  wait(10s);
  ASSERT_EQ(move(near, {from.dir, "later"}, {last, "later"}), Errc::ok);
  wait(20ms);
  let_pass();
  far.wait();
  EXPECT_EQ(code, Errc::ok);
  expect_moved(true);
}

TEST_F(AcrossArcs, NoDirectoryMovesWhileItsNewAncestorsAreUnknown) {
  for (const ArcNumber coordinator : {0U, 1U}) {
    const Place top{directory_in(coordinator), "top"};
    // The coordinator does not lead all of these arcs.
    auto inner = make(far, top.dir, top.name, kNewDirectory);
    for (ArcNumber arc = 0; arc < 4; ++arc) {
      const Place made{directory_in(arc), "inner"}, below{inner, "inner"};
      inner = make(far, made.dir, made.name, kNewDirectory);
      ASSERT_EQ(move(far, made, below), Errc::ok);
    }
    hold([](const wire::Request& request) { return request.query().query().get_inode().parent_only(); });
    ring.world().after(10s, [this] { let_pass(); });
    EXPECT_GE(time_of([&] { EXPECT_EQ(move(far, top, {inner, "loop"}), Errc::invalid); }), 10s);
    const auto took = time_of([&] {
      EXPECT_EQ(move(far, top, {inner, "loop"}), Errc::invalid);
      EXPECT_EQ(move(far, top, {to.dir, fresh_name()}), Errc::ok);
    });
    EXPECT_LT(took, 200ms);
  }
}

TEST_F(AcrossArcs, ARefusalByTheCoordinatorHoldsUpNeitherCallsNorSnapshots) {
  EXPECT_EQ(link(far, file, from), Errc::exists);
  EXPECT_LT(time_of([&] { EXPECT_EQ(stat().nlink(), 1U); }), 200ms);
  EXPECT_TRUE(snapshot(kRootIno));
}

TEST_F(AcrossArcs, ASnapshotWaitsForTheParticipants) {
  commit_unfinished();
  ring.world().after(1s, [this] { let_pass(); });
  EXPECT_GE(time_of([&] { EXPECT_TRUE(snapshot(kRootIno)); }), 1s);
}

}  // namespace
}  // namespace chordfs
