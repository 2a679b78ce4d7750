// What a directory counts, and where its quota and its read-only state apply.
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

std::int64_t du(ShellBed& bed, Ino dir) {
  bed.sh("sync");
  Bed::run(bed.near, [](FileSystem& files) { return settle_sums(files.client()); });
  return bed.sum(dir).bytes();
}

TEST(DirectorySums, CountAHardLinkAtANameThatItStillHas) {
  const std::map<std::string, int> rows{{"ln f g; mv g dir/g; rm f", 106},
                                        {"ln f dir/g; mv dir/g g; rm f", 6},
                                        {"ln f dir/g; rm dir/g; ln f g; rm f", 6},
                                        {"ln f g; rm g; ln f dir/g; rm f", 106},
                                        {"ln f g; rm f; ln g dir/g; rm g", 106},
                                        {"ln f g; mv f dir/f", 106},
                                        {"mv f dir/file", 103}};
  for (const auto& [script, bytes] : rows) {
    ShellBed bed;
    bed.sh("write f 100; " + script);
    EXPECT_EQ(du(bed, bed.dir), bytes) << script;
  }
}

TEST(DirectorySums, DuWaitsForTheSecondHalfOfARemoval) {
  ShellBed bed({.arc_bits = 2});
  bed.set_dirsync();
  bed.sh("apart a dir; write a/f 100; mv a/f dir/f");
  ASSERT_EQ(du(bed, bed.dir), 106);
  const Refusal refusal(bed, [&, until = bed.ring.world().now() + 2s](const auto& request) {
    return request.operation().operation().has_finish() && bed.ring.world().now() < until;
  });
  ASSERT_LT(bed.time_of([&] { bed.sh("rm dir/f; sync"); }), 1500ms);
  EXPECT_EQ(du(bed, bed.dir), 6);
}

TEST(DirectorySums, TheCountAfterAnUpgradeOutlastsFailuresAndARestart) {
  for (const bool has_small_pages : {false, true}) {
    ShellBed bed({.arc_bits = 2, .level = kLevelFirst});
    if (has_small_pages) ShellBed::shrink_pages();
    for (int i = 0; i < 70; ++i) bed.sh(fmt::format("write dir/{} 1", i));
    bed.sh("apart dir/a dir; write dir/a/f 100; ln dir/a/f dir/a/g; ln dir/a/f dir/a/h; sync");
    {
      const Refusal refusal(bed, ShellBed::names_an_inode);
      bed.sh("upgrade");
      bed.wait(5s);
      if (has_small_pages) bed.sh("restart");
      EXPECT_LT(bed.sum(bed.dir).bytes(), 176);
    }
    bed.wait(10s);
    for (const auto* script : {"sync", "rm dir/a/f", "rm dir/a/h"}) {
      bed.sh(script);
      EXPECT_EQ(du(bed, bed.dir), 176) << script;
    }
  }
}

class DirectoryLimits : public testing::Test, public ShellBed {
 protected:
  DirectoryLimits() {
    configure([this](wire::RingSettings& settings) {
      settings.set_quotas(true);
      settings.add_mirrors()->set_dir(dir);
    });
    sh("mkdir dir/a; mkdir dir/a/b; write dir/a/b/f 1; sweep");
  }
  void set_files_max(Ino ino, std::int64_t files) {
    wire::SetQuota step;
    step.mutable_limit()->set_files(files);
    apply(ino, step);
  }
  void set_read_only(Ino ino, bool is_read_only) {
    wire::SetQuota step;
    step.set_read_only(is_read_only);
    apply(ino, step);
  }

 private:
  void apply(Ino ino, wire::SetQuota step) {
    step.set_dir(ino);
    run(near, [&](FileSystem& files) { return files.set_limit(step); });
    wait(1s);
  }
};

TEST_F(DirectoryLimits, ReachAllLevelsBelowAndLeaveEachOtherAlone) {
  for (const Ino top : {dir, kRootIno}) {
    set_files_max(top, 1);
    for (const bool is_read_only : {true, false, true}) {
      set_read_only(top, is_read_only);
      EXPECT_EQ(attempt("mkdir dir/a/b/c"), is_read_only ? Errc::read_only : Errc::over_quota);
    }
    set_files_max(top, 0);
    for (const auto* script : {"write dir/a/b/f 1", "chmod dir/a/b/f", "chmod dir"})
      EXPECT_EQ(attempt(script), Errc::read_only) << script;
    EXPECT_EQ(attempt("write outside 1"), top == dir ? Errc::ok : Errc::read_only);
    set_read_only(top, false);
  }
}

TEST_F(DirectoryLimits, DoNotBindTheWorkerOfAMirror) {
  set_files_max(dir, 1);
  set_read_only(dir, true);
  ASSERT_EQ(attempt("mkdir dir/a/c"), Errc::read_only);
  files_of(far).work_for_mirror();
  sh("mkdir dir/a/c; sync");
}

TEST_F(DirectoryLimits, AreNotSkippedIfAnAncestorCannotBeRead) {
  const auto below = resolve(far, "dir/a/b");
  set_read_only(dir, true);
  const Refusal refusal(*this,
                        [this](const auto& request) { return request.query().query().get_inode().ino() == dir; });
  EXPECT_FALSE(call(far, [&](FileSystem& files) { return files.check_writable(below); }));
}

TEST_F(DirectoryLimits, MountsShareALimitOnFilesExactly) {
  set_files_max(dir, 5 + 20);
  int made = 0;
  for (auto* host : {&far, &near})
    host->begin([&, prefix = host == &far ? "far" : "near"](FileSystem& files) -> awaitable<void> {
      for (int i = 0; i < 21; ++i) made += (co_await files.make(dir, prefix + std::to_string(i), {}, {})) ? 1 : 0;
    });
  for (auto* host : {&far, &near}) host->wait();
  EXPECT_EQ(made, 20);
}

}  // namespace
}  // namespace chordfs
