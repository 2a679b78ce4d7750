// Each kind of cached change meets each kind of change by another host, and each loss is reported.
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "proto/wire/posix/acl.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

/// `far` sets a field to 2, and `near` sets one to 3.
struct FileField {
  std::string name;
  std::function<void(Bed&, Visitor&, unsigned)> set;
  std::function<bool(Bed&, unsigned)> has;
};

FileField xattr_field(const std::string& name) {
  return {name,
          [name](Bed& bed, Visitor& host, unsigned value) {
            Bed::run(host, [&](FileSystem& files) {
              return files.set_xattr(bed.file, name, std::to_string(value), SetXattr::any);
            });
          },
          [name](Bed& bed, unsigned value) {
            const auto found = Bed::call(bed.near, [&](FileSystem& files) { return files.get_xattr(bed.file, name); });
            return found.value_or("") == std::to_string(value);
          }};
}

std::vector<FileField> file_fields() {
  return {{"contents", [](Bed& bed, Visitor& host, unsigned value) { bed.write(host, std::to_string(111 * value)); },
           [](Bed& bed, unsigned value) { return bed.read(bed.near) == std::to_string(111 * value); }},
          {"mtime", [](Bed& bed, Visitor& host, unsigned value) { bed.set(host, {.mtime = value}); },
           [](Bed& bed, unsigned value) { return bed.stat().mtime() == value; }},
          {"mode", [](Bed& bed, Visitor& host, unsigned value) { bed.set(host, {.mode = value}); },
           [](Bed& bed, unsigned value) { return bed.stat().mode() == value; }},
          {"owner", [](Bed& bed, Visitor& host, unsigned value) { bed.set(host, {.uid = value}); },
           [](Bed& bed, unsigned value) { return bed.stat().uid() == value; }},
          {"group", [](Bed& bed, Visitor& host, unsigned value) { bed.set(host, {.gid = value}); },
           [](Bed& bed, unsigned value) { return bed.stat().gid() == value; }},
          {"flags", [](Bed& bed, Visitor& host, unsigned value) { bed.set(host, {.flags = value * kFlagNoDump}); },
           [](Bed& bed, unsigned value) { return bed.stat().flags() == value * kFlagNoDump; }},
          xattr_field("user.one"),
          xattr_field("user.other")};
}

/// Returns true if `far` reports a loss.
bool returns_with_loss(Bed& bed) {
  EXPECT_EQ(Bed::sync(bed.near), Errc::ok);
  bed.network().heal();
  return Bed::sync(bed.far) != Errc::ok;
}

TEST(Conflicts, AreBetweenChangesOfTheSameField) {
  for (const auto& cached : file_fields())
    for (const auto& other : file_fields()) {
      SCOPED_TRACE(cached.name + " against " + other.name);
      Bed bed;
      bed.far.cut_off();
      cached.set(bed, bed.far, 2);
      other.set(bed, bed.near, 3);
      // A write also sets the mtime.
      const bool conflicts = cached.name == other.name || (cached.name == "mtime" && other.name == "contents");
      EXPECT_EQ(returns_with_loss(bed), conflicts);
      EXPECT_EQ(cached.has(bed, 2), !conflicts);
      EXPECT_EQ(other.has(bed, 3), cached.name != "contents" || other.name != "mtime");
    }
}

// As in `cp -p`, the attributes are set on the open file, and travel with its data.
TEST(Conflicts, AttributesThatComeWithDataLeaveThoseOfAnotherHost) {
  for (const auto& field : file_fields())
    for (const bool is_journaled : {false, true}) {
      if (field.name != "mode" && field.name != "owner" && field.name != "group") continue;
      SCOPED_TRACE(field.name);
      Bed bed;
      if (!is_journaled) bed.set_dirsync();
      const auto handle = is_journaled ? Bed::open(bed.far, bed.file) : bed.open_for_caching(bed.file);
      bed.far.cut_off();
      for (int i = 0; i < 3; ++i) ASSERT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::ok);
      field.set(bed, bed.far, 2);
      if (is_journaled) Bed::run(bed.far, [&](FileSystem& files) { return write_and_close(files, handle, "222"); });
      field.set(bed, bed.near, 3);
      bed.reconnect();
      EXPECT_TRUE(field.has(bed, 3));
      EXPECT_EQ(bed.read(bed.near), "222");
    }
}

TEST(Conflicts, AttributesOfAnOpenFileNeitherUndoNorYieldToAnotherField) {
  const auto fields = file_fields();
  for (const auto& cached : std::span(fields).subspan(1, 4))
    for (const auto& other : std::span(fields).first(2)) {
      SCOPED_TRACE(cached.name + " against " + other.name);
      Bed bed;
      bed.set_dirsync();
      const auto handle = bed.open_for_caching(bed.file);
      bed.far.cut_off();
      cached.set(bed, bed.far, 2);
      other.set(bed, bed.near, 3);
      EXPECT_FALSE(returns_with_loss(bed));
      EXPECT_EQ(cached.has(bed, 2), cached.name != "mtime");
      EXPECT_TRUE(other.has(bed, 3));
      EXPECT_EQ(Bed::pread(bed.far, handle), bed.read(bed.near));
    }
}

TEST(Conflicts, DirtyDataThatWillLoseDoesNotHideTheWinnersSize) {
  Bed bed;
  bed.set_dirsync();
  const auto handle = bed.open_for_caching(bed.file);
  bed.far.cut_off();
  ASSERT_EQ(Bed::pwrite(bed.far, handle, "222222"), Errc::ok);
  bed.write(bed.near, "3");
  bed.network().heal();
  EXPECT_EQ(Bed::lookup(bed.far, bed.dir, "file").value().size(), 1U);
}

TEST(Conflicts, DirtyDataYieldsToEachKindOfChangeOfTheContents) {
  for (const std::string kind : {"write", "truncate", "hole", "extend"}) {
    SCOPED_TRACE(kind);
    Bed bed;
    bed.set_dirsync();
    const auto rival = Bed::open(bed.near, bed.file), handle = bed.open_for_caching(bed.file);
    bed.far.cut_off();
    ASSERT_EQ(Bed::pwrite(bed.far, handle, "222"), Errc::ok);
    if (kind == "write") EXPECT_EQ(Bed::pwrite(bed.near, rival, "3"), Errc::ok);
    if (kind == "truncate") bed.set(bed.near, {.size = 1});
    if (kind == "extend")
      Bed::run(bed.near, [&](FileSystem& files) { return files.allocate(rival, 0, 9, Allocate::extend); });
    if (kind == "hole")
      Bed::run(bed.near, [&](FileSystem& files) { return files.allocate(rival, 0, 1, Allocate::hole); });
    EXPECT_TRUE(returns_with_loss(bed));
    EXPECT_FALSE(bed.read(bed.near).contains('2'));
  }
}

TEST(Conflicts, TheRemovalOfAnExtendedAttributeYieldsToANewValue) {
  Bed bed;
  const auto field = xattr_field("user.one");
  field.set(bed, bed.far, 2);
  ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
  bed.far.cut_off();
  Bed::run(bed.far, [&](FileSystem& files) { return files.remove_xattr(bed.file, field.name); });
  field.set(bed, bed.near, 3);
  EXPECT_TRUE(returns_with_loss(bed));
  EXPECT_TRUE(field.has(bed, 3));
}

TEST(Conflicts, ACachedModeYieldsAlsoBehindChangesInTheJournal) {
  Bed bed;
  const auto handle = bed.open_for_caching(bed.file);
  bed.far.cut_off();
  for (unsigned value = 0; value < 8; ++value) xattr_field("user.one").set(bed, bed.far, value);
  bed.set(bed.far, {.mode = 2});
  bed.set(bed.near, {.mode = 3});
  returns_with_loss(bed);
  Bed::fsync(bed.far, handle, bed.file);
  EXPECT_EQ(bed.stat().mode(), 3U);
}

TEST(Conflicts, AReplayedModeDoesNotLetOlderDirtyDataWin) {
  Bed bed;
  const auto handle = bed.open_for_caching(bed.file);
  bed.far.cut_off();
  bed.set(bed.far, {.mode = 2});
  // This puts the mode into the journal.
  xattr_field("user.one").set(bed, bed.far, 2);
  ASSERT_EQ(Bed::pwrite(bed.far, handle, std::string(100'000, '2')), Errc::ok);
  bed.write(bed.near, "333");
  EXPECT_TRUE(returns_with_loss(bed));
  EXPECT_EQ(Bed::fsync(bed.far, handle, bed.file), Errc::io_error);
  EXPECT_EQ(bed.stat().size(), 3U);
}

TEST(Conflicts, ACachedModeYieldsAfterASecondRevocation) {
  Bed bed;
  bed.set_dirsync();
  bed.open_for_caching(bed.file);
  bed.far.cut_off();
  bed.set(bed.far, {.mode = 2});
  bed.set(bed.near, {.mode = 3});
  Visitor third(bed.ring);
  const auto handle = Bed::open(third, bed.file);
  for (int i = 0; i < 3; ++i) ASSERT_EQ(Bed::pwrite(third, handle, "333"), Errc::ok);
  third.die();
  ASSERT_EQ(bed.stat().mode(), 3U);
  bed.reconnect();
  EXPECT_EQ(bed.stat().mode(), 3U);
}

TEST(Conflicts, ARemovalYieldsOnlyToNewContentsAndANewMtime) {
  for (const auto& other : file_fields()) {
    SCOPED_TRACE(other.name);
    Bed bed;
    bed.far.cut_off();
    bed.unlink(bed.far);
    other.set(bed, bed.near, 3);
    const bool conflicts = other.name == "contents" || other.name == "mtime";
    EXPECT_EQ(returns_with_loss(bed), conflicts);
    for (auto* host : {&bed.far, &bed.near}) EXPECT_EQ(Bed::lookup(*host, bed.dir, "file").has_value(), conflicts);
  }
}

TEST(Conflicts, ARenameYieldsToNewContentsOnlyIfItReplacesOrExchanges) {
  struct Move {
    std::string from, to;
    Rename how = Rename::plain;
  };
  const auto fields = file_fields();
  for (const auto& move : {Move{"file", "new"},
                           {"new", "file"},
                           {"file", "new", Rename::exchange},
                           {"new", "file", Rename::exchange},
                           {"file", "unused"}})
    for (const auto& other : std::span(fields).first(3)) {
      SCOPED_TRACE(testing::Message() << move.from << (move.how == Rename::plain ? " to " : " with ") << move.to
                                      << " against " << other.name);
      Bed bed;
      const auto moved = Bed::lookup(bed.far, bed.dir, move.from).value().ino();
      bed.far.cut_off();
      Bed::run(bed.far,
               [&](FileSystem& files) { return files.rename(bed.dir, move.from, bed.dir, move.to, move.how); });
      other.set(bed, bed.near, 3);
      const bool removes = move.to == "file" && move.how == Rename::plain;
      const bool conflicts = (other.name == "contents" && move.to != "unused") || (other.name == "mtime" && removes);
      EXPECT_EQ(returns_with_loss(bed), conflicts);
      for (auto* host : {&bed.far, &bed.near})
        EXPECT_EQ(Bed::lookup(*host, bed.dir, conflicts ? move.from : move.to).value_or(wire::Attr()).ino(), moved);
    }
}

TEST(Conflicts, EachWayToSetTheModeYieldsToEachOther) {
  for (const std::string cached : {"chmod", "fchmod", "setfacl"})
    for (const std::string other : {"chmod", "fchmod", "setfacl"}) {
      SCOPED_TRACE(testing::Message() << cached << " against " << other);
      Bed bed;
      const auto set_mode = [&](Visitor& host, const std::string& how, unsigned mode) {
        if (how != "setfacl")
          bed.set(host, {.mode = mode});
        else
          Bed::run(host, [&](FileSystem& files) {
            return files.set_xattr(bed.file, std::string(kAccessAcl), Acl::from_mode(mode).value(), SetXattr::any);
          });
      };
      if (cached == "fchmod") {
        bed.set_dirsync();
        bed.open_for_caching(bed.file);
      }
      bed.far.cut_off();
      set_mode(bed.far, cached, 0666);
      if (other == "fchmod") {
        const auto handle = Bed::open(bed.near, bed.file);
        for (int i = 0; i < 3; ++i) ASSERT_EQ(Bed::pwrite(bed.near, handle, "333"), Errc::ok);
      }
      set_mode(bed.near, other, 0600);
      EXPECT_EQ(returns_with_loss(bed), cached != "fchmod");
      for (auto* host : {&bed.far, &bed.near}) EXPECT_EQ(Bed::lookup(*host, bed.dir, "file").value().mode(), 0600U);
    }
}

TEST(Conflicts, ACachedMtimeYieldsToTouch) {
  Bed bed;
  bed.far.cut_off();
  bed.set(bed.far, {.mtime = 2});
  bed.set(bed.near, {.mtime_now = true});
  EXPECT_TRUE(returns_with_loss(bed));
  EXPECT_NE(bed.stat().mtime(), 2);
}

using Losses = BedTest;

TEST_F(Losses, AnEditorsBackupKeepsTheChangeOfAnotherHost) {
  far.cut_off();
  ASSERT_EQ(rename(far, "file", "file~"), Errc::ok);
  ASSERT_EQ(rename(far, "new", "file"), Errc::ok);
  unlink(far, "file~");
  write(near, "333");
  EXPECT_TRUE(returns_with_loss(*this));
  EXPECT_EQ(read(near), "222");
  EXPECT_EQ(read(near, "file~"), "333");
}

TEST_F(Losses, ATakenNameCostsNoOther) {
  far.cut_off();
  for (const auto* name : {"before", "taken", "after"}) make(far, dir, name);
  const auto theirs = make(near, dir, "taken");
  EXPECT_TRUE(returns_with_loss(*this));
  EXPECT_EQ(lookup(far, dir, "taken").value().ino(), theirs);
  for (const auto* name : {"before", "after"}) EXPECT_TRUE(lookup(near, dir, name));
}

TEST_F(Losses, LostContentsFailEachSyncAndARenameOnceAndOldDescriptorsForGood) {
  const auto old = open(far, file);
  far.cut_off();
  write(far, "222");
  write(near, "333");
  reconnect();
  const auto fresh = open(far, file);
  EXPECT_EQ(pread(far, fresh), "333");
  for (const bool works : {false, true}) {
    EXPECT_EQ(fsync(far, fresh, file) == Errc::ok, works);
    EXPECT_EQ(outcome(far, [&](FileSystem& files) { return files.sync_directory(dir); }) == Errc::ok, works);
    EXPECT_EQ(sync(far) == Errc::ok, works);
    EXPECT_EQ(rename(far, "file", "new"), works ? Errc::ok : Errc::io_error);
    EXPECT_EQ(pread(far, old), "io_error");
    EXPECT_EQ(pwrite(far, old, "444"), Errc::io_error);
  }
}

TEST_F(Losses, ALostAttributeLeavesDescriptorsUsable) {
  far.cut_off();
  set(far, {.mode = 0666});
  const auto handle = open(far, file);
  set(near, {.mode = 0600});
  EXPECT_TRUE(returns_with_loss(*this));
  EXPECT_EQ(pread(far, handle), "111");
  EXPECT_EQ(lookup(far, dir, "file").value().mode(), 0600U);
  EXPECT_NE(fsync(far, handle, file), Errc::ok);
  EXPECT_EQ(fsync(far, handle, file), Errc::ok);
}

TEST(LostContents, ReplaceNoOtherFileAtTheFirstRename) {
  for (const std::string cause : {"lock", "session", "conflict", "soft close"})
    for (const bool is_dirty : {false, true}) {
      SCOPED_TRACE(testing::Message() << cause << ", dirty: " << is_dirty);
      Bed bed;
      if (cause == "session") bed.configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
      bed.set_dirsync();
      const auto handle = bed.open_for_caching(bed.file);
      if (cause == "lock" || cause == "session") ASSERT_EQ(Bed::lock(bed.far, handle), Errc::ok);
      if (cause == "soft close") Bed::files_of(bed.far).client().set_timeout(0s);
      const auto close = [&] { bed.far.run([&](FileSystem& files) { return files.release(handle); }); };
      bed.far.cut_off();
      if (is_dirty) ASSERT_EQ(Bed::pwrite(bed.far, handle, "444"), Errc::ok);
      bed.wait(cause == "session" ? 120s : 13s);
      if (cause == "lock") ASSERT_EQ(Bed::lock(bed.near, Bed::open(bed.near, bed.file)), Errc::ok);
      if (cause == "conflict") bed.write(bed.near, "111");
      if (cause == "soft close") close();
      bed.reconnect();
      close();
      EXPECT_EQ(bed.read(bed.near), "111");
      ASSERT_EQ(bed.rename(bed.far, "file", "unused"), Errc::ok);
      if (is_dirty) {
        EXPECT_EQ(bed.rename(bed.far, "unused", "new"), Errc::io_error);
        EXPECT_EQ(bed.read(bed.near, "new"), "222");
      }
      EXPECT_EQ(bed.rename(bed.far, "unused", "new"), Errc::ok);
    }
}

}  // namespace
}  // namespace chordfs
