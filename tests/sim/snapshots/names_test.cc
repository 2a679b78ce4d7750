// How snapshots come and go in .snapshots, by hand and by schedule.
#include "tests/sim/snapshots/shell_bed.h"

namespace chordfs {
namespace {

void schedule_hourly(ShellBed& bed, Ino dir, std::uint32_t keep) {
  wire::Schedule schedule;
  schedule.set_dir(dir);
  schedule.set_every_seconds(3600);
  schedule.set_keep(keep);
  Bed::run(bed.near, [&](FileSystem& files) { return set_schedule(ring_client_of(files), schedule); });
  bed.wait(5s);
}

TEST(SnapshotNames, ADirectoryIsProtectedUntilItsLastSnapshotIsRemoved) {
  for (const auto level : {7U, kLevelCurrent}) {
    SCOPED_TRACE(level);
    ShellBed bed({.arc_bits = 1, .level = level, .keep_deleted = 1h});
    bed.sh("mkdir a; mkdir b; rm dir/new; sync; snapshot a 1; snapshot a 2; expire 1; sweep");
    for (const auto* script : {"rmdir a", "mv b a"}) EXPECT_EQ(bed.attempt(script), Errc::not_empty) << script;
    for (const auto* script :
         {"mkdir a/.snapshots", "symlink a/.snapshots x", "ln dir/file a/.snapshots", "restore dir/new a/.snapshots"})
      EXPECT_EQ(bed.attempt(script), Errc::read_only) << script;
    bed.sh("mv a c");
    EXPECT_THAT(ShellBed::ls(bed.far, "c/.snapshots"), testing::ElementsAre("2"));
    bed.sh("expire 2");
    Bed::run(bed.far, [&](FileSystem& files) { return wait_until_unmarked(files.client(), bed.taken.at("2").dir()); });
    EXPECT_EQ(ShellBed::resolve(bed.far, "c/.snapshots"), 0U);
    bed.sh("mkdir c/.snapshots; rmdir c/.snapshots; rmdir c; sync");
  }
}

TEST(SnapshotNames, AreListedOnceAndOnlyInTheirDirectory) {
  ShellBed bed;
  bed.sh("mkdir dir/a; sync; snapshot dir/a inner; snapshot dir 5; snapshot dir 4; snapshot dir 3; snapshot dir 2");
  for (int pass = 0; pass < 2; ++pass, ShellBed::shrink_pages()) {
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots"), testing::ElementsAre("2", "3", "4", "5"));
    std::string oldest_first;
    for (const auto& one : ShellBed::must(bed.far, [](FileSystem& files) { return list_snapshots(files.client()); }))
      oldest_first += one.name();
    EXPECT_EQ(oldest_first, "inner5432");
  }
  for (const auto* path : {"dir/.snapshots/inner", "dir/.snapshots/2/.snapshots", "dir/.snapshots/2/a/.snapshots"})
    EXPECT_EQ(ShellBed::resolve(bed.far, path), 0U) << path;
}

TEST(SnapshotNames, DotDotLeadsBackAndInodeNumbersDiffer) {
  ShellBed bed;
  bed.sh("mkdir dir/a; sync; snapshot dir/a s; snapshot dir s");
  auto parent = bed.dir;
  for (const auto* name : {".snapshots", "s", "a"}) {
    const auto attr = Bed::lookup(bed.far, parent, name).value();
    EXPECT_EQ(attr.parent(), std::exchange(parent, attr.ino())) << name;
  }
  std::set<Ino> numbers;
  for (const auto* path : {"dir/a", "dir/a/.snapshots", "dir/a/.snapshots/s", "dir/.snapshots/s/a", "dir/.snapshots/s"})
    EXPECT_TRUE(numbers.insert(Bed::files_of(bed.far).st_ino_of(ShellBed::resolve(bed.far, path))).second) << path;
}

TEST(SnapshotNames, AFileKeepsItsInodeNumberOnlyInANamesake) {
  ShellBed bed;
  const auto number = [&](const std::string& path) {
    return Bed::files_of(bed.far).st_ino_of(ShellBed::resolve(bed.far, "dir/.snapshots/" + path));
  };
  bed.sh("snapshot dir backup; snapshot dir other");
  const auto before = number("backup/file");
  EXPECT_NE(number("other/file"), before);
  bed.sh("expire backup; snapshot dir backup");
  EXPECT_EQ(number("backup/file"), before);
}

TEST(SnapshotNames, AListingAgreesWithLookupsAndEverybodyMayReadIt) {
  ShellBed bed;
  bed.sh("snapshot dir s");
  EXPECT_EQ(Bed::lookup(bed.far, bed.dir, ".snapshots").value().mode(), 0555U);
  for (const auto* path : {"dir/.snapshots", "dir/.snapshots/s"})
    for (const bool plus : {false, true}) {
      const auto ino = ShellBed::resolve(bed.far, path);
      const auto entry =
          ShellBed::must(bed.far, [&](FileSystem& files) { return files.read_directory(ino, 0, 9, plus); }).at(0);
      const auto attr = Bed::lookup(bed.near, ShellBed::resolve(bed.near, path), entry.name).value();
      EXPECT_EQ(entry.ino, attr.ino()) << path;
      EXPECT_EQ(entry.type, attr.type()) << path;
      EXPECT_EQ(entry.attr.value_or(attr).ino(), attr.ino()) << path;
    }
}

TEST(SnapshotNames, LatestIsAnUnlistedLinkThatFollowsTheCommitsOfAMirror) {
  ShellBed bed;
  bed.sh("snapshot dir one; snapshot dir two; snapshot dir three");
  const auto list = ShellBed::resolve(bed.far, "dir/.snapshots");
  const auto target = [&](Ino link) {
    return Bed::call(bed.far, [&](FileSystem& files) { return files.read_link(link); });
  };
  std::map<std::uint64_t, std::pair<std::string, Ino>> links;
  for (const auto& [name, snapshot] : bed.taken) {
    bed.configure([&](wire::RingSettings& settings) {
      settings.clear_mirrors();
      auto& mirror = *settings.add_mirrors();
      mirror.set_dir(bed.dir);
      *mirror.mutable_base() = snapshot;
      mirror.mutable_committed()->set_at(snapshot.at());
    });
    const auto link = Bed::lookup(bed.far, list, "latest").value();
    EXPECT_EQ(link.size(), name.size());
    EXPECT_EQ(target(link.ino()).value_or(""), name);
    EXPECT_NE(ShellBed::resolve(bed.far, "dir/.snapshots/" + name + "/file"), 0U);
    EXPECT_EQ(ShellBed::ls(bed.far, "dir/.snapshots").size(), 3U);
    EXPECT_EQ(bed.attempt("expire " + name), Errc::not_permitted);
    links[name_hash(name)] = {name, link.ino()};
  }
  bed.configure([](wire::RingSettings& settings) { settings.clear_mirrors(); });
  EXPECT_EQ(Bed::lookup(bed.far, list, "latest").code(), Errc::not_found);
  const auto& [name, link] = links.begin()->second;
  bed.sh("expire " + name);
  EXPECT_EQ(target(link).code(), Errc::bad_handle);
}

TEST(SnapshotNames, AnInodeIsRememberedWhileItIsOpenOrTheKernelHasIt) {
  ShellBed bed;
  bed.sh("snapshot dir s; write dir/file");
  const auto top = ShellBed::resolve(bed.far, "dir/.snapshots/s"),
             unused = ShellBed::resolve(bed.far, "dir/.snapshots/s/new");
  const auto handle = Bed::open(bed.far, ShellBed::resolve(bed.far, "dir/.snapshots/s/file"), Access::read_only);
  bed.far.run([top](FileSystem& files) -> awaitable<void> {
    files.forget_snapshots_unless([top](Ino ino) { return ino == top; });
    co_return;
  });
  bed.wait(35s);
  EXPECT_FALSE(Bed::files_of(bed.far).is_in_snapshot(unused));
  EXPECT_EQ(Bed::pread(bed.far, handle), "111");
  EXPECT_TRUE(Bed::lookup(bed.far, top, "new"));
}

TEST(SnapshotNames, OneThatWaitsForAnArcIsHiddenAndTimesOutAfterAMinute) {
  ShellBed bed({.arc_bits = 3, .replicas = 1, .evict_after = 1h});
  bed.sh("snapshot dir first");
  const auto list = ShellBed::resolve(bed.far, "dir/.snapshots");
  auto victim = bed.ring.holders(0).front();
  for (ArcNumber arc = 1; arc < 8; ++arc)
    if (bed.ring.holders(arc) != bed.ring.holders(0)) victim = bed.ring.holders(arc).front();
  bed.ring.host(victim).pause();
  const auto took = bed.time_of([&] {
    bed.near.begin([&](FileSystem& files) -> awaitable<void> {
      EXPECT_EQ((co_await take_snapshot(ring_client_of(files), bed.dir, "second")).code(), Errc::busy);
    });
    bed.wait(10s);
    EXPECT_EQ(Bed::lookup(bed.far, list, "second").code(), Errc::not_found);
    EXPECT_EQ(ShellBed::must(bed.far, [](FileSystem& files) { return list_snapshots(files.client()); }).size(), 1U);
    bed.near.wait();
  });
  EXPECT_GE(took, 60s);
  EXPECT_LT(took, 75s);
  bed.ring.host(victim).resume();
  bed.sh("sweep; snapshot dir second");
}

TEST(SnapshotSchedules, OutlastARestartAndAnUpgradeAndEndWithTheirDirectory) {
  ShellBed bed({.arc_bits = 1, .level = 7});
  bed.sh("mkdir gone; mkdir purged; sync");
  const auto gone = ShellBed::resolve(bed.far, "gone"), purged = ShellBed::resolve(bed.far, "purged");
  bed.sh("rmdir purged; sweep; rmdir gone; sync");
  for (const auto dir : {gone, purged, bed.dir}) schedule_hourly(bed, dir, 2);
  for (const auto* event : {"restart", "upgrade", "restart"}) {
    const auto before = ShellBed::ls(bed.far, "dir/.snapshots");
    ASSERT_FALSE(before.empty());
    bed.sh(event);
    bed.skip(1h);
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots"), testing::ElementsAre(before.back(), testing::_)) << event;
  }
  EXPECT_EQ(ShellBed::must(bed.far, [](FileSystem& files) { return list_schedules(files.client()); }).size(), 1U);
}

TEST(SnapshotSchedules, OneWrongClockRemovesNoSnapshot) {
  for (const int replicas : {1, 3}) {
    ShellBed bed({.arc_bits = 0, .replicas = replicas});
    schedule_hourly(bed, bed.dir, 1);
    const auto before = ShellBed::ls(bed.far, "dir/.snapshots");
    ASSERT_EQ(before.size(), 1U);
    bed.ring.host(bed.ring.holders(0).front()).set_wall_error(48h);
    bed.wait(15s);
    EXPECT_THAT(ShellBed::ls(bed.far, "dir/.snapshots"), testing::Contains(before.front())) << replicas;
  }
}

TEST(SnapshotSchedules, ALoneNodeRemovesNoSnapshotWhenItsClockJumps) {
  spdlog::set_level(spdlog::level::off);
  RingWorld ring({.arc_bits = 0, .replicas = 1});
  found_calmly(ring, 1);
  Visitor host(ring);
  wire::Schedule schedule;
  schedule.set_dir(kRootIno);
  schedule.set_every_seconds(30);
  schedule.set_keep(2);
  Bed::run(host, [&](FileSystem& files) { return set_schedule(ring_client_of(files), schedule); });
  ring.world().run_for(95s);
  const auto before = ShellBed::ls(host, ".snapshots");
  ASSERT_EQ(before.size(), 2U);
  ring.host(0).set_wall_error(24h);
  ring.world().run_for(3s);
  EXPECT_THAT(ShellBed::ls(host, ".snapshots"), testing::ElementsAre(before[0], before[1], testing::_));
}

TEST(SnapshotSchedules, OfTwoSnapshotsThatShareACutOnlyTheRemovedOneIsStale) {
  for (const auto level : {7U, kLevelCurrent}) {
    SCOPED_TRACE(level);
    ShellBed bed({.arc_bits = 0, .level = level});
    for (const Ino dir : {kRootIno, bed.dir}) schedule_hourly(bed, dir, 1);
    bed.skip(1h);
    const auto both = ShellBed::must(bed.far, [](FileSystem& files) { return list_snapshots(files.client()); });
    ASSERT_EQ(both.at(0).cut(), both.at(1).cut());
    const auto stays = ShellBed::resolve(bed.far, ".snapshots/" + both[0].name()),
               goes = ShellBed::resolve(bed.far, "dir/.snapshots/" + both[1].name());
    ASSERT_TRUE(Bed::lookup(bed.far, goes, "new"));
    bed.taken["inner"] = both[1];
    bed.sh("expire inner");
    EXPECT_TRUE(Bed::lookup(bed.far, stays, "dir"));
    EXPECT_EQ(Bed::lookup(bed.far, goes, "file").code(), Errc::bad_handle);
  }
}

TEST(SnapshotSchedules, KeepToTheHourOfMostClocks) {
  for (const auto error : {-90min, 90min}) {
    ShellBed bed({.arc_bits = 0});
    bed.ring.leader_of(0)->set_wall_error(error);
    bed.wait(11s);
    schedule_hourly(bed, bed.dir, 5);
    const auto now = Duration(Bed::files_of(bed.far).client().runtime().wall_now());
    const auto hour = std::chrono::ceil<std::chrono::hours>(now);
    bed.skip(hour - now - 2s);
    bed.wait(5s);
    const auto all = ShellBed::must(bed.far, [](FileSystem& files) { return list_snapshots(files.client()); });
    ASSERT_EQ(all.size(), 2U) << error.count();
    EXPECT_THAT(all[1].name(), testing::EndsWith(".00.00Z"));
    EXPECT_LT(std::chrono::abs(Duration(all[1].at()) - hour), 1s);
  }
}

}  // namespace
}  // namespace chordfs
