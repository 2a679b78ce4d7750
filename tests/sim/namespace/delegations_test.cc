// A directory delegation changes no result of a call, on its holder or elsewhere.
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

using Delegated = NameTest;

TEST(RevokedDelegation, AnswersNoCall) {
  const std::map<std::string, void (*)(NameBed&)> checks{
      {"lookup", [](NameBed& bed) { EXPECT_EQ(bed.read(bed.far), "not_found"); }},
      {"readdir", [](NameBed& bed) { EXPECT_TRUE(NameBed::readdir(bed.far, bed.dir).contains("moved")); }},
      {"getattr", [](NameBed& bed) { EXPECT_EQ(NameBed::getattr(bed.far, bed.file).value().mode(), 0600U); }},
      {"free name", [](NameBed& bed) { EXPECT_TRUE(NameBed::mknod(bed.far, {bed.dir, "file"})); }},
      {"taken name", [](NameBed& bed) { EXPECT_EQ(NameBed::mknod(bed.far, {bed.dir, "moved"}).code(), Errc::exists); }},
      {"removexattr",
       [](NameBed& bed) {
         Bed::run(bed.far, [&](FileSystem& files) { return files.remove_xattr(bed.file, "user.a"); });
       }},
      {"rename", [](NameBed& bed) { EXPECT_EQ(bed.rename(bed.far, "file", "new"), Errc::not_found); }},
      {"chmod", [](NameBed& bed) { bed.set(bed.far, {.mode = 0640}); }}};
  for (const auto& [name, check] : checks)
    for (const auto until_lease : {0s, 2s}) {
      SCOPED_TRACE(testing::Message() << name << " after " << until_lease.count());
      NameBed bed;
      bed.wait(3s);  // Calls would wait behind the last returns of write delegations.
      bed.far.cut_off();
      ASSERT_GT(bed.time_of([&] { bed.set(bed.near, {.mode = 0600}); }), 500ms);
      ASSERT_EQ(bed.rename(bed.near, "file", "moved"), Errc::ok);
      ASSERT_EQ(NameBed::setxattr(bed.near, bed.file, "user.a", "1"), Errc::ok);
      bed.network().heal();
      bed.wait(until_lease);
      check(bed);
      EXPECT_EQ(Bed::sync(bed.far), Errc::ok);
    }
}

TEST(RevokedDelegation, GrantsNoLockFileThatAnotherHostHasAndLosesNothing) {
  for (const std::string name : {"lock", "link", "noreplace"})
    for (const bool is_batched : {false, true}) {
      SCOPED_TRACE(testing::Message() << name << ", batched: " << is_batched);
      NameBed bed;
      Bed::make(bed.far, bed.dir, "first");
      bed.far.cut_off();
      if (is_batched) Bed::make(bed.far, bed.dir, "before");
      Errc code{};
      NameBed::start(bed.far, code, [&](FileSystem& files) -> awaitable<Result<void>> {
        if (name == "noreplace") co_return co_await files.rename(bed.dir, "file", bed.dir, name, Rename::no_replace);
        auto taking = name == "link" ? files.link(bed.file, bed.dir, name) : files.make(bed.dir, name, {}, {});
        CO_TRY_VOID(co_await std::move(taking));
        co_return Result<void>();
      });
      const auto theirs = Bed::make(bed.near, bed.dir, name);
      bed.network().heal();
      bed.far.wait();
      EXPECT_EQ(code, Errc::exists);
      EXPECT_EQ(Bed::sync(bed.far), Errc::ok);
      EXPECT_EQ(NameBed::ino_at(bed.far, {bed.dir, name}), theirs);
    }
}

TEST_F(Delegated, ALockThatTimesOutTakesNoNeighbourOutOfItsBatch) {
  files_of(far).client().set_timeout(5s);
  // The three calls queue behind this one.
  make(far, dir, "first");
  wait(100us);
  hold([](const wire::Request& request) {
    return request.has_transaction() && request.transaction().transaction().parts(0).steps_size() == 6;
  });
  std::map<std::string, Errc> codes;
  for (const auto* name : {"before", "lock", "after"})
    start(far, codes[name], [this, name](FileSystem& files) { return files.make(dir, name, {}, {}); });
  far.wait();
  let_pass();
  wait(1s);
  for (const auto& [name, code] : codes) {
    EXPECT_EQ(code, name == "lock" ? Errc::unavailable : Errc::ok) << name;
    for (auto* host : {&far, &near}) EXPECT_EQ(lookup(*host, dir, name).has_value(), name != "lock") << name;
  }
}

TEST(CachedChange, IsSeenThroughANameOutsideOfTheDelegation) {
  for (const bool is_holder : {false, true})
    for (const std::string name : {"dir", "link"})
      for (const bool lists : {false, true}) {
        SCOPED_TRACE(testing::Message() << name << ", holder: " << is_holder << ", readdir: " << lists);
        NameBed bed;
        const auto outside = Bed::make(bed.far, bed.dir, "outside", kNewDirectory);
        ASSERT_EQ(NameBed::link(bed.far, bed.file, {outside, "link"}), Errc::ok);
        const auto ino = name == "dir" ? bed.dir : bed.file, parent = name == "dir" ? kRootIno : outside;
        bed.hold_journal(300ms);
        ASSERT_EQ(bed.time_of([&] { NameBed::setattr(bed.far, ino, {.mode = 0700}); }), 0s);
        auto& host = is_holder ? bed.far : bed.near;
        const auto listed = lists ? NameBed::readdir(host, parent).at(name).attr : std::nullopt;
        EXPECT_EQ((listed ? *listed : Bed::lookup(host, parent, name).value()).mode(), 0700U);
      }
}

TEST(CachedChange, IsNotOvertakenByASynchronousOneInAnotherArc) {
  NameBed bed({.arc_bits = 1});
  const auto other = bed.directory_in(1 - Bed::files_of(bed.far).client().arc_of_ino(bed.dir));
  bed.hold_journal(300ms);
  ASSERT_EQ(bed.time_of([&] { Bed::make(bed.far, bed.dir, "earlier"); }), 0s);
  Bed::make(bed.far, other, "later");
  bed.far.die();
  EXPECT_TRUE(Bed::lookup(bed.near, bed.dir, "earlier"));
}

TEST_F(Delegated, ACachedChangeOutlastsFullDisksAndKeepsTheTimeOfItsCall) {
  hold_journal(5s, Errc::disk_full);
  const auto made = mknod(far, {dir, "made"}).value();
  wait(6s);
  ASSERT_GT(held, 0);
  ASSERT_EQ(sync(far), Errc::ok);
  EXPECT_EQ(lookup(near, dir, "made").value().mtime(), made.mtime());
  EXPECT_EQ(getattr(near, dir).value().mtime(), made.mtime());
}

TEST_F(Delegated, TheJournalPausesBetweenAttemptsAtFullDisks) {
  hold_journal(1s, Errc::disk_full);
  make(far, dir, "made");
  wait(2s);
  EXPECT_LT(held, 20);
}

TEST_F(Delegated, ADirectoryOfSeveralPagesIsLoadedWhole) {
  for (unsigned i = 0; i < kDirEntriesPerPageMax + 10; ++i) make(far, dir, fresh_name());
  ASSERT_TRUE(lookup(near, dir, "file"));
  ASSERT_TRUE(gets_delegation(dir));
  const auto cached = readdir(far, dir).size();
  EXPECT_EQ(cached, readdir(near, dir).size());
}

TEST_F(Delegated, ANewDirectoryThatWasMadeSynchronousMeanwhileIsNot) {
  const auto parent = make(near, kRootIno, "shared", kNewDirectory);
  make(near, parent, "theirs");
  for (auto* host : {&far, &near}) {
    const auto made = make(far, parent, fresh_name(), kNewDirectory);
    setattr(*host, made, {.flags = kFlagDirSync});
    EXPECT_FALSE(gets_delegation(made));
  }
  EXPECT_TRUE(gets_delegation(make(far, parent, "plain", kNewDirectory)));
}

TEST(SharedDirectory, ComesFromEachChangeOfANameAndNoOther) {
  for (const std::string how : {"unlink", "move out", "move in", "chmod"}) {
    NameBed bed({.arc_bits = 1});
    const auto other = bed.directory_in(1 - Bed::files_of(bed.far).client().arc_of_ino(bed.dir));
    Bed::make(bed.far, other, "outer");
    if (how == "unlink") bed.unlink(bed.near);
    if (how == "move out") ASSERT_EQ(NameBed::move(bed.near, {bed.dir, "file"}, {other, "file"}), Errc::ok);
    if (how == "move in") ASSERT_EQ(NameBed::move(bed.near, {other, "outer"}, {bed.dir, "inner"}), Errc::ok);
    if (how == "chmod") bed.set(bed.near, {.mode = 0600});
    EXPECT_EQ(bed.gets_delegation(bed.dir), how == "chmod") << how;
  }
}

TEST(SharedDirectory, GoesByTheLatestChangeOfEachMount) {
  NameBed bed;
  for (int round = 0; round < 2; ++round) {
    for (auto* host : {&bed.far, &bed.near}) Bed::make(*host, bed.dir, bed.fresh_name());
    bed.skip(std::chrono::days(6));
    EXPECT_GT(NameBed::getattr(bed.far, bed.dir).value().shared_until(), bed.far.host().runtime().wall_now()) << round;
  }
}

TEST_F(Delegated, AWriteAfterARevocationIsNeitherLostNorRefused) {
  const auto handle = open(far, file);
  wait(3s);
  far.cut_off();
  write(near, "3333");
  network().heal();
  EXPECT_EQ(pwrite(far, handle, "22"), Errc::ok);
  EXPECT_EQ(sync(far), Errc::ok);
  EXPECT_EQ(read(near), "2233");
}

TEST_F(Delegated, CallsAreCachedAgainAfterEachShortOutage) {
  for (int round = 0; round < 2; ++round) {
    far.cut_off();
    wait(700ms);
    network().heal();
    for (int i = 0; i < 3; ++i) {
      wait(700ms);
      ASSERT_TRUE(lookup(far, dir, "file"));
    }
    EXPECT_EQ(time_of([&] { make(far, dir, fresh_name()); }), 0s) << round;
  }
}

TEST_F(Delegated, AnUnmountThatCannotReturnThemHasLostNothing) {
  const auto& mount = files_of(far);
  far.cut_off();
  far.unmount();
  EXPECT_TRUE(mount.final_flush());
}

TEST_F(Delegated, OnlyANewNameThatEndsLikeALockWaits) {
  for (const auto* name : {"locks", "a.lck.tmp", "rapid", ".pid~"})
    EXPECT_EQ(time_of([&] { make(far, dir, name); }), 0s) << name;
  EXPECT_GT(time_of([&] { make(far, dir, "lock"); }), 0s);
  EXPECT_EQ(time_of([&] { EXPECT_EQ(rename(far, "file", "lock"), Errc::ok); }), 0s);
  EXPECT_EQ(time_of([&] { EXPECT_EQ(move(far, {dir, "new"}, {dir, "lock"}, Rename::exchange), Errc::ok); }), 0s);
}

TEST(ExistingDirectory, IsDelegatedSoonAfterAnUpgrade) {
  for (const auto level : {kLevelFirst, feature::kDelegations.first_level}) {
    NameBed bed({.arc_bits = 0, .level = level});
    ASSERT_EQ(bed.read(bed.near), "111");
    EXPECT_FALSE(bed.gets_delegation(bed.dir));
    bed.ring.upgrade();
    bed.wait(61s);
    EXPECT_TRUE(bed.gets_delegation(bed.dir)) << level;
  }
}

TEST(ExistingDirectory, IsDelegatedForChangesOfXattrsWhichReachAnotherMountsCache) {
  for (const bool removes : {false, true}) {
    NameBed bed;
    for (int i = 0; i < 20; ++i)
      ASSERT_EQ(NameBed::setxattr(bed.far, bed.file, "user." + std::to_string(i), "old"), Errc::ok);
    ASSERT_EQ(NameBed::getxattr(bed.near, bed.file, "user.19"), "old");
    bed.wait(3s);
    Duration took{};
    for (int i = 0; i < 20; ++i) {
      ASSERT_TRUE(Bed::lookup(bed.far, bed.dir, "file"));
      took = bed.time_of([&] {
        Bed::run(bed.far, [&](FileSystem& files) {
          const auto name = "user." + std::to_string(i);
          return removes ? files.remove_xattr(bed.file, name) : files.set_xattr(bed.file, name, "new", SetXattr::any);
        });
      });
    }
    EXPECT_EQ(took, 0s);
    EXPECT_EQ(NameBed::getxattr(bed.near, bed.file, "user.19"), removes ? "no_attribute" : "new");
  }
}

}  // namespace
}  // namespace chordfs
