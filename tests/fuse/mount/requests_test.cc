// Requests that a kernel sends only in races with another mount, and replies that it would hide.
#include <gtest/gtest.h>
#include <sys/sysmacros.h>

#include "fuse/fs/cache/block_cache.h"
#include "fuse/fs/core/loss_log.h"
#include "fuse/mount/caller/caller_mounts.h"
#include "fuse/mount/serve/work.h"
#include "proto/client/block_client.h"
#include "proto/wire/posix/acl.h"
#include "proto/wire/posix/inode_flags.h"
#include "tests/fuse/fs/mounts.h"
#include "tests/fuse/mount/worker.h"

namespace chordfs::mount {
namespace {

/// The worker serves mount `a`.
class WorkerTest : protected FuseKernel, public FileSystemTest {
 protected:
  void SetUp() override {
    if (!owners().same()) GTEST_SKIP() << "owners are translated in this user namespace";
    start(root, kept.memos());
  }
  void TearDown() override {
    worker.reset();
    FileSystemTest::TearDown();
  }
  fuse_init_out start(Ino top, fs::Memos& memos, std::uint32_t flags2 = kDirectMappings) {
    worker.emplace(world, a.files(), kept, memos, Subtree(top));
    return initialise(flags2);
  }
  /// The other mount makes this file, for user and group 1000.
  Ino remote(const std::string& name, const SetAttributes& set = {.mode = 0666}, Ino dir = root) {
    b.save(dir, name, "old");
    const auto ino = b.ino(dir, name);
    EXPECT_TRUE(b.run(b.files().set_attributes(ino, set)));
    return ino;
  }
};

// At ESTALE the kernel looks the name up again, and does the checks itself.
TEST_F(WorkerTest, ACreateThatLostARaceOpensOnlyWhatTheKernelSurelyWould) {
  const auto sticky = b.make(root, "sticky", wire::FILE_DIRECTORY, 01777).ino();
  struct Row {
    const char* name;
    SetAttributes set;
    std::uint32_t flags;
    int error;
    Ino dir = kRootIno;
  };
  for (const auto& row : std::vector<Row>{{"open to all", {.mode = 0666}, O_RDWR, 0},
                                          {"truncated", {.mode = 0666}, O_WRONLY | O_TRUNC, 0},
                                          {"exclusive", {.mode = 0666}, O_RDWR | O_EXCL, EEXIST},
                                          {"own", {.mode = 0600, .uid = 7}, O_RDWR, 0},
                                          {"own group", {.mode = 0660, .gid = 8}, O_RDWR, 0},
                                          {"other group", {.mode = 0660, .gid = 7}, O_RDWR, ESTALE},
                                          {"perhaps a denied group", {.mode = 0606}, O_RDWR, ESTALE},
                                          {"readable", {.mode = 0644}, O_RDONLY, 0},
                                          {"writable", {.mode = 0622}, O_WRONLY, 0},
                                          {"unreadable", {.mode = 0622}, O_RDONLY, ESTALE},
                                          {"unwritable", {.mode = 0644}, O_RDWR, ESTALE},
                                          {"not to be truncated", {.mode = 0644}, O_RDONLY | O_TRUNC, ESTALE},
                                          {"set-uid", {.mode = 04777}, O_RDWR | O_TRUNC, 0},
                                          {"set-gid", {.mode = 02777}, O_RDWR | O_TRUNC, 0},
                                          {"append-only", {.uid = 7, .flags = kFlagAppend}, O_WRONLY, EPERM},
                                          {"foreign in sticky", {.mode = 0666, .uid = 9}, O_RDWR, 0, sticky},
                                          {"own in sticky", {.uid = 7}, O_RDWR, 0, sticky},
                                          {"of the directory's owner", {.mode = 0666}, O_RDWR, 0, sticky}}) {
    SCOPED_TRACE(row.name);
    const auto ino = remote(row.name, row.set, row.dir);
    const auto reply = call(FUSE_CREATE, row.dir, fuse_create_in{.flags = row.flags}, row.name);
    EXPECT_EQ(reply.error, row.error);
    EXPECT_EQ(a.files().open_state(ino).has_value(), row.error == 0);
    const std::string left = row.error == 0 && (row.flags & O_TRUNC) ? "" : "old";
    EXPECT_EQ(a.load(ino), left);
    if (row.error == 0) EXPECT_EQ(reply.as<fuse_entry_out>().attr.size, left.size());
    EXPECT_EQ(b.attr(ino).mode() & (S_ISUID | S_ISGID), 0U);
  }
  b.make(root, "link", wire::FILE_SYMLINK, 0777);
  EXPECT_EQ(call(FUSE_CREATE, root, fuse_create_in{}, "link").error, ESTALE);
  EXPECT_EQ(call(FUSE_CREATE, root, fuse_create_in{}, "sticky").error, EISDIR);
}

TEST_F(WorkerTest, ACreateSucceedsWheneverTheWinnerRemovesItsFile) {
  const auto unlink = [this](int turns) -> awaitable<void> {
    while (turns-- > 0) co_await asio::post(world.executor(), asio::use_awaitable);
    EXPECT_TRUE(co_await b.files().unlink(root, "f"));
  };
  std::set<bool> was_new;
  for (int turns = 0; turns < 30; ++turns) {
    const auto ino = remote("f");
    worker->calls.spawn("unlink", unlink(turns));
    was_new.insert(call(FUSE_CREATE, root, fuse_create_in{.flags = O_RDWR}, "f").as<fuse_entry_out>().nodeid != ino);
  }
  EXPECT_EQ(was_new.size(), 2);
}

TEST_F(WorkerTest, ChangesClearSetIdBitsThatTheKernelHasNotSeen) {
  const auto source = open(remote("source"), O_RDONLY).fh;
  const std::map<std::string, std::function<void(Ino)>> changes = {
      {"write", [&](Ino ino) { write(ino, O_RDWR); }},
      {"direct write", [&](Ino ino) { write(ino, O_WRONLY); }},
      {"truncate", [&](Ino ino) { call(FUSE_SETATTR, ino, fuse_setattr_in{.valid = FATTR_SIZE}); }},
      {"fallocate",
       [&](Ino ino) { call(FUSE_FALLOCATE, ino, fuse_fallocate_in{.fh = open(ino, O_RDWR).fh, .length = 9}); }},
      {"copy", [&](Ino ino) {
         call(FUSE_COPY_FILE_RANGE, b.ino(root, "source"),
              fuse_copy_file_range_in{.fh_in = source, .nodeid_out = ino, .fh_out = open(ino, O_RDWR).fh, .len = 3});
       }}};
  for (const auto& [name, change] : changes)
    for (const auto& [caller, group, mode, left] : std::vector<std::array<std::uint32_t, 4>>{
             {7, 8, 06777, 0777}, {7, 8, 02767, 02767}, {7, 9, 02767, 0767}, {0, 9, 06777, 06777}}) {
      uid = caller;
      const auto ino = remote(std::to_string(unique), {.mode = mode, .gid = group});
      ASSERT_EQ(b.attr(ino).mode(), mode);
      change(ino);
      EXPECT_EQ(a.attr(ino).mode(), left) << name << " by " << caller << ", group " << group;
    }
}

TEST_F(WorkerTest, AnAccessAclClearsTheSetGidBitOfAForeignGroup) {
  const std::string acl = Acl::from_mode(0750).value();
  for (const std::string_view name : {"system.posix_acl_access", "system.posix_acl_default"})
    for (const auto group : {8U, 1000U}) {
      gid = group;
      const auto ino = b.make_directory(root, std::to_string(unique)).ino();
      ASSERT_TRUE(b.run(b.files().set_attributes(ino, {.mode = 02750})));
      EXPECT_EQ(call(FUSE_SETXATTR, ino, static_cast<std::uint32_t>(acl.size()), 0, std::string(name), '\0', acl).error,
                0);
      EXPECT_EQ(b.attr(ino).mode(), name == kAccessAcl && group == 8 ? 0750 : 02750) << name;
    }
}

TEST_F(WorkerTest, OnlyRootListsTrustedAttributes) {
  const auto ino = remote("f");
  for (const auto* name : {"trusted.a", "user.a"}) ASSERT_EQ(call(FUSE_SETXATTR, ino, 0, 0, name).error, 0);
  EXPECT_EQ(call(FUSE_LISTXATTR, ino, fuse_getxattr_in{.size = 7}).body, packed("user.a"));
  uid = 0;
  EXPECT_EQ(call(FUSE_LISTXATTR, ino, fuse_getxattr_in{.size = 16}).error, ERANGE);
  EXPECT_EQ(call(FUSE_LISTXATTR, ino, fuse_getxattr_in{.size = 17}).body, packed("trusted.a", "user.a"));
}

TEST_F(WorkerTest, NothingLeadsAboveASubdirectoryMount) {
  const auto top = b.make_directory(b.make_directory(root, "outer").ino(), "top").ino();
  const auto inner = b.make_directory(top, "inner").ino();
  start(top, kept.memos());
  for (const auto from : {root, inner}) {
    const auto parent = lookup(from, "..");
    EXPECT_EQ(parent.nodeid, FUSE_ROOT_ID);
    EXPECT_EQ(parent.generation, 0);
    EXPECT_EQ(parent.attr.ino, top);
  }
  ASSERT_EQ(b.rename(top, "inner", root, "inner"), Errc::ok);
  EXPECT_EQ(call(FUSE_LOOKUP, inner, "..").error, ESTALE);
}

TEST_F(WorkerTest, EveryEntryIsAReferenceUntilItIsForgotten) {
  remote("listed");
  call(FUSE_READDIRPLUS, root, fuse_read_in{.size = 4096});
  remote("found");
  lookup(root, "found");
  call(FUSE_MKNOD, root, fuse_mknod_in{.mode = S_IFIFO}, "fifo");
  call(FUSE_MKDIR, root, fuse_mkdir_in{}, "directory");
  call(FUSE_SYMLINK, root, "symlink", "target");
  call(FUSE_LINK, root, fuse_link_in{remote("linked")}, "link");
  call(FUSE_CREATE, root, fuse_create_in{}, "created");
  for (const auto* name : {"listed", "found", "fifo", "directory", "symlink", "link", "created"}) {
    SCOPED_TRACE(name);
    const auto ino = b.ino(root, name);
    EXPECT_EQ(worker->inodes.at({root, name}), ino);
    for (int more = 0; more < 3; ++more) lookup(root, name);
    call(FUSE_FORGET, ino, fuse_forget_in{2});
    EXPECT_TRUE(worker->inodes.refers_to(ino));
    call(FUSE_BATCH_FORGET, 0, fuse_batch_forget_in{.count = 2}, fuse_forget_one{root, 1}, fuse_forget_one{ino, 2});
    EXPECT_FALSE(worker->inodes.refers_to(ino));
    EXPECT_EQ(worker->inodes.at({root, name}), 0);
  }
}

TEST_F(WorkerTest, KnownNamesFollowTheCallsThatSucceed) {
  const auto plain = remote("f"), dir = b.make_directory(root, "d").ino();
  const auto known = [&] { return std::pair(worker->inodes.at({root, "f"}), worker->inodes.at({root, "d"})); };
  const auto rename = [&](std::uint32_t flags) {
    return call(FUSE_RENAME2, root, fuse_rename2_in{.newdir = root, .flags = flags}, "d", "f").error;
  };
  for (const auto* name : {"f", "d"}) lookup(root, name);
  EXPECT_EQ(rename(RENAME_NOREPLACE), EEXIST);
  EXPECT_EQ(known(), std::pair(plain, dir));
  EXPECT_EQ(rename(RENAME_EXCHANGE), 0);
  EXPECT_EQ(known(), std::pair(dir, plain));
  EXPECT_EQ(call(FUSE_RMDIR, root, "f").error, 0);
  EXPECT_EQ(known(), std::pair(Ino(), plain));
  EXPECT_EQ(rename(RENAME_WHITEOUT), 0);
  EXPECT_EQ(known(), std::pair(plain, Ino()));
  EXPECT_EQ(b.attr(b.ino(root, "d")).uid(), uid);
  EXPECT_EQ(call(FUSE_UNLINK, root, "f").error, 0);
  EXPECT_EQ(known(), std::pair(Ino(), Ino()));
}

TEST_F(WorkerTest, EachRenameOfAThreadIsGuardedAgainstARemoteOne) {
  const auto race = [&](wire::FileType type = wire::FILE_REGULAR, Duration pause = {}) {
    const auto from = std::to_string(unique), to = from + " moved";
    const auto ino = b.make(root, from, type).ino();
    lookup(root, from.c_str());
    EXPECT_EQ(b.rename(root, from, root, to), Errc::ok);
    world.run_for(pause);
    const int error = call(FUSE_LOOKUP, root, to.c_str()).error;
    EXPECT_EQ(worker->inodes.at({root, from}), type == wire::FILE_REGULAR ? ino : 0) << "a file's old dentry stays";
    return error;
  };
  EXPECT_EQ(race(), ESTALE);
  EXPECT_EQ(race(), 0) << "the kernel retries only once";
  call(FUSE_LOOKUP, root, "absent");
  EXPECT_EQ(race(), ESTALE);
  call(FUSE_RENAME, root, fuse_rename_in{root}, "absent", "target");
  EXPECT_EQ(race(wire::FILE_DIRECTORY), ESTALE);
  EXPECT_EQ(race(wire::FILE_REGULAR, 2s), 0);
  EXPECT_EQ(race(), ESTALE);
}

TEST_F(WorkerTest, CloseAndEachSyncCommitDirtyDataOrFail) {
  const std::map<std::string, std::function<FuseReply(Ino, Handle)>> flushes = {
      {"close", [&](Ino ino, Handle fh) { return call(FUSE_FLUSH, ino, fuse_flush_in{.fh = fh}); }},
      {"fsync", [&](Ino ino, Handle fh) { return call(FUSE_FSYNC, ino, fuse_fsync_in{.fh = fh}); }},
      {"fdatasync",
       [&](Ino ino, Handle fh) { return call(FUSE_FSYNC, ino, fuse_fsync_in{.fh = fh, .fsync_flags = 1}); }},
      {"sync", [&](Ino, Handle) { return call(FUSE_FSYNCDIR, root, fuse_fsync_in{}); }}};
  for (const bool is_full : {false, true})
    for (const auto& [name, flush] : flushes) {
      SCOPED_TRACE(name);
      const auto ino = remote(std::to_string(unique));
      const auto handle = write(ino, O_RDWR);
      ASSERT_EQ(b.load(ino), "old");
      ring.fault = [&](std::string_view what) -> Result<void> {
        if (is_full && what == "transact") return Error{Errc::disk_full, "full"};
        return {};
      };
      EXPECT_EQ(flush(ino, handle).error, is_full ? ENOSPC : 0);
      EXPECT_EQ(b.load(ino), is_full ? "old" : "new");
      ring.fault = nullptr;
      call(FUSE_FSYNCDIR, root, fuse_fsync_in{});
    }
}

TEST_F(WorkerTest, ASynchronousAppendOfUnknownLengthIsCommittedBeforeItsReply) {
  const auto ino = remote("log");
  write(ino, O_WRONLY | O_APPEND | O_DSYNC, std::string(kWriteBytesMax, 'x'));
  EXPECT_EQ(b.attr(ino).size(), 3 + kWriteBytesMax);
}

TEST_F(WorkerTest, ReadersOfATruncatedFileBypassThePageCacheButProgramsDoNot) {
  const auto ino = remote("f");
  const auto is_direct = [&](std::uint32_t flags) { return (open(ino, flags).open_flags & FOPEN_DIRECT_IO) != 0; };
  EXPECT_TRUE(is_direct(O_RDONLY));
  world.run_for(6s);
  EXPECT_FALSE(is_direct(O_RDONLY));
  call(FUSE_SETATTR, ino, fuse_setattr_in{.valid = FATTR_SIZE | FATTR_MTIME | FATTR_MTIME_NOW, .size = 1});
  EXPECT_TRUE(is_direct(O_RDONLY));
  EXPECT_FALSE(is_direct(kToExecute));
  EXPECT_FALSE(is_direct(O_RDWR));
  world.run_for(6s);
  const auto emptied = call(FUSE_CREATE, root, fuse_create_in{.flags = O_RDWR | O_TRUNC}, "f");
  EXPECT_FALSE(emptied.as<fuse_open_out>(sizeof(fuse_entry_out)).open_flags & FOPEN_KEEP_CACHE);
  EXPECT_TRUE(is_direct(O_RDONLY));
}

TEST_F(WorkerTest, EveryWorkerReadsDirectlyOnlyIfTheKernelCanMapSuchFiles) {
  const auto ino = remote("f");
  for (const auto offered : {0U, kDirectMappings}) {
    std::vector<char> left(4 * fs::kSlabBytes);
    for (int generation = 0; generation < 3; ++generation) {
      auto memory = left;
      fs::Memos memos(memory);
      if (generation == 0) {
        EXPECT_EQ(start(root, memos, offered).flags2, offered);
      } else {
        worker.emplace(world, a.files(), kept, memos, Subtree(root));
        // A kernel refuses the second reply to INIT, and so does a full socket.
        while (offered != 0 && answer_with_error(worker->target.device, 0, 0) == 0) continue;
        worker->buffer.initialise_again(worker->session);
        while (worker->reply().error != ENOMSG) continue;
      }
      EXPECT_EQ((open(ino, O_DIRECT).open_flags & FOPEN_DIRECT_IO) != 0, offered != 0) << generation;
      left = memory;
      worker.reset();
    }
  }
}

TEST_F(WorkerTest, AnOpenThatKeepsCachedPagesCountsAsARead) {
  a.files().keep_access_times();
  const auto ino = remote("f", {.atime = 1});
  open(ino, O_RDONLY);
  for (const std::uint32_t flags : {O_NOATIME, O_WRONLY, O_RDONLY}) {
    ASSERT_TRUE(open(ino, flags).open_flags & FOPEN_KEEP_CACHE);
    world.run_for(10s);
    EXPECT_EQ(b.attr(ino).atime() != 1, flags == O_RDONLY) << flags;
  }
}

TEST_F(WorkerTest, TheKernelMayNotCacheTheAttributesOfAnOpenFile) {
  const auto ino = remote("f");
  const auto out =
      call(FUSE_GETATTR, ino, fuse_getattr_in{.getattr_flags = FUSE_GETATTR_FH, .fh = open(ino, O_RDONLY).fh})
          .as<fuse_attr_out>();
  EXPECT_EQ(out.attr_valid + out.attr_valid_nsec, 0);
}

TEST_F(WorkerTest, StatxHasEveryFieldAndABirthTimeOnlyIfItIsKnown) {
  wire::Attr attr;
  attr.set_ino(2);
  attr.set_nlink(3);
  attr.set_uid(4);
  attr.set_gid(5);
  attr.set_size(6);
  attr.set_atime(7);
  attr.set_mtime(8);
  attr.set_ctime(9);
  attr.set_mode(04750);
  attr.set_allocated(1024);
  attr.set_rdev(makedev(10, 11));
  for (const int born : {0, 12}) {
    reply_statx(worker->target.device, 2, stat_of(attr), born, 0);
    const auto out = worker->reply().as<struct statx>(32);
    EXPECT_EQ((std::vector<std::uint64_t>{out.stx_ino, out.stx_nlink, out.stx_uid, out.stx_gid, out.stx_size,
                                          out.stx_atime.tv_nsec, out.stx_mtime.tv_nsec, out.stx_ctime.tv_nsec,
                                          out.stx_rdev_major, out.stx_rdev_minor}),
              (std::vector<std::uint64_t>{2, 3, 4, 5, 6, 7, 8, 9, 10, 11}));
    EXPECT_EQ(out.stx_mode, 04750);
    EXPECT_EQ(out.stx_blocks, 2);
    EXPECT_EQ(out.stx_btime.tv_nsec, born);
    EXPECT_EQ((out.stx_mask & STATX_BTIME) != 0, born != 0);
  }
}

TEST_F(WorkerTest, TheMetricsCountBytesAndLosses) {
  const auto ino = remote("f");
  const auto handle = write(ino, O_RDWR, "longer");
  EXPECT_EQ(call(FUSE_READ, ino, fuse_read_in{.fh = handle, .offset = 2, .size = 100}).body, "nger");
  world.runtime().counts().of(fs::kLosses) += 2;
  world.runtime().counts().of(fs::kBlocksFound) = 3;
  world.runtime().counts().of(kBlocksAskedFor) = 5;
  const auto work = work_of(world.runtime().counts(), "a");
  EXPECT_EQ(work.bytes_written(), 6);
  EXPECT_EQ(work.bytes_read(), 4);
  EXPECT_EQ(work.losses(), 2);
  EXPECT_EQ(work.blocks_cached(), 3);
  EXPECT_EQ(work.blocks_fetched(), 5);
  for (const std::uint32_t kind : {0, FUSE_LK_FLOCK})
    for (const auto opcode : {FUSE_SETLK, FUSE_SETLKW}) call(opcode, ino, fuse_lk_in{.fh = handle, .lk_flags = kind});
  const auto later = work_of(world.runtime().counts(), "a");
  std::map<std::string, std::uint64_t> timed;
  for (const auto& one : later.calls()) timed[one.what()] = one.count();
  for (const auto* name : {"open", "read", "write", "setlk", "flock"}) EXPECT_EQ(timed[name], 1) << name;
}

TEST_F(WorkerTest, TheRestOfAFailedAppendFailsEvenIfItArrivesLater) {
  constexpr std::uint32_t kFlags = O_WRONLY | O_APPEND | O_DIRECT, kFullBytes = 1U << 20U;
  const auto ino = remote("f");
  const auto handle = open(ino, kFlags).fh;
  const auto append = [&](std::uint64_t offset, std::uint32_t size) {
    const fuse_write_in in{.fh = handle, .offset = offset, .size = size, .flags = kFlags};
    return call(FUSE_WRITE, ino, in, std::string(size, 'x')).error;
  };
  const auto refused_append = [&](std::uint64_t offset, std::uint32_t size) {
    EXPECT_TRUE(a.run(a.files().set_attributes(ino, {.flags = kFlagImmutable})));
    EXPECT_EQ(append(offset, size), EPERM);
    EXPECT_TRUE(a.run(a.files().set_attributes(ino, {.flags = 0})));
  };
  refused_append(3, kFullBytes);
  EXPECT_EQ(append(3 + kFullBytes, kFullBytes), EIO);
  EXPECT_EQ(append(3 + (2 * kFullBytes), 1), EIO);
  EXPECT_EQ(a.load(ino), "old");
  // A short request has no rest, so the one at its end is another call.
  refused_append(3, 1);
  EXPECT_EQ(append(4, 1), 0);
  EXPECT_EQ(a.load(ino), "oldx");
}

TEST_F(WorkerTest, AWrittenBackPageLeavesSetIdBits) {
  const auto ino = remote("f", {.mode = 06777});
  write(ino, O_RDWR, "page", FUSE_WRITE_CACHE);
  EXPECT_EQ(a.attr(ino).mode(), 06777);
}

TEST_F(WorkerTest, TmpfilesAndFileHandlesAreReferencesWithoutAName) {
  const auto made = call(FUSE_TMPFILE, root, fuse_create_in{.mode = 0666, .umask = 027}, "/").as<fuse_entry_out>();
  EXPECT_EQ(std::tuple(made.attr.mode, made.attr.uid, made.attr.gid), std::tuple(S_IFREG | 0640U, uid, gid));
  const auto inner = b.make_directory(b.make_directory(root, "outer").ino(), "inner").ino();
  for (const auto ino : {made.nodeid, lookup(inner, ".").nodeid, lookup(inner, "..").nodeid}) {
    EXPECT_TRUE(worker->inodes.refers_to(ino));
    EXPECT_TRUE(worker->inodes.names_of(ino, 1).empty());
  }
}

TEST_F(WorkerTest, AReplyThatTheKernelRefusesLeavesNoHandleAndNoReference) {
  const auto old = remote("old");
  while (answer_with_error(worker->target.device, 0, 0) == 0) continue;
  send(FUSE_OPEN, old, fuse_open_in{});
  send(FUSE_LOOKUP, root, "old");
  send(FUSE_READDIRPLUS, root, fuse_read_in{.size = 4096});
  call(FUSE_CREATE, root, fuse_create_in{}, "new");
  ASSERT_NE(b.ino(root, "new"), 0);
  for (const auto ino : {old, b.ino(root, "new")}) {
    EXPECT_FALSE(a.files().open_state(ino));
    EXPECT_FALSE(worker->inodes.refers_to(ino));
  }
}

TEST_F(WorkerTest, ASlowRetryOfARenameGetsNoSecondEstale) {
  for (const auto* name : {"a", "b"}) remote(name);
  lookup(root, "a");
  ASSERT_EQ(b.rename(root, "a", root, "c"), Errc::ok);
  ASSERT_EQ(call(FUSE_LOOKUP, root, "c").error, ESTALE);
  world.run_for(3s);
  worker->names.waited(thread, 3s);
  lookup(root, "b");
  ASSERT_EQ(b.rename(root, "b", root, "d"), Errc::ok);
  EXPECT_EQ(call(FUSE_LOOKUP, root, "d").error, 0);
}

TEST_F(WorkerTest, AKnownDirectoryKeepsItsNameInAnOutageButIsNotUsed) {
  b.make_directory(root, "dir");
  remote("f");
  lookup(root, "f");
  const auto known = lookup(root, "dir");
  ring.fault = [](std::string_view) -> Result<void> { return Error{Errc::unavailable, "down"}; };
  EXPECT_EQ(call(FUSE_LOOKUP, root, "f").error, EIO);
  const auto kept = lookup(root, "dir");
  EXPECT_EQ(std::pair(kept.nodeid, kept.generation), std::pair(known.nodeid, known.generation));
  EXPECT_EQ(kept.attr_valid + kept.attr_valid_nsec + kept.entry_valid + kept.entry_valid_nsec, 0U);
  ring.fault = nullptr;
  for (const int error : {EIO, 0}) EXPECT_EQ(call(FUSE_GETATTR, known.nodeid, fuse_getattr_in{}).error, error);
}

TEST_F(WorkerTest, FollowersOfALogBypassThePageCacheWithAnyKernel) {
  const auto log = remote("log"), other = remote("other");
  call(FUSE_FLUSH, log, fuse_flush_in{.fh = write(log, O_WRONLY | O_APPEND)});
  world.run_for(1min);
  const auto is_direct = [&](Ino ino, std::uint32_t flags) {
    return (open(ino, flags).open_flags & FOPEN_DIRECT_IO) != 0;
  };
  for (const auto offered : {0U, kDirectMappings}) {
    start(root, kept.memos(), offered);
    const auto own_name = command_of(thread = gettid());
    pthread_setname_np(pthread_self(), "tail");
    EXPECT_TRUE(is_direct(log, O_RDONLY));
    EXPECT_FALSE(is_direct(other, O_RDONLY));
    pthread_setname_np(pthread_self(), own_name.c_str());
    EXPECT_EQ(is_direct(log, O_RDONLY), offered != 0);
    EXPECT_EQ(is_direct(other, O_RDWR | O_APPEND), offered != 0);
  }
}

TEST_F(WorkerTest, AChmodByAnOutdatedGroupMakesNoSetGidProgram) {
  const auto ino = remote("f", {.uid = 7});
  call(FUSE_SETATTR, ino, fuse_setattr_in{.valid = FATTR_MODE, .mode = 02755});
  EXPECT_EQ(a.attr(ino).mode(), 0755U);
}

TEST(CallerMounts, OnlyNamesBetweenARingAndAnInnerMountLeadToIt) {
  const std::vector<MountEntry> mounts{
      {.point = "/mnt/dht", .type = "fuse.chordfs"}, {.point = "/mnt/dht/etc/hosts"}, {.point = "/mnt/dht2/x"}};
  for (const auto* name : {"etc", "hosts"}) EXPECT_TRUE(leads_to_mount(mounts, name));
  for (const auto* name : {"mnt", "dht", "host", "x"}) EXPECT_FALSE(leads_to_mount(mounts, name));
}

TEST_F(WorkerTest, TheSharedLockOfLmdbExcludesOtherHostsBeforeAnyPageIsWritten) {
  for (const std::string name : {"lock.mdb", "set-lock", "other"}) {
    const auto ino = remote(name);
    lookup(root, name.c_str());
    ASSERT_EQ(call(FUSE_SETLK, ino, fuse_lk_in{.fh = open(ino, O_RDWR).fh, .owner = 1, .lk = {.type = F_RDLCK}}).error,
              0);
    wire::FileLock shared;
    shared.set_type(wire::FileLock::SHARED);
    EXPECT_EQ(b.run(b.files().lock(b.open(ino), shared, nullptr)).code(),
              name == "other" ? Errc::ok : Errc::would_block);
  }
}

TEST_F(WorkerTest, ACallerThatNeitherTheKernelNorProcNamesHasNoPrivilege) {
  uid = gid = kNoId;
  const auto ino = remote("f", {.mode = 06777});
  write(ino, O_WRONLY);
  EXPECT_EQ(a.attr(ino).mode(), 0777U);
  EXPECT_EQ(file_id_in("Name:\tnfsd\nUid:\t0\t0\t0\t0\nKthread:\t1\n", "Uid"), kNoId);
}

}  // namespace
}  // namespace chordfs::mount
