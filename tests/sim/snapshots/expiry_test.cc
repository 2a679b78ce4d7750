// When the leaders take files out of the trash, and what they report of it.
#include "tests/proto/rpc/captured_log.h"
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

class TrashExpiry : public testing::Test, public ShellBed {
 protected:
  TrashExpiry() : ShellBed({.arc_bits = 2, .evict_after = 1h, .keep_deleted = 24h}) {}
  void keep_for(Duration time) {
    configure([&](wire::RingSettings& settings) { settings.set_keep_deleted_seconds(time / 1s); });
  }
  /// `df` counts these bytes as free.
  std::uint64_t reported_bytes() {
    std::uint64_t bytes = 0;
    for (const auto& node : must(near, [](FileSystem& files) { return files.client().walk(); }))
      bytes += node.trash_bytes();
    return bytes;
  }
  SimHost& leader() { return *ring.leader_of(arc_of_partition(ring.map(), dir, 0)); }
};

TEST_F(TrashExpiry, IgnoresTheWrongClockOfALeader) {
  sh("apart a dir; write a/f 1; mv a/f dir/f; mv dir/new a/new");
  auto& wrong = leader();
  wrong.set_wall_error(-48h);
  wait(11s);
  sh("rm dir/file; rm dir/f; rm a/new; sweep");
  wrong.set_wall_error(48h);
  sh("sweep; restore dir/file; restore dir/f; restore a/new");
}

TEST_F(TrashExpiry, TakesWhatBearsAFutureTimeForSpaceOrWhenTurnedOff) {
  for (const bool is_turned_off : {false, true}) {
    skip(100h);
    sh("write old 4000000; rm old; sweep");
    skip(-100h);
    ASSERT_EQ(reported_bytes(), 4'000'000U);
    if (is_turned_off)
      keep_for(0s);
    else
      fill_disks();
    sh("write f");
    unfill_disks();
    wait(10s);
    EXPECT_EQ(reported_bytes(), 0U) << is_turned_off;
  }
}

TEST_F(TrashExpiry, WaitsWhileALeaderCannotLearnTheNewSetting) {
  sh("apart a");
  for (const auto before : {0s, 1s}) {
    keep_for(before);
    sh("write a/f 1");
    wait(5s);
    int refused = 0;
    network().options().refuse = [&](const SimHost& from, const Request& request) -> Result<void> {
      if (&from == &near.host() || !request.header.query().query().has_get_settings()) return {};
      ++refused;
      return {Errc::io_error, "injected"};
    };
    keep_for(24h);
    wait(3s);
    sh("rm a/f; sweep");
    network().options().refuse = nullptr;
    EXPECT_GT(refused, 0);
    sh("restore a/f");
  }
}

TEST_F(TrashExpiry, TreatsEachRemovalOfANameByItself) {
  sh("write dir/f 1; rm dir/f; sync");
  skip(20h);
  sh("write dir/f 2; rm dir/f; write dir/f 3; rm dir/f; restore dir/f dir/g");
  ASSERT_EQ(trash(dir).size(), 2U);
  skip(5h);
  for (const auto* name : {"", "f"}) {
    const auto left = trash(dir, name);
    ASSERT_EQ(left.size(), 1U);
    EXPECT_TRUE(left[0].what.state().is_restorable());
    EXPECT_EQ(left[0].what.state().size(), 2U);
  }
}

TEST_F(TrashExpiry, LeavesNeitherHardLinksNorFragmentedFilesBehind) {
  shrink_pages();
  for (const auto* script : {"ln dir/file dir/f; sync; rm dir/f", "ln dir/file dir/f; sync; rm dir/f",
                             "write dir/a; write dir/b; write dir/c; fragment dir/a; fragment dir/b; fragment dir/c; "
                             "mv dir/a a; mv dir/b b; rm a; rm b; rm dir/c"}) {
    sh(script);
    wait(15s);
    ASSERT_EQ(trash(dir).size(), 1U);
    skip(25h);
    EXPECT_EQ(trash(dir).size(), 0U) << script;
  }
  sh("sweep");
  EXPECT_EQ(blocks(), 0U);
  EXPECT_EQ(reported_bytes(), 0U);
  EXPECT_EQ(read(near), "111");
}

TEST_F(TrashExpiry, AnswersEachShortageAndLogsOnlyThose) {
  const CapturedLog log;
  sh("rm dir/new; sync");
  skip(25h);
  ASSERT_EQ(trash(dir).size(), 0U);
  EXPECT_FALSE(log.has("from the trash early"));
  for (int shortage = 0; shortage < 2; ++shortage) {
    sh("write old 4000000; rm old; sweep");
    skip(20h);
    sh("rm dir/file; sync");
    fill_disks();
    sh("write f");
    unfill_disks();
    EXPECT_EQ(attempt("restore old"), Errc::not_found);
    sh("sweep; restore dir/file");
  }
  EXPECT_TRUE(log.has("from the trash early"));
}

TEST_F(TrashExpiry, AWriterAtFullDisksWaitsOnlyIfSomethingWasJustRemoved) {
  for (const auto keep : {24h, 0h}) {
    SCOPED_TRACE(keep.count());
    keep_for(keep);
    sh("write old 4000000; sweep");
    fill_disks();
    EXPECT_LT(time_of([&] { EXPECT_EQ(attempt("write refused"), Errc::disk_full); }), 5s);
    run(near, [](FileSystem& files) { return files.unlink(kRootIno, "old"); });
    wait(1s);
    sh("write f");
    unfill_disks();
  }
}

TEST_F(TrashExpiry, TheReportedSizeFollowsRemovalsRestoresAndLeaders) {
  for (const auto& [script, bytes] : std::vector<std::pair<std::string, std::uint64_t>>{
           {"rm dir/file", 3}, {"rm dir/new", 6}, {"restore dir/new", 3}}) {
    sh(script + "; sweep");
    EXPECT_EQ(reported_bytes(), bytes) << script;
  }
  auto& first = leader();
  first.pause();
  wait(10s);
  EXPECT_EQ(reported_bytes(), 3U);
  first.resume();
  wait(10s);
  EXPECT_EQ(reported_bytes(), 3U);
}

TEST_F(TrashExpiry, TheReportedSizeFollowsARestoreAcrossArcs) {
  sh("apart a dir; mv dir/file a/file; rm a/file; sweep");
  ASSERT_EQ(reported_bytes(), 3U);
  sh("restore a/file; sweep");
  EXPECT_EQ(reported_bytes(), 0U);
}

TEST_F(TrashExpiry, TheReportedSizeLeavesOutWhatSnapshotsHold) {
  sh("mkdir a; write a/held 400000; write a/grown 200000; write outside 100000; snapshot a s");
  sh("write a/later 30000; patch a/grown 200000; rm a/held; rm a/grown; rm a/later; rm outside; sweep");
  EXPECT_EQ(reported_bytes(), 130'010U);
  sh("restore a/held; rm a/held; sweep");
  EXPECT_EQ(reported_bytes(), 130'010U);
  sh("expire s; sweep");
  EXPECT_EQ(reported_bytes(), 730'010U);
}

TEST(NearlyFullDisk, HasLessThanATenthAndLessThan16GiBFree) {
  const auto is_nearly_full = [](std::uint64_t used_gib, std::uint64_t free_gib) {
    return DiskSpace{.total = std::uint64_t{1} << 50, .free = free_gib << 30, .used = used_gib << 30}.is_nearly_full();
  };
  EXPECT_TRUE(is_nearly_full(91, 9));
  EXPECT_FALSE(is_nearly_full(89, 11));
  EXPECT_TRUE(is_nearly_full(1000, 15));
  EXPECT_FALSE(is_nearly_full(1000, 17));
}

}  // namespace
}  // namespace chordfs
