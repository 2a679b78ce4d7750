// The index and the walk of `snapshot diff` give the lines that the manual describes.
#include "proto/snapshots/tree_diff.h"
#include "tests/sim/blocks/refusal.h"
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

struct DiffRow {
  std::string before, after, lines;
};

/// An unchanged hard link has the letter L.
std::string diff_lines(ShellBed& bed, const DiffOptions& options) {
  std::string lines;
  for (const auto& one :
       ShellBed::must(bed.near, [&](FileSystem& files) { return diff_trees(files.client(), options); }))
    lines += fmt::format("{}{}{}{}{}", lines.empty() ? "" : " ", "+M-RL"[std::to_underlying(one.kind)], one.from,
                         one.from.empty() ? "" : ">", one.path);
  return lines;
}

void expect_diffs(DiffOptions options, const std::vector<DiffRow>& rows) {
  for (const auto& [before, after, lines] : rows) {
    SCOPED_TRACE(after);
    ShellBed bed;
    ShellBed::shrink_pages();
    bed.sh(fmt::format("{}; snapshot dir old; {}", before, after));
    options.dir = bed.dir;
    options.older = bed.taken.at("old").cut();
    options.newer = 0;
    options.walks = false;
    EXPECT_EQ(diff_lines(bed, options), lines) << "live";
    bed.sh("snapshot dir new; mv dir/new dir/later");
    bed.wait(7s);
    options.newer = bed.taken.at("new").cut();
    EXPECT_EQ(diff_lines(bed, options), lines) << "after the sweep";
    options.walks = true;
    EXPECT_EQ(diff_lines(bed, options), lines) << "walk";
  }
}

TEST(SnapshotDiff, ListsEachChangedPathOnce) {
  expect_diffs(
      {}, {{"write f 1", "write f 2; mkdir a", ""},
           {"backdate dir/file", "write dir/file 3; backdate dir/file; setfattr dir/new user.a", "Mfile Mnew"},
           {"write f 1; ln f dir/f; ln f dir/g", "write f 2", "Mf Mg"},
           {"mkdir a; mkdir a/b; write a/b/f 1", "mv a dir/a; write dir/a/b/f 2", "M. +a +a/b +a/b/f"},
           {"mkdir dir/a; write dir/a/f 1", "mv dir/a a; write a/f 2", "M. -a"},
           {"mkdir dir/a; write dir/a/f 1", "mv dir/a dir/b; write dir/b/f 2", "M. -a +b +b/f"},
           {"mkdir dir/a; write dir/a/f 1; mkdir b; write b/g 1", "mv dir/a a; mv b dir/a", "M. Ma -a/f +a/g"},
           {"mkdir dir/a; write dir/a/f 1", "mv dir/a a; snapshot dir between; write a/f 2; sweep; mv a dir/a",
            "M. Ma Ma/f"},
           {"write dir/f 1", "chmod dir/f; snapshot dir between; chmod dir/file; sweep; expire between", "Mf Mfile"},
           {"mkdir a; write a/f 1", "rm dir/file; mv a dir/file", "M. Mfile +file/f"},
           {"mkdir dir/a; write dir/a/f 1", "mv dir/a a; mv dir/file dir/a", "M. Ma -file"},
           {"mkdir dir/a; write dir/a/f 1", "snapshot dir/a inner; chmod dir/a/f; sweep", "Ma/f"},
           {"mkdir dir/a; ln dir/file dir/a/f; ln dir/file g", "rm g", "Ma/f Mfile"},
           {"crowd dir", "rm dir/1; rm dir/2; rm dir/3; symlink dir/l x", "M. -1 -2 -3 +l"},
           {"crowd dir", "chmod dir/1; chmod dir/2; chmod dir/3; chmod dir/4; chmod dir/5", "M1 M2 M3 M4 M5"}});
}

TEST(SnapshotDiff, ARenameIsOneLineAndHidesNoChange) {
  std::vector<DiffRow> rows{
      {"mkdir dir/a; write dir/a/f 1; write dir/a/g 1", "mv dir/a dir/b; chmod dir/b/f", "M. Ra>b Mb/f"},
      {"mkdir dir/a; write dir/a/f 1", "mkdir dir/b; mv dir/a/f dir/b/f; rmdir dir/a", "M. -a +b Ra/f>b/f"},
      {"write f 1", "mv f dir/f; mv dir/file g", "M. +f -file"},
      {"fragment dir/f; symlink dir/l x", "mv dir/f dir/g; mv dir/l dir/m", "M. Rf>g Rl>m"},
      {"write dir/f 1", "mv dir/f f; mv dir/file dir/f; mv f dir/file", "M. Rfile>f Rf>file"},
      {"mkdir dir/a; write dir/a/f 1; write dir/a/h 1", "mv dir/a dir/b; mv dir/b/f dir/b/g; rm dir/b/h",
       "M. Ra>b Mb Ra/f>b/g -b/h"},
      {"mkdir dir/a; write dir/a/f 1", "mv dir/a a; ln a/f dir/g", "M. -a Ra/f>g"},
      {"write f 1; ln f dir/f", "mv dir/f dir/g", "M. Rf>g"},
      {"write dir/f 1", "ln dir/f dir/g", "M. Mf +g"},
      {"write dir/f 1; ln dir/f dir/g", "mv dir/f dir/x; mv dir/g dir/y", "M. Rf>x Rg>y"},
      {"mkdir dir/a", "setfattr dir/a user.a; mv dir/a dir/b", "M. Ra>b Mb"},
      {"write dir/f 1", "setfattr dir/f user.a; mv dir/f dir/file", "M. -file Rf>file Mfile"},
      {"backdate dir/file", "mv dir/file dir/g; write dir/g 3; backdate dir/g", "M. Rfile>g Mg"},
      {"fragment dir/f; backdate dir/f", "mv dir/f dir/g; patch dir/g 70000; backdate dir/g", "M. Rf>g Mg"},
      {"backdate dir/file", "mv dir/file dir/g; extend dir/g; backdate dir/g", "M. Rfile>g Mg"}};
  for (const std::string change : {"chmod", "chown", "chgrp", "chattr", "backdate"})
    rows.push_back({"write dir/f 1", change + " dir/f; mv dir/f dir/g", "M. Rf>g Mg"});
  expect_diffs({.renames = true}, rows);
}

TEST(SnapshotDiff, AddsTheUnchangedHardLinksOfListedFiles) {
  expect_diffs({.links = true}, {{"mkdir a; ln dir/file a/f; ln dir/new dir/g", "mv a dir/a", "M. +a +a/f Lfile"},
                                 {"ln dir/file dir/g", "chmod dir/g", "Mfile Mg"},
                                 {"mkdir dir/a; ln dir/file dir/a/f", "chmod dir", "M. La/f Lfile"}});
}

TEST(SnapshotDiff, WorksInBothDirectionsAndAcrossAnUpgradeUntilASnapshotIsRemoved) {
  for (const auto level : {7U, kLevelCurrent}) {
    ShellBed bed({.arc_bits = 1, .level = level});
    bed.sh("snapshot dir old; rm dir/file; sync; upgrade; snapshot dir new");
    const auto older = bed.taken.at("old").cut(), newer = bed.taken.at("new").cut();
    const DiffOptions forward{.dir = bed.dir, .older = older, .newer = newer},
        back{.dir = bed.dir, .older = newer, .newer = older};
    EXPECT_EQ(diff_lines(bed, forward), "M. -file");
    EXPECT_EQ(diff_lines(bed, back), "M. +file");
    bed.sh("expire old; sweep");
    for (const auto& options : {forward, back})
      EXPECT_EQ(Bed::call(bed.near, [&](FileSystem& files) { return diff_trees(files.client(), options); }).code(),
                Errc::bad_handle);
  }
}

TEST(SnapshotDiff, FailsRatherThanOmitWhatItCannotRead) {
  ShellBed bed;
  bed.sh("mkdir dir/a; write dir/a/f 1; snapshot dir old; chmod dir/a/f");
  const auto below = ShellBed::resolve(bed.far, "dir/a");
  const DiffOptions options{.dir = bed.dir, .older = bed.taken.at("old").cut()};
  ASSERT_EQ(diff_lines(bed, options), "Ma/f");
  for (const bool is_live : {false, true})
    for (const bool is_listing : {false, true}) {
      // The leader tells where the directory was in the snapshot.
      if (!is_live && !is_listing) continue;
      const Refusal refusal(bed, [&](const wire::Request& request) {
        const auto& query = request.query().query();
        return (query.at() == 0) == is_live && (is_listing ? query.read_dir().dir() : query.get_inode().ino()) == below;
      });
      EXPECT_FALSE(Bed::call(bed.near, [&](FileSystem& files) { return diff_trees(files.client(), options); }))
          << is_live << is_listing;
    }
}

TEST(SnapshotDiff, WalksOnlyWhileTheRingNeedsAVerify) {
  ShellBed bed;
  bed.sh("mkdir dir/idle; snapshot dir old; chmod dir/file");
  const auto idle = ShellBed::resolve(bed.far, "dir/idle");
  for (const bool needs_verify : {true, false}) {
    bed.configure([&](wire::RingSettings& settings) { settings.set_needs_verify(needs_verify); });
    bool has_walked = false;
    bed.network().options().refuse = [&](const SimHost&, const Request& request) {
      has_walked = has_walked || request.header.query().query().read_dir().dir() == idle;
      return Result<void>();
    };
    EXPECT_EQ(diff_lines(bed, {.dir = bed.dir, .older = bed.taken.at("old").cut()}), "Mfile");
    bed.network().options().refuse = nullptr;
    EXPECT_EQ(has_walked, needs_verify);
  }
}

TEST(SnapshotDiff, HasTheDirtyDataOfOtherMountsEachTimeAndNoAccessTime) {
  ShellBed bed;
  bed.set_dirsync();
  const auto other = ShellBed::resolve(bed.far, "dir/new");
  const auto first = bed.open_for_caching(bed.file);
  bed.sh("snapshot dir old");
  const DiffOptions options{.dir = bed.dir, .older = bed.taken.at("old").cut()};
  const auto atime = Bed::lookup(bed.far, bed.dir, "new").value().atime();
  bed.far.run([other](FileSystem& files) -> awaitable<void> {
    files.keep_access_times();
    files.accessed(other);
    co_return;
  });
  EXPECT_EQ(diff_lines(bed, options), "");
  ASSERT_EQ(bed.time_of([&] { EXPECT_EQ(Bed::pwrite(bed.far, first, "dirty"), Errc::ok); }), 0s);
  EXPECT_EQ(diff_lines(bed, options), "Mfile");
  bed.sh("sweep");
  ASSERT_NE(Bed::lookup(bed.near, bed.dir, "new").value().atime(), atime);
  EXPECT_EQ(diff_lines(bed, options), "Mfile");
}

TEST(SnapshotDiff, FailsIfASnapshotIsRemovedHalfWay) {
  for (const std::string removed : {"old", "new"}) {
    ShellBed bed;
    bed.sh("mkdir dir/a; write dir/a/f 1; snapshot dir old; chmod dir/a/f; snapshot dir new");
    const DiffOptions options{.dir = bed.dir, .older = bed.taken.at("old").cut(), .newer = bed.taken.at("new").cut()};
    {
      const Refusal refusal(
          bed, [](const auto& request) { return request.query().query().has_list_changes(); }, Errc::busy);
      bed.near.begin([&](FileSystem& files) -> awaitable<void> {
        EXPECT_EQ((co_await diff_trees(files.client(), options)).code(), Errc::bad_handle) << removed;
      });
      bed.wait(1s);
      bed.sh("expire " + removed);
      bed.wait(3s);
    }
    bed.near.wait();
  }
}

TEST(SnapshotDiff, WalksAfterARefusalOnlyIfTheRingIsOld) {
  for (const std::uint32_t level : {7U, kLevelCurrent})
    for (const auto code : {Errc::bad_message, Errc::not_permitted}) {
      ShellBed bed({.arc_bits = 2, .level = level});
      bed.sh("mkdir dir/a; write dir/a/f 1; snapshot dir old; chmod dir; chmod dir/a/f");
      const DiffOptions options{.dir = bed.dir, .older = bed.taken.at("old").cut(), .enough = 2};
      const Refusal refusal(bed, [](const auto& request) { return request.query().query().has_list_changes(); }, code);
      if (level == 7)
        EXPECT_EQ(diff_lines(bed, options), "M. Ma/f");
      else
        EXPECT_EQ(Bed::call(bed.near, [&](FileSystem& files) { return diff_trees(files.client(), options); }).code(),
                  code);
    }
}

TEST(SnapshotDiff, WalksForTooManyNames) {
  ShellBed bed;
  bed.sh("mkdir dir/a; write dir/a/f 1; snapshot dir old; chmod dir; chmod dir/a/f");
  DiffOptions options{.dir = bed.dir, .older = bed.taken.at("old").cut(), .enough = 2};
  EXPECT_EQ(diff_lines(bed, options), "M. Ma/f");
  options.names_max = 1;
  EXPECT_EQ(Bed::call(bed.near, [&](FileSystem& files) { return list_changed_names(files.client(), options); }).code(),
            Errc::not_supported);
  EXPECT_EQ(diff_lines(bed, options), "M. Ma/f");
}

TEST(SnapshotDiff, MissesNothingWhileAnUpgradeStillNamesTheInodes) {
  ShellBed bed({.arc_bits = 2, .level = kLevelFirst});
  bed.sh("apart dir/a dir; mv dir/file dir/a/file; sync");
  const Refusal refusal(bed, ShellBed::names_an_inode);
  bed.sh("upgrade; write dir/a/f 1; sweep");
  for (const std::string path : {"a/f", "a", "a/file"}) {
    bed.sh("snapshot dir old; chmod dir/" + path);
    EXPECT_EQ(diff_lines(bed, {.dir = bed.dir, .older = bed.taken.at("old").cut()}), "M" + path);
    bed.sh("expire old");
  }
}

}  // namespace
}  // namespace chordfs
