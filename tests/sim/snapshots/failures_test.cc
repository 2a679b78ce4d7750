// Snapshots are taken and removed while requests between the nodes fail.

#include "daemon/arc/keys.h"
#include "daemon/store/records/log_record.h"
#include "proto/tree/records/keys.h"
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

bool marks_a_directory(const wire::Request& request) {
  return std::ranges::any_of(request.operation().operation().execute().steps(), &wire::Step::has_mark_directory);
}

TEST(SnapshotFailures, NoneIsTakenUntilEveryStepIsConfirmedAndProgramsGoOn) {
  using Cut = wire::CutRequest;
  std::vector<Refusal::Choice> choices{marks_a_directory};
  for (const auto step : {Cut::FLUSH, Cut::QUIET, Cut::CUT, Cut::RELEASE})
    choices.emplace_back([step](const auto& request) { return request.has_cut() && request.cut().step() == step; });
  for (int row = 0; const auto& choice : choices) {
    SCOPED_TRACE(row++);
    ShellBed bed(Bed::with_lone_leader({.arc_bits = 2}));
    bed.network().options().serves_refused = true;
    {
      const Refusal refusal(bed, choice);
      bed.begin_snapshot(bed.dir, "s");
      bed.wait(5s);
      EXPECT_LT(bed.time_of([&] { bed.sh("write dir/late 1"); }), 500ms);
    }
    bed.near.wait();
    bed.sh("rm dir/late; sync");
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots/s"), testing::Contains("late"));
  }
}

TEST(SnapshotFailures, AFailedUnmarkingIsRepeatedAndHoldsUpNoOtherSnapshot) {
  ShellBed bed(Bed::with_lone_leader({.arc_bits = 2}));
  bed.sh("rm dir/file; rm dir/new; mkdir a; sync; snapshot dir s; snapshot a first");
  {
    const Refusal refusal(bed, marks_a_directory);
    bed.sh("expire s; snapshot a second");
    EXPECT_EQ(bed.attempt("rmdir dir"), Errc::not_empty);
  }
  bed.sh("sweep; rmdir dir; sync");
}

TEST(SnapshotFailures, TheNextOneRestoresAMarkThatRecoveryHasTakenBack) {
  ShellBed bed({.arc_bits = 0});
  bed.sh("mkdir a; sync; snapshot a first");
  const auto key = tree::inode_key(ShellBed::resolve(bed.far, "a"));
  bed.edit_records([&](const RecordView& view, Batch& batch) {
    const auto stored = view.get(keys::record(0, key)).value();
    wire::Inode inode;
    ASSERT_TRUE(inode.ParseFromString(std::string(open_record(key, stored).value())));
    inode.mutable_attr()->set_has_snapshots(false);
    batch.put(keys::record(0, key), seal_record(key, inode.SerializeAsString()));
  });
  ASSERT_EQ(ShellBed::resolve(bed.near, "a/.snapshots"), 0U);
  bed.sh("snapshot a second");
  EXPECT_THAT(ShellBed::ls(bed.near, "a/.snapshots"), testing::ElementsAre("first", "second"));
}

TEST(SnapshotFailures, ASweepThatGetsNoAnswerDropsNothingAndIsRepeated) {
  const std::vector<Refusal::Choice> choices{
      [](const auto& request) { return request.query().query().has_list_parents(); },
      [](const auto& request) { return request.query().query().snapshots().has_removals(); },
      [](const auto& request) { return request.query().query().snapshots().find_cuts().up_to_size() > 0; }};
  for (int row = 0; const auto& choice : choices) {
    SCOPED_TRACE(row++);
    ShellBed bed({.arc_bits = 2, .sweep_every = 10min, .keep_deleted = 0s});
    bed.sh("apart home; write home/f; apart dir/a home/f; mv home/f dir/a/f; snapshot dir old");
    const auto then = bed.picture("dir");
    bed.sh(
        "write home/g; mv home/g dir/a/g; snapshot dir gone; truncate dir/a/f; truncate dir/a/g; snapshot dir empty");
    bed.wait(5s);
    {
      const Refusal refusal(bed, choice);
      bed.sh("expire gone");
      bed.wait(10s);
      EXPECT_EQ(bed.blocks(), 2U);
    }
    bed.wait(10s);
    EXPECT_EQ(bed.blocks(), 1U);
    EXPECT_EQ(bed.picture("dir/.snapshots/old"), then);
  }
}

TEST(SnapshotFailures, ALeaderAsksUntilItLearnsOfARemoval) {
  ShellBed bed({.arc_bits = 2});
  bed.sh("apart a; snapshot a stays; snapshot a s");
  const auto top = ShellBed::resolve(bed.far, "a/.snapshots/s");
  ASSERT_EQ(Bed::lookup(bed.far, top, "absent").code(), Errc::not_found);
  bed.wait(3s);
  {
    const Refusal refusal(bed, [](const auto& request) { return request.query().query().has_get_settings(); });
    bed.sh("expire s");
    bed.wait(3s);
  }
  EXPECT_EQ(Bed::lookup(bed.far, top, "uncached").code(), Errc::bad_handle);
}

TEST(SnapshotFailures, ACutWaitsForBothHalvesOfARename) {
  ShellBed bed({.arc_bits = 3});
  bed.set_dirsync();
  bed.sh("apart dir/a dir; snapshot dir first");
  for (const auto* script : {"mv dir/file dir/a/file", "mv dir/a/file dir/file"}) {
    {
      const Refusal refusal(bed, [](const auto& request) { return request.operation().operation().has_finish(); });
      bed.sh(script);
      bed.begin_snapshot(kRootIno, "s");
      bed.wait(3s);
      EXPECT_FALSE(bed.taken.contains("s")) << script;
    }
    bed.near.wait();
    EXPECT_EQ(bed.picture(".snapshots/s/dir"), bed.picture("dir"));
    bed.sh("expire s");
    bed.taken.erase("s");
  }
}

TEST(SnapshotFailures, LaterAttemptsAllowForSlowLinks) {
  ShellBed bed({.arc_bits = 2, .evict_after = 1h});
  bed.network().options().latency = [](const SimHost&, const SimHost&) -> Duration { return 110ms; };
  bed.sh("snapshot dir s");
  EXPECT_GT(bed.taken.at("s").cut(), 1U);
}

TEST(SnapshotFailures, TheNextLeaderTakesAllThatArePendingAndEachStandsAlone) {
  ShellBed bed({.arc_bits = 2, .evict_after = 1h, .keep_deleted = 0s});
  bed.sh("mkdir a; write dir/f; ln dir/f dir/g; sync");
  ShellBed::shrink_pages();
  const auto then = bed.picture("dir");
  {
    const Refusal refusal(bed, [](const auto& request) { return request.has_cut(); });
    bed.begin_snapshot(ShellBed::resolve(bed.far, "a"), "other");
    for (const auto* name : {"1", "2", "3"}) bed.begin_snapshot(bed.dir, name);
    bed.wait(2s);
    bed.sh("restart");
  }
  bed.near.wait();
  for (const auto& [name, snapshot] : bed.taken) EXPECT_EQ(snapshot.cut(), bed.taken.at("other").cut()) << name;
  EXPECT_EQ(bed.attempt("rmdir a"), Errc::not_empty);
  bed.sh("write dir/f; rm dir/file; sweep; expire 1; expire 3; expire other; sweep");
  EXPECT_EQ(bed.picture("dir/.snapshots/2"), then);
}

TEST(SnapshotFailures, PendingOnesHideNoOtherFromTheList) {
  ShellBed bed({.arc_bits = 2});
  ShellBed::shrink_pages();
  bed.sh("snapshot dir a; snapshot dir b; snapshot dir c");
  {
    const Refusal refusal(bed, [](const auto& request) { return request.has_cut(); });
    for (const auto* name : {"1", "2", "3", "4"}) bed.begin_snapshot(bed.dir, name);
    bed.wait(2s);
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots"), testing::ElementsAre("a", "b", "c"));
  }
  bed.near.wait();
}

TEST(SnapshotFailures, ASweepAsksAnOlderNodeForTheParentsAtEachCut) {
  ShellBed bed({.arc_bits = 2, .level = 7, .keep_deleted = 0s});
  const Refusal refusal(
      bed, [](const auto& request) { return request.query().query().has_list_parents(); }, Errc::bad_message);
  // b and g share an arc. If another arc trimmed b's old parent first, g would count as part of the snapshot.
  bed.sh("apart home; write home/f; apart dir/a home; apart b home; mv home/f dir/a/f; write b/g");
  const auto then = bed.picture("dir");
  bed.sh("snapshot dir s; mv dir/a a; mv b dir/b; truncate a/f; truncate dir/b/g; snapshot dir later; sweep");
  EXPECT_EQ(bed.blocks(), 1U);
  EXPECT_EQ(bed.picture("dir/.snapshots/s"), then);
}

TEST(SnapshotFailures, OneThatRecoveryHasLostIsFreedWithin144Sweeps) {
  ShellBed bed({.arc_bits = 0, .sweep_every = 1s, .keep_deleted = 0s});
  bed.sh("write dir/f; snapshot dir lost; truncate dir/f; sweep");
  const auto catalog = tree::keys_with_prefix("v");
  for (const auto node : bed.ring.serving_nodes()) {
    Batch loss;
    bed.ring.disk(node).visible()->scan(keys::record(0, catalog.from), keys::record(0, catalog.to),
                                        [&](auto key, auto) {
                                          loss.erase(std::string(key));
                                          return true;
                                        });
    bed.ring.disk(node).set_records(std::move(loss));
  }
  ASSERT_EQ(bed.blocks(), 1U);
  bed.wait(150s);
  EXPECT_EQ(bed.blocks(), 0U);
}

TEST(RelaxedLog, ALockOutlastsAPowerCut) {
  Bed bed({.arc_bits = 0, .replicas = 1, .relaxed = true});
  bed.set_dirsync();
  const auto held = Bed::open(bed.far, bed.file), rival = Bed::open(bed.near, bed.file);
  bed.wait(3s);
  const auto node = bed.ring.holders(0).front();
  // The locks of a contended file are not delegated.
  ASSERT_EQ(Bed::lock(bed.near, rival, Bed::byte_lock(1)), Errc::ok);
  ASSERT_EQ(Bed::lock(bed.far, held, Bed::byte_lock(2)), Errc::ok);
  bed.wait(500ms);
  ASSERT_EQ(Bed::lock(bed.far, held), Errc::ok);
  const auto drop_unsynced = bed.ring.disk(node).save_first();
  bed.ring.host(node).power_off();
  drop_unsynced();
  bed.wait(100ms);
  bed.ring.restart(node);
  EXPECT_EQ(Bed::lock(bed.near, rival), Errc::would_block);
}

}  // namespace
}  // namespace chordfs
