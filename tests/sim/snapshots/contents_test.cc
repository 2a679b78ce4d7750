// A snapshot keeps what lay below its directory, and takes no other space.
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

TEST(SnapshotContents, OutlastEveryChangeAndTheSweep) {
  const std::vector<std::pair<std::string, std::string>> rows{
      {"write dir/a 10; write dir/b 1000; write dir/c 10000; write dir/d",
       "write dir/a 9; write dir/b 999; write dir/c 10000; write dir/d"},
      {"write dir/a; fragment dir/a; write dir/b", "truncate dir/a; fragment dir/b; write dir/file"},
      {"write dir/a; fragment dir/a; truncate dir/a; extend dir/a", "write dir/a"},
      {"symlink dir/a target; setfattr dir/file user.a",
       "rm dir/a; setfattr dir/file user.b; chown dir/new; chmod dir"},
      {"mkdir dir/a; mkdir dir/a/b; write dir/a/b/f", "mv dir/a a; snapshot a later; write a/b/f; expire later"},
      {"mkdir dir/a; write dir/a/f", "mv dir/a/f f; rmdir dir/a; sweep; snapshot dir later; write f"},
      {"mkdir a; write a/f; snapshot dir earlier; mv a dir/a", "mv dir/a a; rm a/f; rmdir a"},
      {"write f; ln f g; ln f dir/f", "write f"},
      {"write f; ln f dir/f", "rm dir/f; ln f g; sweep; snapshot dir later; write f"},
      {"write dir/f", "crowd dir; rm dir/f"},
      {"crowd dir", "rm dir/3; write dir/7; mkdir dir/a; mkdir dir/b; mkdir dir/c; mkdir dir/d; mkdir dir/e"},
      {"write dir/f; snapshot dir earlier; expire earlier; sweep", "restart; write dir/f"}};
  for (const auto& [before, after] : rows) {
    for (const bool has_small_pages : {false, true}) {
      // With small pages a hard link counts as lying anywhere.
      if (!has_small_pages && !before.contains("ln ")) continue;
      SCOPED_TRACE(fmt::format("{} | {} | {}", before, after, has_small_pages));
      ShellBed bed;
      if (has_small_pages) ShellBed::shrink_pages();
      bed.sh(before + "; snapshot dir s");
      const auto then = bed.picture("dir");
      bed.sh(after + "; sweep");
      EXPECT_NE(bed.picture("dir"), then);
      EXPECT_EQ(bed.picture("dir/.snapshots/s"), then);
    }
  }
}

TEST(SnapshotContents, SharedDataStaysUntilTheLastSnapshotIsRemoved) {
  const std::map<char, std::string> paths{
      {'1', "dir/a/.snapshots/1"}, {'2', "dir/.snapshots/2/a"}, {'3', "dir/a/.snapshots/3"}};
  for (const std::string order : {"123", "321", "132"}) {
    SCOPED_TRACE(order);
    ShellBed bed;
    bed.sh("mkdir other; snapshot other stays; mkdir dir/a; write dir/a/f; patch dir/a/f 50000");
    const auto then = bed.picture("dir/a");
    bed.sh("snapshot dir/a 1; snapshot dir 2; snapshot dir/a 3; rm dir/a/f; sweep");
    for (const char name : order) {
      EXPECT_EQ(bed.picture(paths.at(name)), then);
      bed.sh(fmt::format("expire {}; sweep", name));
    }
    EXPECT_EQ(bed.blocks(), 0U);
  }
}

TEST(SnapshotContents, OfAMovedFileOrTreeStayForEachPlaceThatItHad) {
  for (const std::string moved : {"a", "a/f"})
    for (const std::string stays : {"x", "y", "z"}) {
      SCOPED_TRACE(fmt::format("{} in {}", moved, stays));
      ShellBed bed;
      bed.sh("mkdir x; mkdir y; mkdir z; mkdir x/a; mkdir y/a; mkdir z/a; write x/a/f");
      const auto then = bed.picture("x");
      bed.sh(fmt::format("snapshot x x; mv x/{0} y/{0}; snapshot y y; mv y/{0} z/{0}; snapshot z z; truncate z/a/f",
                         moved));
      bed.wait(7s);
      for (const std::string name : {"x", "y", "z"})
        if (name != stays) bed.sh("expire " + name);
      bed.wait(7s);
      EXPECT_EQ(bed.picture(fmt::format("{0}/.snapshots/{0}", stays)), then);
    }
}

TEST(SnapshotContents, OneMountReadsADirectoryFromBeforeAndAfterItsSplit) {
  ShellBed bed;
  bed.sh("snapshot dir whole; crowd dir; snapshot dir split");
  EXPECT_THAT(ShellBed::ls(bed.near, "dir/.snapshots/whole"), testing::ElementsAre("file", "new"));
  for (const auto& name : ShellBed::ls(bed.far, "dir")) {
    EXPECT_NE(ShellBed::resolve(bed.near, "dir/.snapshots/split/" + name), 0U) << name;
    EXPECT_EQ(Bed::lookup(bed.near, ShellBed::resolve(bed.near, "dir/.snapshots/whole"), name).code(),
              name.size() > 2 ? Errc::ok : Errc::not_found);
  }
}

TEST(SnapshotContents, EachOfManyVersionsGoesWithItsSnapshot) {
  ShellBed bed;
  ShellBed::shrink_pages();
  std::vector<ShellBed::Picture> versions;
  for (int i = 0; i < 12; ++i) {
    bed.sh(fmt::format("write dir/f; snapshot dir {}", i));
    versions.push_back(bed.picture("dir"));
  }
  bed.sh("rm dir/f; sweep");
  EXPECT_EQ(bed.blocks(), 12U);
  // The journal of removals overflows.
  bed.sh("expire 1; expire 3; expire 5; expire 7; expire 9; expire 11; sweep");
  EXPECT_EQ(bed.blocks(), 6U);
  for (int i = 0; i < 12; i += 2) EXPECT_EQ(bed.picture(fmt::format("dir/.snapshots/{}", i)), versions[i]);
}

TEST(SnapshotContents, OutlastAnUpgradeAndAreFreedAfterIt) {
  ShellBed bed({.arc_bits = 1, .level = 7, .keep_deleted = 0s});
  bed.sh("mkdir other; write dir/f; write g; ln g dir/g; write outside; snapshot dir s; snapshot other stays");
  const auto then = bed.picture("dir");
  bed.sh("rm dir/f; rm dir/g; ln g h; rm outside; sweep");
  EXPECT_EQ(bed.blocks(), 2U);
  bed.sh("upgrade; snapshot other later; write g; sweep");
  EXPECT_EQ(bed.picture("dir/.snapshots/s"), then);
  bed.sh("expire s; expire stays; sweep");
  EXPECT_EQ(bed.blocks(), 1U);
}

TEST(SnapshotSpace, IsOnlyThatOfWhatTheDirectoryHeld) {
  for (const std::string script :
       {"write f; snapshot dir s; rm f", "snapshot dir s; write dir/f; rm dir/f",
        "write f; snapshot dir s; mv f dir/f; rm dir/f", "mkdir a; write a/f; snapshot dir s; mv a dir/a; rm dir/a/f",
        "write dir/f; rm dir/f; snapshot dir s", "mkdir a; snapshot dir s; write dir/f; snapshot a t; rm dir/f",
        "snapshot dir s; write dir/f; snapshot dir t; rm dir/f; sweep; expire t; restart",
        "snapshot dir s; write f; ln f g; ln f dir/f; snapshot dir t; truncate f; sweep; expire t",
        "write dir/f; snapshot dir s; expire s; sweep; rm dir/f",
        "mkdir dir/a; snapshot dir s; write dir/a/f; mv dir/a a; snapshot dir t; rm a/f",
        "mkdir a; write a/f; snapshot dir s; mv a dir/a; truncate dir/a/f; snapshot dir t",
        "mkdir dir/a; write dir/f; snapshot dir/a s; rm dir/f"}) {
    ShellBed bed;
    ShellBed::shrink_pages();
    bed.sh(script + "; write live; sweep");
    EXPECT_EQ(bed.blocks(), 1U) << script;
  }
}

TEST(SnapshotSpace, IsFreedSoonerWhenDisksAreNearlyFull) {
  ShellBed bed({.arc_bits = 0, .sweep_every = 10min, .keep_deleted = 0s});
  bed.sh("write ballast 2000000; write f; snapshot dir s; sweep");
  const auto before = bed.blocks();
  bed.sh("rm f; sweep");
  ASSERT_EQ(bed.blocks(), before);
  bed.fill_disks();
  bed.sh("write small 1; sweep");
  EXPECT_EQ(bed.blocks(), before - 1);
}

TEST(SnapshotSpace, IsFreedAgainAndAgain) {
  for (const auto level : {7U, kLevelCurrent}) {
    ShellBed bed({.arc_bits = 0, .level = level, .keep_deleted = 0s});
    bed.sh("snapshot dir stays; write f; write g; write dir/f; snapshot dir 1");
    ShellBed::shrink_pages();
    bed.sh("write dir/f; fragment dir/f; snapshot dir 2; write dir/f");
    bed.sh("snapshot dir 3; write dir/f; snapshot dir 4; truncate dir/f; sweep");
    for (const auto& [script, left] : std::vector<std::pair<std::string, std::size_t>>{
             {"truncate f", 5}, {"truncate g", 4}, {"expire 1", 3}, {"expire 2; expire 4; expire 3", 0}}) {
      bed.sh(script);
      bed.wait(10s);
      EXPECT_EQ(bed.blocks(), left) << level << ": " << script;
    }
  }
}

}  // namespace
}  // namespace chordfs
