// Attributes, truncation and fallocate of a file with dirty data.
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"
#include "proto/wire/posix/preallocation.h"
#include "tests/sim/file_data/scripted_mount.h"

namespace chordfs {
namespace {

using DirtyAttributes = ScriptedTest;
using Fallocate = ScriptedTest;

TEST_F(DirtyAttributes, AreShownByEachCallAndWrittenBack) {
  leave_dirty(0, "longer");
  for (const auto& change : {SetAttributes{.mode = 04711}, {.uid = 1}, {.gid = 2}, {.atime = 3}, {.mtime = 4}})
    ASSERT_EQ(set(change), Errc::ok);
  std::map<std::string, wire::Attr> shown{{"setattr", run(files.set_attributes(file, {.uid = 1})).value()},
                                          {"stat", run(files.get_attributes(file)).value()},
                                          {"lookup", run(files.lookup(dir, "file")).value()},
                                          {"open", run(files.open(file)).value().attr},
                                          {"readdir", wire::Attr()}};
  const auto entries = run(files.read_directory(dir, 0, 10, true));
  for (const auto& entry : entries.value())
    if (entry.ino == file) shown["readdir"] = entry.attr.value();
  EXPECT_EQ(files.open_state(file).value().size, 6U);
  ASSERT_EQ(other.attr(file).mode(), 0644U);
  world.run_for(2s);
  shown["ring"] = other.attr(file);
  for (const auto& [name, attr] : shown) {
    EXPECT_EQ(fmt::format("{:o} {} {} {} {} {}", attr.mode(), attr.uid(), attr.gid(), attr.atime(), attr.mtime(),
                          attr.size()),
              "4711 1 2 3 4 6")
        << name;
    EXPECT_EQ(attr.ctime(), shown.at("stat").ctime()) << name;
  }
}

TEST_F(DirtyAttributes, AreWrittenBackAloneWithTheTimeOfTheirCall) {
  delegate();
  ASSERT_EQ(set({.size = 3, .mtime = 4}), Errc::ok);
  world.run_for(2s);
  for (const auto& change : {SetAttributes{.mode = 0600}, {.atime_now = true, .mtime_now = true}}) {
    const auto now = world.runtime().wall_now();
    ASSERT_EQ(set(change), Errc::ok);
    ASSERT_LT(other.attr(file).ctime(), now);
    world.run_for(2s);
    EXPECT_EQ(other.attr(file).ctime(), now);
    EXPECT_EQ(other.attr(file).mtime(), change.mtime_now ? now : 4);
    EXPECT_EQ(other.attr(file).atime() == now, change.atime_now);
  }
}

TEST_F(DirtyAttributes, ShowTheTimeOfAWriteInsteadOfAFutureOne) {
  constexpr std::int64_t kHour = 3'600'000'000'000;
  delegate();
  ASSERT_EQ(set({.mtime = world.runtime().wall_now() + kHour}), Errc::ok);
  ASSERT_EQ(fsync(), Errc::ok);
  const auto now = world.runtime().wall_now();
  ASSERT_TRUE(try_write(0, "new"));
  EXPECT_EQ(run(files.get_attributes(file)).value().mtime(), now);
  ASSERT_EQ(fsync(), Errc::ok);
  EXPECT_EQ(other.attr(file).mtime(), now);
}

TEST_F(DirtyAttributes, DoNotUndoALaterChangeInTheRing) {
  delegate();
  for (const bool by_acl : {true, false}) {
    ASSERT_EQ(set({.mode = 0666}), Errc::ok);
    ASSERT_NE(other.attr(file).mode(), 0666U);
    if (by_acl)
      ASSERT_TRUE(run(files.set_xattr(file, std::string(kAccessAcl), Acl::from_mode(0600).value(), SetXattr::any)));
    else
      ASSERT_EQ(set({.mode = 0600, .size = 0}), Errc::ok);
    EXPECT_EQ(fsync(), Errc::ok);
    EXPECT_EQ(other.attr(file).mode(), 0600U) << by_acl;
  }
}

TEST_F(DirtyAttributes, AChmodChangesTheAclAtOnce) {
  const std::string name(kAccessAcl);
  auto with_mask = Acl::from_mode(0666).value();
  with_mask.insert(with_mask.size() - 8, "\x10\0\6\0\xff\xff\xff\xff", 8);
  delegate();
  ASSERT_TRUE(run(files.set_xattr(file, name, with_mask, SetXattr::any)));
  ASSERT_EQ(set({.mode = 0600}), Errc::ok);
  EXPECT_EQ(Acl::parse(run(files.get_xattr(file, name)).value()).value().mode(), 0600U);
}

TEST(Mtime, IsThatOfTheLastCall) {
  const ScriptedMount::Calls calls{
      {"write", [](auto& mount) { return mount.write(0, "x"); }},
      {"append", [](auto& mount) { return mount.append("x"); }},
      {"truncate", [](auto& mount) { return mount.set({.size = 1}); }},
      {"extend", [](auto& mount) { return mount.set({.size = 9}); }},
      {"punch", [](auto& mount) { return mount.allocate(0, 1, Allocate::hole); }},
      {"copy", [](auto& mount) { return mount.copy().code(); }},
      {"touch", [](auto& mount) { return mount.set({.mtime_now = true}); }},
      {"utimes", [](auto& mount) { return mount.set({.mtime = mount.world.runtime().wall_now()}); }}};
  for (const auto& [name, call] : calls)
    for (const bool caches_attributes : {false, true}) {
      SCOPED_TRACE(testing::Message() << name << ", " << caches_attributes);
      ScriptedMount mount;
      if (!caches_attributes) ASSERT_EQ(mount.set({.flags = kFlagNoDump}), Errc::ok);
      mount.leave_dirty(0, "dirty");
      EXPECT_EQ(mount.run(mount.files.set_attributes(mount.file, {.mode = 0600})).value().size(), 5U);
      if (caches_attributes) ASSERT_EQ(mount.set({.mtime = 4}), Errc::ok);
      mount.world.run_for(100ms);
      const auto now = mount.world.runtime().wall_now();
      ASSERT_EQ(call(mount), Errc::ok);
      EXPECT_EQ(mount.run(mount.files.get_attributes(mount.file)).value().mtime(), now);
      mount.world.run_for(2s);
      EXPECT_EQ(mount.other.attr(mount.file).mtime(), now);
    }
}

TEST_F(DirtyAttributes, ATruncationToZeroNeedsNeitherSpaceNorADelegation) {
  leave_dirty(0, unit);
  fail("put_block", Errc::disk_full);
  leased.end_lease();
  EXPECT_EQ(set({.size = 0}), Errc::ok);
  expect_contents("");
}

TEST(CommitInFlight, DoesNotUndoATruncation) {
  ScriptedMount mount;
  mount.leave_dirty(0, "dirty");
  mount.step_in_after(0, [&](std::string_view) { return mount.pause(1s); });
  ASSERT_TRUE(mount.world.run_until([&] { return mount.has_stepped_in; }, 5s));
  EXPECT_EQ(mount.set({.size = 0}), Errc::ok);
  mount.world.run_for(2s);
  mount.expect_contents("");
}

TEST(FallocateModes, ActOnDirtyDataAsOnExt4) {
  constexpr auto kUnit = ScriptedMount::kUnit;
  struct Mode {
    Allocate how;
    std::uint64_t data, size, used;
  };
  for (const auto& mode : {Mode{Allocate::extend, 2, 3, 3},
                           {Allocate::keep, 2, 2, 3},
                           {Allocate::hole, 1, 2, 1},
                           {Allocate::zero, 1, 3, 3},
                           {Allocate::zero_keep, 1, 2, 3}}) {
    SCOPED_TRACE(static_cast<int>(mode.how));
    ScriptedMount mount;
    mount.leave_dirty(0, std::string(2 * kUnit, 'x'));
    ASSERT_EQ(mount.allocate(kUnit, 2 * kUnit, mode.how), Errc::ok);
    mount.expect_contents(std::string(mode.data * kUnit, 'x') + std::string((mode.size - mode.data) * kUnit, '\0'));
    EXPECT_EQ(used_bytes(mount.other.attr(mount.file)), mode.used * kUnit);
  }
}

TEST_F(Fallocate, NeedsFreeSpaceOnlyForWhatItAdds) {
  ASSERT_EQ(write(0, unit), Errc::ok);
  ASSERT_EQ(set({.size = 9 * kUnit}), Errc::ok);
  ASSERT_EQ(allocate(kUnit, kUnit, Allocate::keep), Errc::ok);
  client.free_bytes = 0;
  world.run_for(61s);
  for (const auto how : {Allocate::extend, Allocate::keep, Allocate::zero, Allocate::zero_keep}) {
    EXPECT_EQ(allocate(0, 2 * kUnit + 1, how), Errc::disk_full);
    EXPECT_EQ(allocate(0, 2 * kUnit, how), Errc::ok);
  }
  EXPECT_EQ(allocate(0, 9 * kUnit, Allocate::hole), Errc::ok);
}

TEST_F(Fallocate, OfALargeRangeNoticesAFullRingWithinASecond) {
  const auto half = run(files.usage()).value().bytes_free / 2;
  client.free_bytes = 0;
  world.run_for(1s);
  EXPECT_EQ(allocate(0, half, Allocate::keep), Errc::disk_full);
}

TEST_F(Fallocate, CountsEachByteOnceUntilATruncationFreesIt) {
  const auto used = [&] { return used_bytes(run(files.get_attributes(file)).value()); };
  ASSERT_EQ(allocate(0, 2 * kUnit, Allocate::keep), Errc::ok);
  ASSERT_EQ(allocate(kUnit, 3 * kUnit, Allocate::keep), Errc::ok);
  EXPECT_EQ(used(), 4 * kUnit);
  leave_dirty(kUnit, unit);
  EXPECT_EQ(used(), 4 * kUnit);
  // Only the first of these extends the file.
  for (const auto& [size, left] : {std::pair{3U, 4U}, {3U, 3U}, {1U, 1U}, {0U, 0U}}) {
    ASSERT_EQ(set({.size = size * kUnit}), Errc::ok);
    EXPECT_EQ(used(), left * kUnit) << size;
  }
}

TEST_F(Fallocate, CountsTheUnionOfDataAndPreallocatedRanges) {
  constexpr std::uint64_t kCell = 5000, kCells = 12;
  ASSERT_EQ(allocate(1, 9, Allocate::keep), Errc::ok);
  EXPECT_EQ(used_bytes(other.attr(file)), 10U) << "the range overlaps inline data";
  ASSERT_EQ(set({.size = 0}), Errc::ok);
  Rng rng(1);
  std::set<std::uint64_t> used;
  for (int step = 0; step < 200; ++step) {
    const auto first = rng.below(kCells), count = 1 + rng.below(4);
    const auto how = std::array{Allocate::keep, Allocate::zero, Allocate::hole, Allocate::hole}[rng.below(4)];
    const bool writes = rng.chance(0.3);
    ASSERT_EQ(writes ? write(first * kCell, unit.substr(0, count * kCell), Source::synchronous_call)
                     : allocate(first * kCell, count * kCell, how),
              Errc::ok);
    for (auto cell = first; cell < first + count; ++cell) {
      used.insert(cell);
      if (!writes && how == Allocate::hole) used.erase(cell);
    }
    ASSERT_EQ(used_bytes(other.attr(file)), used.size() * kCell) << step;
  }
}

TEST(CommitInFlight, LeavesEachAttributeThatIsSetMeanwhileDirty) {
  const SetAttributes ones{.mode = 1, .uid = 1, .gid = 1, .atime = 1, .mtime = 1};
  for (const auto& later : {SetAttributes{.mode = 0}, {.uid = 0}, {.gid = 0}, {.atime = 0}, {.mtime = 0}})
    for (const auto& sent : {ones, SetAttributes{.mode = 1}, SetAttributes{.uid = 1}}) {
      ScriptedMount mount;
      ASSERT_EQ(mount.set(ones), Errc::ok);
      mount.delegate();
      ASSERT_EQ(mount.set(sent), Errc::ok);
      mount.cross_answer([&](std::string_view) -> awaitable<Result<void>> {
        EXPECT_TRUE(co_await mount.files.set_attributes(mount.file, later));
        co_return Result<void>();
      });
      mount.world.run_for(3s);
      const auto attr = mount.other.attr(mount.file);
      EXPECT_EQ(std::tuple(attr.mode(), attr.uid(), attr.gid(), attr.atime(), attr.mtime() == 0),
                std::tuple(later.mode.value_or(1), later.uid.value_or(1), later.gid.value_or(1),
                           later.atime.value_or(1), later.mtime.has_value()));
    }
}

TEST_F(DirtyAttributes, ATruncationKeepsADirtyAppendThatLandsBeforeIt) {
  delegate();
  ASSERT_EQ(append("appended"), Errc::ok);
  leased.end_lease();
  revoke_delegation();
  ASSERT_TRUE(other.resize(file, 0));
  EXPECT_EQ(set({.size = 3}), Errc::ok);
  expect_contents("app");
}

TEST_F(DirtyAttributes, TheKernelLearnsOfForeignChangesAndLocksButOfNoWaitingWrite) {
  client.put_takes = 10ms;
  start(files.write(handle, 0, Bytes::copy(unit)));
  for (const auto size : {std::uint64_t{3}, kUnit}) {
    world.run_for(6ms);
    EXPECT_EQ(files.open_state(file)->size, size);
  }
  for (const bool has_happened : {false, true}) {
    EXPECT_EQ(files.open_state(file)->has_changed, has_happened);
    ASSERT_TRUE(other.resize(file, 1));
    ASSERT_TRUE(run(files.get_attributes(file)));
  }
  EXPECT_FALSE(files.open_state(file)->has_locks);
  ASSERT_EQ(lock(), Errc::ok);
  EXPECT_TRUE(files.open_state(file)->has_locks);
}

TEST(LookupAcrossArcs, OutlastsAMountThatKeepsReplacingTheFile) {
  ScriptedMount mount("old", 1);
  const auto spool = mount.directory_in_other_arc();
  int left = 40;
  for (int i = 0; i <= left; ++i) mount.other.make_file(spool, std::to_string(i));
  const auto last = mount.other.ino(spool, "1"), exchanged = mount.other.ino(spool, "0");
  mount.client.before = [&](std::string_view) -> awaitable<Result<void>> {
    if (left == 0) co_return Result<void>();
    co_return co_await mount.other.files().rename(spool, std::to_string(left--), mount.dir, "name", Rename::plain);
  };
  const auto lookup = [&] { return mount.run(mount.files.lookup(mount.dir, "name")).value_or(wire::Attr()).ino(); };
  EXPECT_EQ(lookup(), last);
  ASSERT_EQ(mount.other.rename(spool, "0", mount.dir, "name", Rename::exchange), Errc::ok);
  EXPECT_EQ(lookup(), exchanged);
}

}  // namespace
}  // namespace chordfs
