// What new inodes inherit, and the rarer forms and refusals of calls on names and attributes.
#include "proto/wire/posix/acl.h"
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class NameCalls : public NameTest {
 protected:
  using NameTest::NameTest;
  Result<Opened> tmpfile(Ino parent) {
    return call(far, [&](FileSystem& files) { return files.create(parent, "", {}, {}); });
  }
  /// The kernel checks the parent's permissions first.
  wire::Attr make_with_umask(wire::FileType type) {
    EXPECT_TRUE(getattr(far, dir));
    const NewObject object{.type = type, .mode = 0777, .target = type == wire::FILE_SYMLINK ? "t" : ""};
    return mknod(far, {dir, fresh_name()}, object, {.uid = 5, .gid = 6, .umask = 077}).value();
  }
};

TEST_F(NameCalls, ANewInodeInheritsWhatAnotherHostHasJustSet) {
  ASSERT_EQ(make_with_umask(wire::FILE_REGULAR).gid(), 6U);
  setattr(near, dir, {.mode = 02777, .gid = 7, .flags = kFlagNoDump | kFlagNoAtime | kFlagDirSync | kFlagAppend});
  for (const auto& [type, mode] : std::map<wire::FileType, unsigned>{{wire::FILE_REGULAR, 0700},
                                                                     {wire::FILE_FIFO, 0700},
                                                                     {wire::FILE_DIRECTORY, 02700},
                                                                     {wire::FILE_SYMLINK, 0777}}) {
    const auto made = make_with_umask(type);
    EXPECT_EQ(made.mode(), mode);
    EXPECT_EQ(made.gid(), 7U);
    EXPECT_EQ(made.flags(), kFlagNoDump | kFlagNoAtime | (type == wire::FILE_DIRECTORY ? kFlagDirSync : 0));
  }
}

TEST_F(NameCalls, ADefaultAclReplacesTheUmaskAndIsInherited) {
  auto acl = Acl::from_mode(0775).value();
  acl.insert(acl.size() - 8, std::string("\x10\0\5\0\xff\xff\xff\xff", 8));  // mask::r-x
  for (auto* host : {&far, &near}) {
    ASSERT_EQ(setxattr(*host, dir, kDefaultAcl, acl), Errc::ok);
    for (const auto type : {wire::FILE_REGULAR, wire::FILE_DIRECTORY}) {
      const auto made = make_with_umask(type);
      EXPECT_EQ(made.mode(), 0755U);
      EXPECT_EQ(getxattr(far, made.ino(), kAccessAcl), acl);
      EXPECT_EQ(getxattr(far, made.ino(), kDefaultAcl), type == wire::FILE_DIRECTORY ? acl : "no_attribute");
    }
    run(*host, [&](FileSystem& files) { return files.remove_xattr(dir, std::string(kDefaultAcl)); });
    EXPECT_EQ(make_with_umask(wire::FILE_REGULAR).mode(), 0700U);
  }
}

TEST_F(NameCalls, DevicesAndTheLongestSymlinkReachOtherHosts) {
  make(far, dir, "device", {.type = wire::FILE_BLOCK, .rdev = 0x801});
  EXPECT_EQ(lookup(near, dir, "device").value().rdev(), 0x801U);
  const std::string target(4095, 't');
  make(far, dir, "long", {.type = wire::FILE_SYMLINK, .target = target});
  EXPECT_EQ(lookup(near, dir, "long").value().size(), 4095U);
  EXPECT_EQ(mknod(far, {dir, "longer"}, {.type = wire::FILE_SYMLINK, .target = target + "t"}).code(),
            Errc::name_too_long);
}

TEST_F(NameCalls, ATmpfileStaysOnlyIfItIsLinkedAndIsLinkedOnlyOnce) {
  const auto kept = tmpfile(dir).value(), dropped = tmpfile(dir).value(), unlinked = tmpfile(dir).value();
  ASSERT_EQ(pwrite(far, kept.handle, "tmp"), Errc::ok);
  ASSERT_EQ(link(far, kept.attr.ino(), {dir, "kept"}), Errc::ok);
  ASSERT_EQ(link(far, unlinked.attr.ino(), {dir, "once"}), Errc::ok);
  unlink(near, "once");
  EXPECT_EQ(link(far, unlinked.attr.ino(), {dir, "twice"}), Errc::not_found);
  for (const auto handle : {kept.handle, dropped.handle}) close(far, handle);
  wait(60s);
  EXPECT_EQ(read(near, "kept"), "tmp");
  EXPECT_EQ(getattr(near, kept.attr.ino()).value().nlink(), 1U);
  EXPECT_EQ(getattr(near, dropped.attr.ino()).code(), Errc::bad_handle);
}

TEST_F(NameCalls, OpenFilesWithoutANameOutlastAnOutageThatBeginsAtOnce) {
  wait(15s);
  ASSERT_TRUE(gets_delegation(dir));
  const auto replaced = open(far, file);
  const auto unnamed = tmpfile(dir).value();
  ASSERT_EQ(pwrite(far, unnamed.handle, "tmp"), Errc::ok);
  run(far, [&](FileSystem& files) { return files.close(unnamed.handle, 0); });
  ASSERT_EQ(time_of([&] { EXPECT_EQ(rename(far, "new", "file"), Errc::ok); }), 0s);
  wait(50ms);
  far.cut_off();
  ASSERT_EQ(read(near), "222");
  wait(60s);
  reconnect();
  EXPECT_EQ(pread(far, replaced), "111");
  EXPECT_EQ(link(far, unnamed.attr.ino(), {dir, "named"}), Errc::ok);
}

TEST_F(NameCalls, NoTmpfileIsMadeInAnImmutableDirectory) {
  setattr(near, dir, {.flags = kFlagAppend});
  EXPECT_TRUE(tmpfile(dir));
  setattr(near, dir, {.flags = kFlagImmutable});
  EXPECT_EQ(tmpfile(dir).code(), Errc::not_permitted);
}

TEST_F(NameCalls, SnapshotsKeepTheirNameAndTheirDirectory) {
  const auto top = make(far, dir, "top", kNewDirectory);
  make(far, dir, "other", kNewDirectory);
  ASSERT_TRUE(snapshot(top));
  EXPECT_EQ(mknod(far, {top, ".snapshots"}).code(), Errc::read_only);
  EXPECT_EQ(link(far, file, {top, ".snapshots"}), Errc::read_only);
  EXPECT_EQ(tmpfile(ino_at(far, {ino_at(far, {top, ".snapshots"}), "s"})).code(), Errc::read_only);
  EXPECT_EQ(rmdir(far, {dir, "top"}), Errc::not_empty);
  EXPECT_EQ(rename(far, "other", "top"), Errc::not_empty);
  EXPECT_TRUE(mknod(far, {dir, ".snapshots"}));
}

TEST_F(NameCalls, AWhiteoutTakesTheOldName) {
  const auto with_whiteout = [&](Rename how) {
    return outcome(far,
                   [&](FileSystem& files) { return files.rename(dir, "new", dir, "file", how, Caller{.uid = 5}); });
  };
  EXPECT_EQ(with_whiteout(Rename::exchange), Errc::invalid);
  ASSERT_EQ(with_whiteout(Rename::plain), Errc::ok);
  const auto left = lookup(near, dir, "new").value();
  EXPECT_EQ(left.type(), wire::FILE_CHAR);
  EXPECT_EQ(left.uid(), 5U);
  EXPECT_EQ(left.mode() | left.rdev(), 0U);
  EXPECT_EQ(read(near), "222");
}

TEST_F(NameCalls, ARenameGoesByWhatTheTargetIsNow) {
  enum class Target { none, hard_link, regular, directory };
  for (const auto how : {Rename::plain, Rename::no_replace, Rename::exchange})
    for (const auto was : {Target::none, Target::hard_link, Target::regular, Target::directory})
      for (const bool exists : {false, true}) {
        SCOPED_TRACE(testing::Message() << std::to_underlying(how) << std::to_underlying(was) << exists);
        const Place from{dir, fresh_name()}, to{dir, fresh_name()};
        const auto source = make(far, dir, from.name);
        if (was == Target::hard_link) ASSERT_EQ(link(near, source, to), Errc::ok);
        if (was == Target::regular) make(near, dir, to.name);
        if (was == Target::directory) make(near, dir, to.name, kNewDirectory);
        if (ino_at(far, to) != 0) ASSERT_EQ(rename(near, to.name, fresh_name()), Errc::ok);
        const auto target = exists ? make(near, dir, to.name) : 0;
        auto expected = Errc::ok;
        if (how == Rename::no_replace && exists) expected = Errc::exists;
        if (how == Rename::exchange && !exists) expected = Errc::not_found;
        EXPECT_EQ(move(far, from, to, how), expected);
        EXPECT_EQ(ino_at(near, to), expected == Errc::ok ? source : target);
      }
}

TEST_F(NameCalls, AFileIsNotExchangedWithItsAncestor) {
  const auto deep = make(far, make(far, dir, "inner", kNewDirectory), "deep", kNewDirectory);
  make(far, deep, "leaf");
  EXPECT_EQ(move(far, {deep, "leaf"}, {dir, "inner"}, Rename::exchange), Errc::invalid);
  EXPECT_EQ(move(far, {dir, "inner"}, {deep, "leaf"}, Rename::exchange), Errc::invalid);
  EXPECT_EQ(move(far, {dir, "inner"}, {deep, "loop"}), Errc::invalid);
}

TEST_F(NameCalls, AFileBelongsToTheDirectoryOfItsLastName) {
  const auto passed = directory_in(0), last = directory_in(0);
  ASSERT_EQ(link(far, file, {passed, "link"}), Errc::ok);
  ASSERT_EQ(move(far, {passed, "link"}, {last, "link"}), Errc::ok);
  unlink(far);
  EXPECT_EQ(stat().parent(), last);
}

TEST_F(NameCalls, AnXattrThatAnOpenFileLackedIsSeenOnceItIsSet) {
  set_dirsync();
  ASSERT_EQ(setxattr(far, file, "user.other", "1"), Errc::ok);
  const auto handle = open_for_caching(file);
  for (auto* host : {&far, &near})
    for (const bool writes : {false, true}) {
      const auto name = "user." + fresh_name();
      ASSERT_EQ(getxattr(far, file, name), "no_attribute");
      ASSERT_EQ(setxattr(*host, file, name, "2"), Errc::ok);
      for (int i = 0; writes && i < 3; ++i) ASSERT_EQ(pwrite(far, handle, "222"), Errc::ok);
      EXPECT_EQ(getxattr(far, file, name), "2");
    }
}

TEST_F(NameCalls, SecurityLabelsAreUnsupportedUntilOneIsSeen) {
  EXPECT_EQ(getxattr(far, dir, "security.selinux"), "not_supported");
  ASSERT_EQ(setxattr(near, file, "security.selinux", "label"), Errc::ok);
  EXPECT_EQ(getxattr(far, file, "security.selinux"), "label");
  for (auto* host : {&far, &near}) EXPECT_EQ(getxattr(*host, dir, "security.selinux"), "no_attribute");
}

TEST_F(NameCalls, AnAccessTimeReachesTheRingFromAHostWhoseClockIsBehind) {
  set_dirsync();
  far.host().set_wall_error(-1h);
  files_of(far).keep_access_times();
  open(far, file, Access::read_only);
  files_of(far).accessed(file);
  wait(2s);
  EXPECT_GT(stat().atime(), stat().ctime());
}

TEST_F(NameCalls, AnAccessTimeThatIsSetAfterAReadStays) {
  set_dirsync();
  far.host().set_wall_error(1min);
  files_of(far).keep_access_times();
  open(far, file, Access::read_only);
  files_of(far).accessed(file);
  set(far, {.atime = 5});
  wait(2s);
  for (auto* host : {&far, &near}) EXPECT_EQ(getattr(*host, file).value().atime(), 5);
}

TEST_F(NameCalls, AnUnmountSendsTheAccessTimesOfAllButImmutableInodes) {
  const auto symlink = make(far, dir, "symlink", {.type = wire::FILE_SYMLINK, .target = "t"});
  set(far, {.flags = kFlagImmutable});
  set_dirsync();
  wait(2s);
  files_of(far).keep_access_times();
  for (const auto ino : {dir, symlink, file}) {
    ASSERT_TRUE(getattr(far, ino));
    files_of(far).accessed(ino);
  }
  far.unmount();
  for (const auto ino : {dir, symlink, file}) {
    const auto attr = getattr(near, ino).value();
    EXPECT_EQ(attr.atime() > attr.ctime(), ino != file) << attr.type();
  }
}

TEST_F(NameCalls, EachChangeOfAnInodeSetsItsCtimeAndLeavesItsMtime) {
  const std::vector<std::function<Errc()>> changes{
      [&] { return setxattr(far, file, "user.a", "1"); },
      [&] { return setxattr(far, file, "user.a", "2"); },
      [&] { return outcome(far, [&](FileSystem& files) { return files.remove_xattr(file, "user.a"); }); },
      [&] { return setxattr(far, file, kAccessAcl, Acl::from_mode(0600).value()); },
      [&] { return link(far, file, {dir, "link"}); },
      [&] { return remove(far, {dir, "link"}); },
      [&] { return move(far, {dir, "new"}, {dir, "file"}, Rename::exchange); },
      [&] { return rename(far, "new", "file"); }};
  for (int row = 0; const auto& change : changes) {
    SCOPED_TRACE(row++);
    const auto before = stat().ctime();
    wait(1s);
    ASSERT_EQ(change(), Errc::ok);
    EXPECT_GT(Duration(stat().ctime() - before), 900ms);
    EXPECT_EQ(stat().mtime(), kFirstMtime);
  }
}

TEST_F(NameCalls, ASnapshotLeavesTheCtimeAndHidesAnEarlierEntryOfItsName) {
  const auto entry = make(far, dir, ".snapshots", kNewDirectory);
  const auto before = getattr(near, dir).value().ctime();
  ASSERT_EQ(ino_at(near, {dir, ".snapshots"}), entry);
  ASSERT_TRUE(snapshot(dir));
  EXPECT_EQ(getattr(far, dir).value().ctime(), before);
  EXPECT_FALSE(readdir(far, dir)[".snapshots"].attr);
  EXPECT_NE(ino_at(far, {ino_at(far, {dir, ".snapshots"}), "s"}), 0U);
}

TEST_F(NameCalls, LocksInASnapshotDoNotMeetThoseOfTheLiveFile) {
  ASSERT_TRUE(snapshot(dir));
  ASSERT_EQ(lock(near, open(near, file)), Errc::ok);
  auto ino = dir;
  for (const auto* name : {".snapshots", "s", "file"}) ino = ino_at(far, {ino, name});
  const auto handle = open(far, ino, Access::read_only);
  const auto blocker = call(far, [&](FileSystem& files) { return files.test_lock(handle, byte_lock(0)); });
  EXPECT_TRUE(blocker && !*blocker);
  for (const auto type : {wire::FileLock::SHARED, wire::FileLock::EXCLUSIVE})
    EXPECT_EQ(lock(far, handle, byte_lock(0, type)), Errc::ok);
}

TEST_F(NameCalls, AMinimalDefaultAclIsKeptAndLeavesTheModeOfItsDirectory) {
  setattr(far, dir, {.mode = 0711});
  ASSERT_EQ(setxattr(near, dir, kDefaultAcl, Acl::from_mode(0750).value()), Errc::ok);
  EXPECT_EQ(getattr(far, dir).value().mode(), 0711U);
  for (const auto type : {wire::FILE_REGULAR, wire::FILE_DIRECTORY}) {
    const auto made = make_with_umask(type);
    EXPECT_EQ(made.mode(), 0750U);
    EXPECT_FALSE(made.acl());
    EXPECT_EQ(made.default_acl(), type == wire::FILE_DIRECTORY);
  }
}

TEST_F(NameCalls, AFileRefusesReservedXattrsAndTheFlagOfDirectories) {
  for (const auto& row : std::map<std::string, Errc>{{"user.chordfs.location", Errc::not_permitted},
                                                     {"system.nfs4_acl", Errc::not_supported},
                                                     {std::string(256, 'n'), Errc::out_of_range}}) {
    EXPECT_EQ(setxattr(far, file, row.first, ""), row.second);
    EXPECT_EQ(outcome(far, [&](FileSystem& files) { return files.remove_xattr(file, row.first); }), row.second);
  }
  EXPECT_EQ(call(far, [&](FileSystem& files) { return files.set_attributes(file, {.flags = kFlagDirSync}); }).code(),
            Errc::not_supported);
}

TEST_F(NameCalls, AnUnmountInAnOutageReportsTheDirtyDataOfAnUnlinkedFile) {
  set_dirsync();
  const auto& mount = files_of(far);
  const auto handle = open_for_caching(file);
  unlink(far);
  far.cut_off();
  ASSERT_EQ(pwrite(far, handle, "222"), Errc::ok);
  far.unmount();
  EXPECT_EQ(mount.final_flush().code(), Errc::io_error);
}

TEST_F(NameCalls, EachReadSetsTheAccessTimeWhileTheMtimeIsAheadExceptWithNoatime) {
  set(near, {.mtime = far.host().runtime().wall_now() + Duration(1h).count()});
  open(far, file, Access::read_only);
  for (const int round : {0, 1, 2}) {
    if (round == 1) files_of(far).keep_access_times();
    const auto before = getattr(far, file).value().atime();
    files_of(far).accessed(file);
    wait(2s);
    EXPECT_EQ(getattr(far, file).value().atime() > before, round > 0) << round;
  }
}

TEST_F(NameCalls, AReadAfterACachedWriteSetsTheAccessTimeAgain) {
  set_dirsync();
  files_of(far).keep_access_times();
  const auto handle = open_for_caching(file);
  for (int round = 0; round < 2; ++round) {
    wait(1ms);
    ASSERT_EQ(time_of([&] { EXPECT_EQ(pwrite(far, handle, "222"), Errc::ok); }), 0s);
    files_of(far).accessed(file);
    const auto attr = getattr(far, file).value();
    EXPECT_GT(attr.atime(), attr.mtime());
    ASSERT_EQ(fsync(far, handle, file), Errc::ok);
  }
}

TEST_F(NameCalls, ACtimeAdvancesUnderAClockThatIsBehind) {
  const auto before = getattr(far, file).value().ctime();
  far.host().set_wall_error(-30s);
  ASSERT_EQ(time_of([&] { set(far, {.mode = 0600}); }), 0s);
  EXPECT_GT(stat().ctime(), before);
}

TEST_F(NameCalls, AnXattrHasANameOf255BytesAndAValueOf64KiB) {
  const std::string name = "user." + std::string(250, 'n'), value(65'536, 'v');
  EXPECT_EQ(setxattr(far, file, name, value + 'v'), Errc::too_big);
  EXPECT_EQ(setxattr(far, file, name, value), Errc::ok);
  EXPECT_EQ(setxattr(far, file, "user.second", value), Errc::disk_full);
  EXPECT_EQ(getxattr(near, file, name).size(), value.size());
  EXPECT_EQ(getxattr(near, file, name + 'n'), "out_of_range");
  EXPECT_EQ(getxattr(near, file, "system.nfs4_acl"), "not_supported");
}

TEST(AccessTimes, ReachEachArcAndLeaveSnapshotsAlone) {
  NameBed bed({.arc_bits = 1});
  const std::array live{bed.directory_in(0), bed.directory_in(1)};
  ASSERT_TRUE(bed.snapshot(bed.dir));
  auto old = bed.dir;
  for (const auto* name : {".snapshots", "s", "file"}) old = NameBed::ino_at(bed.far, {old, name});
  const auto before = NameBed::getattr(bed.far, old).value().atime();
  Bed::open(bed.far, old, Access::read_only);
  bed.wait(2s);
  Bed::files_of(bed.far).keep_access_times();
  for (const auto ino : {old, live[0], live[1]}) {
    ASSERT_TRUE(NameBed::getattr(bed.far, ino));
    Bed::files_of(bed.far).accessed(ino);
  }
  bed.wait(1100ms);
  EXPECT_EQ(NameBed::getattr(bed.far, old).value().atime(), before);
  for (const auto ino : live) {
    const auto attr = NameBed::getattr(bed.near, ino).value();
    EXPECT_GT(attr.atime(), attr.ctime());
  }
}

TEST(LocationXattr, NamesTheArcOfTheInodeAndCountsBlocksBehindAHole) {
  NameBed bed({.arc_bits = 1});
  const auto ino = Bed::make(bed.far, bed.directory_in(1), "file");
  ASSERT_EQ(NameBed::move(bed.far, {NameBed::getattr(bed.far, ino).value().parent(), "file"}, {kRootIno, "file"}),
            Errc::ok);
  const auto location = [&] { return NameBed::getxattr(bed.near, ino, "user.chordfs.location"); };
  EXPECT_TRUE(location().contains(bed.ring.map().point(1).hex() + " arc 1 node "));
  EXPECT_TRUE(location().contains("blocks: none"));
  const auto handle = Bed::open(bed.far, ino);
  for (const auto& row : std::map<std::uint64_t, std::string>{{900, "blocks: 1 in"}, {2000, "blocks: 2 in"}}) {
    Bed::run(bed.far, [&](FileSystem& files) {
      return files.write(handle, row.first << 20, Bytes::copy(std::string(100'000, 'x')));
    });
    EXPECT_TRUE(location().contains(row.second)) << location();
  }
}

class NameCallsBeforeAnUpgrade : public NameCalls {
 protected:
  NameCallsBeforeAnUpgrade() : NameCalls({.arc_bits = 0, .level = feature::kDelegations.first_level}) {}
};

TEST_F(NameCallsBeforeAnUpgrade, TmpfileIsUnsupportedUnderADelegation) {
  const auto opened = tmpfile(dir);
  EXPECT_EQ(opened.code(), Errc::not_supported);
  if (opened) EXPECT_EQ(name_of(link(far, opened->attr.ino(), {dir, "named"})), "ok");
}

TEST_F(NameCallsBeforeAnUpgrade, TmpfileIsUnsupported) {
  ASSERT_EQ(read(near), "111");
  for (int i = 0; i < 2; ++i) EXPECT_EQ(tmpfile(dir).code(), Errc::not_supported);
  ring.upgrade();
  ASSERT_TRUE(ring.world().run_until([&] { return ring.upgraded(); }, 60s));
  EXPECT_TRUE(tmpfile(dir));
}

TEST(Removers, AreToldApartByUserProcessAndHost) {
  NameBed bed({.arc_bits = 0});
  bed.set_dirsync();
  const Caller creator{.uid = 5, .process = 10}, other{.uid = 6, .process = 11};
  const auto replace = [&](Visitor& host, Caller by) {
    const auto source = bed.fresh_name(), target = bed.fresh_name();
    Bed::make(bed.far, bed.dir, source);
    EXPECT_TRUE(NameBed::mknod(bed.far, {bed.dir, target}, {}, creator));
    Bed::run(host, [&](FileSystem& files) {
      return files.rename(bed.dir, source, bed.dir, target, Rename::plain, {}, 0, by);
    });
    return Bed::call(host, [&](FileSystem& files) { return list_removed(files.client(), bed.dir, target); })
        .value()
        .at(0)
        .what;
  };
  const auto own = replace(bed.far, creator);
  EXPECT_TRUE(own.by_creator());
  EXPECT_EQ(own.uid(), 5U);
  const auto unknown = replace(bed.far, {.uid = 7});
  EXPECT_EQ(unknown.uid(), 7U);
  EXPECT_EQ(unknown.process(), 0U);
  EXPECT_EQ(replace(bed.far, creator).process(), own.process());
  for (const auto& removal : {replace(bed.far, other), replace(bed.near, creator)}) {
    EXPECT_FALSE(removal.by_creator());
    EXPECT_NE(removal.process(), own.process());
  }
}

}  // namespace
}  // namespace chordfs
