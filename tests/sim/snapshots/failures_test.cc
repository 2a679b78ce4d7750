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
    ShellBed bed({.arc_bits = 2});
    bed.network().options().serves_refused = true;
    {
      const Refusal refusal(bed, choice);
      bed.near.begin([&](FileSystem& files) -> awaitable<void> {
        EXPECT_TRUE(co_await take_snapshot(ring_client_of(files), bed.dir, "s"));
      });
      bed.wait(5s);
      EXPECT_LT(bed.time_of([&] { bed.sh("write dir/late 1"); }), 500ms);
    }
    bed.near.wait();
    bed.sh("rm dir/late; sync");
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots/s"), testing::Contains("late"));
  }
}

TEST(SnapshotFailures, AFailedUnmarkingIsRepeatedAndHoldsUpNoOtherSnapshot) {
  ShellBed bed({.arc_bits = 2});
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

}  // namespace
}  // namespace chordfs
