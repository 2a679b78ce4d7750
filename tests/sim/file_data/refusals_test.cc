// A fence, a mirror, inode flags and the size limit each refuse every call that they concern.
#include "proto/client/whole_ring.h"
#include "proto/wire/posix/inode_flags.h"
#include "tests/sim/file_data/scripted_mount.h"

namespace chordfs {
namespace {

using FileRefusals = ScriptedTest;

ScriptedMount::Calls data_changes() {
  return {{"write", [](auto& mount) { return mount.write(0, "new"); }},
          {"O_DSYNC", [](auto& mount) { return mount.write(0, "new", Source::synchronous_call); }},
          {"mmap", [](auto& mount) { return mount.write(0, "new", Source::mapping); }},
          {"append", [](auto& mount) { return mount.append("new"); }},
          {"fallocate", [](auto& mount) { return mount.allocate(0, 9, Allocate::extend); }},
          {"punch", [](auto& mount) { return mount.allocate(0, 1, Allocate::hole); }},
          {"copy", [](auto& mount) { return mount.copy().code(); }}};
}

void set_read_only(ScriptedMount& mount, Ino dir, bool is_read_only) {
  wire::SetQuota limit;
  limit.set_dir(dir);
  limit.set_read_only(is_read_only);
  mount.client.knows_mirrors = true;
  ASSERT_TRUE(mount.run(mount.other.files().set_limit(limit)));
  mount.world.run_for(1s);
}

TEST(Fencing, FailsEachCallOfAnOldDescriptor) {
  auto calls = data_changes();
  calls["read"] = [](auto& mount) { return mount.run(mount.files.read(mount.handle, 0, 1)).code(); };
  calls["seek"] = [](auto& mount) { return mount.run(mount.files.seek(mount.handle, 0, Seek::data)).code(); };
  calls["copy from"] = [](auto& mount) {
    return mount.run(mount.files.copy(mount.handle, 0, mount.source, 0, 3)).code();
  };
  calls["F_GETLK"] = [](auto& mount) { return mount.run(mount.files.test_lock(mount.handle, {})).code(); };
  calls["F_SETLK"] = [](auto& mount) { return mount.lock(); };
  calls["ftruncate"] = [](auto& mount) { return mount.run(mount.files.check_usable(mount.handle)).code(); };
  for (const auto& [name, call] : calls) {
    SCOPED_TRACE(name);
    ScriptedMount mount;
    const auto old = mount.handle, reader = mount.open(mount.file, Access::read_only);
    mount.delegate();
    ASSERT_EQ(mount.lock(), Errc::ok);
    ASSERT_EQ(mount.write(0, "dirty"), Errc::ok);
    mount.ring.expire(mount.local.session());
    EXPECT_FALSE(mount.try_write(0, "new"));
    for (int i = 0; i < 3; ++i) {
      EXPECT_EQ(call(mount), Errc::io_error);
      EXPECT_EQ(mount.fsync(), Errc::io_error);
    }
    for (const auto one : {old, reader}) EXPECT_EQ(mount.run(mount.files.close(one, 1)).code(), Errc::io_error);
    mount.handle = mount.open(mount.file);
    mount.delegate();
    EXPECT_FALSE(mount.files.try_write(old, 0, Bytes::copy("new"), Placing::at_offset));
    mount.expect_contents("old");
  }
}

TEST(Fencing, StopsACallAtEachOfItsRequests) {
  auto calls = data_changes();
  calls.erase("mmap");
  calls["truncate"] = [](auto& mount) { return mount.set({.size = 1}); };
  for (const auto& [name, call] : calls)
    for (int requests = 0;; ++requests) {
      SCOPED_TRACE(testing::Message() << name << ", " << requests);
      ScriptedMount mount;
      mount.leased.end_lease();
      ASSERT_EQ(mount.lock(), Errc::ok);
      mount.step_in_after(requests, [&](std::string_view request) -> awaitable<Result<void>> {
        mount.ring.expire(mount.local.session());
        if (request != "transact") EXPECT_FALSE(co_await mount.files.check_usable(mount.handle));
        co_return Result<void>();
      });
      const auto code = call(mount);
      if (requests > 0 && !mount.has_stepped_in) break;
      ASSERT_NE(code, Errc::ok);
      mount.world.run_for(5s);
      EXPECT_EQ(mount.stored().substr(0, 9), "old");
    }
}

TEST(ReadOnlyDirectory, RefusesEachChangeUntilItIsPromoted) {
  auto calls = data_changes();
  calls["chmod"] = [](auto& mount) { return mount.set({.mode = 0600}); };
  calls["truncate"] = [](auto& mount) { return mount.set({.size = 0}); };
  calls["open"] = [](auto& mount) { return mount.run(mount.files.check_writable(mount.file)).code(); };
  const auto add = [&](const std::string& name, auto call) {
    calls[name] = [call](ScriptedMount& mount) { return mount.run(call(mount.files, mount.dir, mount.file)).code(); };
  };
  Ino outside = 0;
  add("setxattr", [](FileSystem& files, Ino, Ino file) { return files.set_xattr(file, "user.a", "2", SetXattr::any); });
  add("removexattr", [](FileSystem& files, Ino, Ino file) { return files.remove_xattr(file, "user.a"); });
  add("mknod", [](FileSystem& files, Ino dir, Ino) { return files.make(dir, "new", {}, {}); });
  add("create", [](FileSystem& files, Ino dir, Ino) { return files.create(dir, "new", {}, {}); });
  add("unlink", [](FileSystem& files, Ino dir, Ino) { return files.unlink(dir, "file"); });
  add("rmdir", [](FileSystem& files, Ino dir, Ino) { return files.remove_directory(dir, "empty"); });
  add("link out", [](FileSystem& files, Ino, Ino file) { return files.link(file, kRootIno, "new"); });
  add("link in", [&](FileSystem& files, Ino dir, Ino) { return files.link(outside, dir, "new"); });
  add("move out",
      [](FileSystem& files, Ino dir, Ino) { return files.rename(dir, "file", kRootIno, "new", Rename::plain); });
  add("move in",
      [](FileSystem& files, Ino dir, Ino) { return files.rename(kRootIno, "out", dir, "new", Rename::plain); });
  for (const auto& [name, call] : calls) {
    SCOPED_TRACE(name);
    ScriptedMount mount;
    outside = mount.other.make_file(kRootIno, "out").ino();
    mount.other.make_directory(mount.dir, "empty");
    ASSERT_TRUE(mount.run(mount.files.set_xattr(mount.file, "user.a", "1", SetXattr::any)));
    mount.delegate();
    for (const bool is_read_only : {true, false}) {
      set_read_only(mount, mount.dir, is_read_only);
      if (is_read_only && name == "mmap") ASSERT_TRUE(mount.run(mount.client.lease_holder->drain()));
      if (is_read_only) {
        EXPECT_FALSE(mount.try_write(0, "new"));
        EXPECT_EQ(mount.run(mount.files.restore({}, mount.dir, "new")).code(), Errc::read_only);
      }
      EXPECT_EQ(call(mount), is_read_only ? Errc::read_only : Errc::ok);
    }
  }
}

TEST_F(FileRefusals, AnImmutableFileKeepsEarlierDirtyDataAndCachesNoMore) {
  leave_dirty(0, "dirty");
  ASSERT_EQ(set({.flags = kFlagImmutable}), Errc::ok);
  EXPECT_FALSE(try_write(0, "new"));
  for (const auto* name : {"write", "fallocate", "punch", "copy"})
    EXPECT_EQ(data_changes().at(name)(*this), Errc::not_permitted) << name;
  EXPECT_EQ(set({.mode = 0600}), Errc::not_permitted);
  expect_contents("dirty");
}

TEST_F(FileRefusals, AnImmutableFileCachesNoAppend) {
  delegate();
  ASSERT_EQ(set({.flags = kFlagImmutable}), Errc::ok);
  EXPECT_EQ(append("new"), Errc::not_permitted);
  expect_contents("old");
}

TEST_F(FileRefusals, AnAppendOnlyFileKeepsEachAttributeAndItsDirtyData) {
  delegate();
  ASSERT_TRUE(run(files.set_xattr(file, "user.a", "1", SetXattr::any)));
  ASSERT_EQ(set({.flags = kFlagAppend}), Errc::ok);
  ASSERT_EQ(append("er"), Errc::ok);
  ASSERT_EQ(stored(), "old");
  for (const auto& change : {SetAttributes{.size = 0},
                             {.mode = 0600},
                             {.uid = 1},
                             {.gid = 1},
                             {.atime = 1},
                             {.mtime = 1},
                             {.atime_now = true},
                             {.mtime_now = true}})
    EXPECT_EQ(set(change), Errc::not_permitted);
  for (const auto how : {Allocate::hole, Allocate::zero, Allocate::zero_keep})
    EXPECT_EQ(allocate(0, 1, how), Errc::not_permitted);
  EXPECT_EQ(run(files.remove_xattr(file, "user.a")).code(), Errc::not_permitted);
  expect_contents("older");
}

TEST(SizeLimit, EachCallReachesItAndNonePassesIt) {
  constexpr std::uint64_t kLimit = (std::uint64_t{1} << 63) - 1;
  std::uint64_t end = 0;
  const ScriptedMount::Calls calls{
      {"write", [&](auto& mount) { return mount.write(end - 1, "x"); }},
      {"fast write", [&](auto& mount) { return mount.try_write(end - 1, "x") ? Errc::ok : Errc::file_too_large; }},
      {"append", [&](auto& mount) { return mount.append(std::string(end - (kLimit - 1), 'x')); }},
      {"truncate", [&](auto& mount) { return mount.set({.size = end}); }},
      {"fallocate", [&](auto& mount) { return mount.allocate(end - 1, 1, Allocate::extend); }},
      {"copy", [&](auto& mount) { return mount.copy(end - ScriptedMount::kUnit).code(); }}};
  for (const auto& [name, call] : calls) {
    SCOPED_TRACE(name);
    ScriptedMount mount;
    mount.delegate();
    ASSERT_EQ(mount.set({.size = kLimit - 1}), Errc::ok);
    end = kLimit + 1;
    EXPECT_EQ(call(mount), Errc::file_too_large);
    end = kLimit;
    EXPECT_EQ(call(mount), Errc::ok);
    EXPECT_EQ(mount.fsync(), Errc::ok);
    EXPECT_EQ(mount.other.attr(mount.file).size(), kLimit);
    EXPECT_EQ(mount.read(kLimit - 1).size(), 1U);
  }
}

TEST_F(FileRefusals, AReadOnlyAncestorHoldsInAnOutageButNotForAnUnlinkedFile) {
  const auto top = other.make_directory(kRootIno, "top").ino();
  ASSERT_EQ(other.rename(kRootIno, "dir", top, "dir"), Errc::ok);
  ASSERT_TRUE(run(files.unlink(dir, "source")));
  set_read_only(*this, top, true);
  fail("query", Errc::unavailable);
  EXPECT_EQ(write(0, "new"), Errc::unavailable);
  heal();
  EXPECT_EQ(write(0, "new"), Errc::read_only);
  EXPECT_TRUE(run(files.write(source, 0, Bytes::copy("new"))));
  EXPECT_TRUE(run(files.sync_all()));
  EXPECT_EQ(write(0, "old", Source::mapping), Errc::ok) << "the program may have changed the page long ago";
  ASSERT_TRUE(run(client.lease_holder->drain()));
  EXPECT_EQ(write(0, "new", Source::mapping), Errc::read_only);
  EXPECT_FALSE(run(files.sync_all())) << "no program has heard that the page is lost";
}

TEST_F(FileRefusals, TheWorkerOfAMirrorWritesItOnlyUntilItsSessionEnds) {
  set_read_only(*this, dir, true);
  files.work_for_mirror();
  EXPECT_EQ(write(0, "new"), Errc::ok);
  ring.expire(local.session());
  for (int i = 0; i < 2; ++i) {
    EXPECT_EQ(set({.size = 0}), Errc::session_closed);
    EXPECT_EQ(write(0, "bad"), Errc::session_closed);
  }
  EXPECT_EQ(stored(), "new");
}

}  // namespace
}  // namespace chordfs
