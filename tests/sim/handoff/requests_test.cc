// The FUSE layer on a simulated ring: what it passes on to the filesystem, and what it tells the kernel before a reply.
#include <linux/fs.h>
#include <sys/file.h>
#include <sys/ptrace.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include <atomic>
#include <csignal>
#include <thread>

#include "proto/base/process/flush_ioctl.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/amount.h"
#include "tests/fuse/mount/worker.h"
#include "tests/sim/handoff/supervised.h"

namespace chordfs::mount {
namespace {

/// A child that is stopped at the entry of a system call, which /proc shows. The call never runs.
struct StoppedInCall {
  explicit StoppedInCall(long number, long second = 0, long third = 0) {
    if (pid == 0) {
      if (ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) == 0 && kill(getpid(), SIGSTOP) == 0)
        ::syscall(number, -1L, second, third, 0L, 0L);
      _exit(1);
    }
    CHECK(pid > 0);
    waitpid(pid, nullptr, 0);
    is_traced = ptrace(PTRACE_SYSCALL, pid, nullptr, nullptr) == 0 && waitpid(pid, nullptr, 0) == pid;
  }
  ~StoppedInCall() {
    if (is_traced && kill(pid, SIGKILL) == 0) waitpid(pid, nullptr, 0);
  }
  StoppedInCall(const StoppedInCall&) = delete;

  const pid_t pid = fork();
  bool is_traced = false;
};

class Requests : public testing::Test, protected FuseKernel, public Supervised {
 protected:
  using FuseKernel::call, FuseKernel::lookup, FuseKernel::open, FuseKernel::worker, FuseKernel::write, Bed::write;

  explicit Requests(Mode first = Mode::dirsync, RingWorldOptions options = {.arc_bits = 0, .keep_deleted = 24h})
      : Supervised(first, std::move(options)) {}
  void SetUp() override {
    if (!owners().same()) GTEST_SKIP() << "owners are translated in this user namespace";
    start();
  }
  void TearDown() override { worker.reset(); }

  void start(Ino top = kRootIno, FileSystem* told = nullptr) {
    worker.emplace(ring.world(), files(), kept, kept.memos(), Subtree(top), told);
    initialise();
    outdated_ = watch_pages();
    worker->invalidator.start({.drop = [this](Ino, std::uint64_t from, std::uint64_t) { dropped_from_ = from; },
                               .forget = [this](Ino ino) { forgotten_ = ino; },
                               .waits = [](pid_t) { return false; },
                               .raise_size = [this](Ino, std::uint64_t size) { raised_to_ = size; }});
  }
  /// Sends a typical request of this kind for `file` or `dir`.
  void send_sample(std::uint32_t opcode, Handle fh, std::uint32_t flags = O_RDWR) {
    switch (opcode) {
      case FUSE_OPEN:
        return send(opcode, file, fuse_open_in{.flags = flags});
      case FUSE_CREATE:
        return send(opcode, dir, fuse_create_in{.flags = flags | O_TRUNC}, "file");
      case FUSE_READ:
        return send(opcode, file, fuse_read_in{.fh = fh, .size = 100});
      case FUSE_WRITE:
        return send(opcode, file, fuse_write_in{.fh = fh, .size = 1, .flags = flags}, 'X');
      case FUSE_GETATTR:
        return send(opcode, file, fuse_getattr_in{.getattr_flags = FUSE_GETATTR_FH, .fh = fh});
      case FUSE_SETATTR:
        return send(opcode, file, fuse_setattr_in{.valid = FATTR_SIZE, .size = 1});
      case FUSE_FLUSH:
        return send(opcode, file, fuse_flush_in{.fh = fh});
      case FUSE_FSYNC:
        return send(opcode, file, fuse_fsync_in{.fh = fh});
      case FUSE_FALLOCATE:
        return send(opcode, file, fuse_fallocate_in{.fh = fh, .length = 9});
      case FUSE_LSEEK:
        return send(opcode, file, fuse_lseek_in{.fh = fh, .whence = SEEK_DATA});
      case FUSE_GETLK:
      case FUSE_SETLK:
      case FUSE_SETLKW:
        return send(opcode, file, fuse_lk_in{.fh = fh, .lk = {.type = flags == O_RDWR ? 0U + F_WRLCK : 0U + F_RDLCK}});
      case FUSE_IOCTL:
        return send(opcode, file, fuse_ioctl_in{.cmd = FS_IOC_SETFLAGS, .in_size = 4}, FS_NODUMP_FL);
      case FUSE_GETXATTR:
      case FUSE_LISTXATTR:
        return send(opcode, file, fuse_getxattr_in{}, "user.a");
      case FUSE_READDIR:
        return send(opcode, dir, fuse_read_in{.offset = kCookieParent, .size = 4096});
      default:
        return send(opcode, dir, "file");
    }
  }
  int sample(std::uint32_t opcode, Handle fh, std::uint32_t flags = O_RDWR) {
    send_sample(opcode, fh, flags);
    return worker->reply().error;
  }
  /// Returns a handle with a write delegation. It has written "X" three times.
  Handle writer(std::uint32_t flags) {
    const auto fh = open(file, flags).fh;
    for (int i = 0; i < 3; ++i) EXPECT_EQ(sample(FUSE_WRITE, fh, flags), 0);
    EXPECT_EQ(sample(FUSE_FSYNC, fh), 0);
    return fh;
  }
  void expect_reply_after_notification() {
    EXPECT_TRUE(worker->waits_for_kernel());
    EXPECT_EQ(worker->received().error, ENOMSG);
    EXPECT_EQ(worker->reply().error, 0);
  }
  /// The answer to the request is lost, and a later worker gets it again.
  FuseReply sent_twice(const std::function<void()>& sends, const std::function<void()>& between = [] {}) {
    begin([]() -> awaitable<Result<void>> { co_return Result<void>(); });
    const auto serve_once = [&](FileSystem* told) {
      start(kRootIno, told);
      unique = number - 2;
      sends();
      return worker->reply();
    };
    serve_once(&files_of(near));
    between();
    worker.reset();
    restart();
    auto reply = serve_once(nullptr);
    EXPECT_FALSE(files().has_happened(number)) << "the outcome ends with the answer";
    answer();
    return reply;
  }
  void limit(Ino top, std::uint64_t bytes, std::uint64_t inodes) {
    configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
    wait(15s);
    wire::SetQuota quota;
    quota.set_dir(top);
    *quota.mutable_limit() = wire::amount_of(bytes, inodes);
    run(near, [&](FileSystem& other) { return other.set_limit(quota); });
    wait(2s);
  }

  std::shared_ptr<std::set<Ino>> outdated_;
  std::atomic<std::uint64_t> dropped_from_ = 0, raised_to_ = 0;
  Ino forgotten_ = 0;
};

// ---- The kernel's caches ----

TEST_F(Requests, RepliesWaitForABackgroundDrop) {
  for (const std::uint32_t flags : {O_WRONLY, O_RDWR}) {
    const auto fh = writer(flags);
    for (const auto opcode : {FUSE_WRITE, FUSE_OPEN, FUSE_FLUSH, FUSE_FSYNC, FUSE_FALLOCATE, FUSE_SETLK}) {
      SCOPED_TRACE(opcode);
      for (int twice = 0; twice < 2; ++twice) worker->invalidator.drop_pages_later(file);
      send_sample(opcode, fh, flags);
      expect_reply_after_notification();
      EXPECT_FALSE(worker->invalidator.has_background_drop(file));
    }
  }
}

TEST_F(Requests, ALockWaitsForPagesThatAStuckDropHasLeft) {
  const auto fh = open(file, O_RDWR).fh;
  const auto lock = [&](std::uint32_t type) {
    send(FUSE_SETLK, file, fuse_lk_in{.fh = fh, .lk = {.type = type}, .lk_flags = FUSE_LK_FLOCK});
  };
  for (const std::uint32_t type : {F_RDLCK, F_UNLCK}) {
    lock(type);
    ASSERT_EQ(worker->reply().error, 0);
  }
  ASSERT_EQ(sample(FUSE_READ, fh), 0);
  worker->calls.spawn("drop", worker->invalidator.drop_pages(file));
  lock(F_RDLCK);
  wait(1s);
  expect_reply_after_notification();
}

TEST_F(Requests, EachRemoteGrowthRaisesTheKernelsSize) {
  std::string contents = "111";
  for (const auto opcode : {FUSE_GETATTR, FUSE_SETLK, FUSE_SETLKW})
    for (const std::uint32_t flags : {O_RDONLY, O_RDWR}) {
      if (opcode != FUSE_GETATTR) enter_new_directory();
      const auto fh = open(file, O_RDWR).fh;
      ASSERT_EQ(sample(FUSE_READ, fh), 0);
      write(near, contents += "more");
      EXPECT_EQ(sample(opcode, fh, flags), 0);
      EXPECT_EQ(raised_to_, contents.size()) << opcode << " " << flags;
    }
}

TEST_F(Requests, ATruncationWaitsForARaiseThatWouldUndoIt) {
  set(near, {.mode = 0666});
  for (const auto opcode : {FUSE_SETATTR, FUSE_CREATE}) {
    worker->calls.spawn("raise", worker->invalidator.raise_size(file, 3));
    send_sample(opcode, 0);
    wait(2s);
    EXPECT_EQ(stat().size(), opcode == FUSE_SETATTR ? 1 : 0);
    expect_reply_after_notification();
  }
}

TEST_F(Requests, OpenAndChattrInvalidateCachedAttributes) {
  for (const auto opcode : {FUSE_OPEN, FUSE_IOCTL}) {
    lookup(dir, "file");
    write(near, "longer");
    EXPECT_EQ(sample(opcode, 0, O_RDONLY), 0);
    EXPECT_EQ(std::exchange(forgotten_, 0), file) << opcode;
  }
}

TEST_F(Requests, AWritePastThePageCacheDropsPagesBeforeAndAfter) {
  for (const std::uint32_t flags : {O_WRONLY, O_WRONLY | O_APPEND}) {
    enter_new_directory();
    const auto fh = open(file, flags).fh;
    send_sample(FUSE_WRITE, fh, flags);
    ASSERT_TRUE(worker->waits_for_kernel());
    EXPECT_EQ(read(near), "111");
    cut_off();
    wait(2s);
    worker->io.run_one();
    wait(10ms);
    std::ignore = worker->invalidator.reading(file, 0, 1);
    network().heal();
    expect_reply_after_notification();
    EXPECT_TRUE(worker->invalidator.is_settled_from(file, 0));
    const auto cached = writer(flags);
    std::ignore = worker->invalidator.reading(file, 0, 1);
    send_sample(FUSE_WRITE, cached, flags);
    expect_reply_after_notification();
  }
}

TEST_F(Requests, ADropLeavesOutOnlyPagesThatARequestHasLocked) {
  const auto fh = open(file, O_RDWR).fh;
  const auto page = static_cast<std::uint32_t>(getpagesize());
  for (const std::string kind : {"read", "direct read", "written-back page"}) {
    cut_off();
    wait(2s);
    if (kind.ends_with("read"))
      send(FUSE_READ, file, fuse_read_in{.fh = fh, .size = page, .lock_owner = kind == "read" ? 0U : 1U});
    else
      send(FUSE_WRITE, file, fuse_write_in{.fh = fh, .size = page, .write_flags = FUSE_WRITE_CACHE},
           std::string(page, 'x'));
    worker->calls.spawn("drop", worker->invalidator.drop_pages(file));
    ASSERT_TRUE(worker->waits_for_kernel());
    worker->io.run_one();
    EXPECT_EQ(dropped_from_, kind == "direct read" ? 0 : page) << kind;
    reconnect();
    EXPECT_EQ(worker->reply().error, 0);
  }
}

TEST_F(Requests, AShortReadIsRepeatedOnlyIfTheKernelsSizeStaysTooLarge) {
  const auto page = static_cast<std::uint32_t>(getpagesize());
  for (const std::string crossing : {"nothing", "drop", "earlier drop", "attributes", "background drop"})
    for (const auto& [size, was_larger] : std::vector<std::pair<std::uint32_t, bool>>{
             {3, true}, {page, false}, {page, true}, {2 * page, false}, {2 * page, true}}) {
      SCOPED_TRACE(testing::Message() << crossing << ", " << size << ", " << was_larger);
      enter_new_directory();
      const auto fh = open(file, O_RDWR).fh;
      // No probe can reach a file of this kernel.
      worker->inodes.set_size_max(file, was_larger ? 4 : 3);
      cut_off();
      wait(2s);
      if (crossing == "earlier drop") worker->calls.spawn("drop", worker->invalidator.drop_pages(file));
      wait(1ms);
      send(FUSE_READ, file, fuse_read_in{.fh = fh, .size = size});
      wait(1ms);
      if (crossing == "drop") worker->calls.spawn("drop", worker->invalidator.drop_pages(file));
      if (crossing == "attributes") worker->invalidator.forget_attributes(file);
      if (crossing == "background drop") worker->invalidator.drop_pages_later(file);
      while (worker->calls.size() > 1) {
        worker->io.run_one();
        wait(1ms);
      }
      reconnect();
      const auto reply = worker->reply();
      // The kernel repeats read-ahead that has failed. A single page may be what a program waits for.
      const bool fails = was_larger && size > page;
      EXPECT_EQ(reply.error, fails ? EAGAIN : 0);
      EXPECT_EQ(reply.body, fails ? "" : "111");
      if (crossing != "background drop")
        EXPECT_EQ(worker->invalidator.has_background_drop(file), was_larger && crossing != "nothing" && size == page);
      while (worker->invalidator.has_background_drop(file)) worker->io.run_one();
    }
}

TEST_F(Requests, OnlyProgramsAndReadersOfIdleFilesKeepTheirPagesInAnOutage) {
  for (const auto& [flags, age, keeps] : std::vector<std::tuple<std::uint32_t, Duration, bool>>{
           {kToExecute, 0s, true}, {O_RDONLY, 0s, false}, {O_RDONLY, 61s, true}, {O_RDWR, 61s, false}}) {
    enter_new_directory();
    wait(age);
    const auto fh = open(file, flags).fh;
    for (int i = 0; i < 2; ++i, wait(300ms)) ASSERT_EQ(sample(FUSE_READ, fh), 0);
    outdated_->clear();
    cut_off();
    wait(5s);
    EXPECT_NE(outdated_->contains(file), keeps) << flags;
    reconnect();
  }
}

// ---- Outages and restarts ----

TEST_F(Requests, NoCallTakesAnOutageForAnEmptyAnswer) {
  const auto fh = open(file, O_RDWR).fh;
  cut_off();
  wait(5s);
  for (const auto opcode :
       {FUSE_LOOKUP, FUSE_GETATTR, FUSE_OPEN, FUSE_CREATE, FUSE_READ, FUSE_READDIR, FUSE_LSEEK, FUSE_GETXATTR,
        FUSE_LISTXATTR, FUSE_SETATTR, FUSE_IOCTL, FUSE_FALLOCATE, FUSE_UNLINK, FUSE_GETLK, FUSE_SETLK})
    EXPECT_EQ(sample(opcode, fh), EIO) << opcode;
}

TEST_F(Requests, ASynchronousWriteThatHasFailedDoesNotHappenLater) {
  for (const std::uint32_t flags : {O_WRONLY, O_WRONLY | O_APPEND, O_RDWR | O_APPEND}) {
    enter_new_directory();
    const auto fh = writer(flags);
    ASSERT_EQ(sample(FUSE_WRITE, fh, flags | O_DSYNC), 0);
    ASSERT_EQ(call(FUSE_GETXATTR, file, fuse_getxattr_in{}, "security.capability").error, ENODATA);
    cut_off();
    EXPECT_EQ(call(FUSE_WRITE, file, fuse_write_in{.fh = fh, .size = 1, .flags = flags | O_DSYNC}, '!').error, EIO)
        << flags;
    reconnect();
    EXPECT_EQ(read(near), flags == O_WRONLY ? "X11" : "111XXXX");
  }
}

TEST_F(Requests, ARepeatedRequestDoesNotUndoALaterChange) {
  const auto fh = open(file, O_RDWR).fh;
  for (const auto opcode : {FUSE_WRITE, FUSE_SETATTR, FUSE_FALLOCATE, FUSE_IOCTL}) {
    const auto mode_set = opcode == FUSE_WRITE ? 04755U : 0644U;
    const auto change = [&] {
      write(near, "later");
      set(near, {.mode = mode_set, .flags = 0});
    };
    EXPECT_EQ(sent_twice([&] { send_sample(opcode, fh); }, change).error, 0);
    EXPECT_EQ(read(near), "later") << opcode;
    EXPECT_EQ(std::pair(stat().mode(), stat().flags()), std::pair(mode_set, 0U)) << opcode;
  }
}

TEST_F(Requests, ARepeatedOpenLeavesOneHandle) {
  set(near, {.mode = 0666});
  for (const auto opcode : {FUSE_OPEN, FUSE_CREATE}) {
    const auto reply = sent_twice([&] { send_sample(opcode, 0); });
    release(reply.as<fuse_open_out>(opcode == FUSE_OPEN ? 0 : sizeof(fuse_entry_out)).fh);
    wait(5s);
    EXPECT_FALSE(files().open_state(file)) << opcode;
  }
}

TEST_F(Requests, EachSyncReportsALossOnceAlsoAtTheTopOfASubdirectoryMount) {
  const auto lose = [&] {
    const auto fh = open_as_writer();
    cut_off();
    ASSERT_EQ(pwrite(fh, "lost"), Errc::ok);
    write(near, "theirs");
    reconnect();
    release(fh);
  };
  lose();
  const fuse_fsync_in in{.fh = open(file, O_RDWR).fh};
  for (const auto ino : {file, dir, kRootIno})
    for (const int error : {EIO, 0})
      EXPECT_EQ(sent_twice([&] { send(ino == file ? FUSE_FSYNC : FUSE_FSYNCDIR, ino, in); }).error, error) << ino;
  start(dir);
  lose();
  for (const int error : {EIO, 0}) EXPECT_EQ(call(FUSE_FSYNCDIR, kRootIno, in).error, error);
}

class CachedRequests : public Requests {
 protected:
  CachedRequests() : Requests(Mode::write_back, {.arc_bits = 0, .relaxed = true}) {}
};

TEST_F(CachedRequests, UmountAndCommandsWaitForTheJournal) {
  for (const auto opcode : {FUSE_STATFS, FUSE_IOCTL, FUSE_FSYNCDIR}) {
    enter_new_directory();
    start(dir);
    ASSERT_EQ(call(FUSE_STATFS, kRootIno).error, 0);
    network().options().refuse = [](const SimHost&, const chordfs::Request& sent) -> Result<void> {
      if (sent.header.has_transaction()) return Error{Errc::busy, "held up"};
      return {};
    };
    ASSERT_EQ(time_of([&] { store("cached"); }), 0s);
    send(opcode, kRootIno, fuse_ioctl_in{.cmd = kFlushIoctl});
    wait(200ms);
    EXPECT_EQ(worker->received().error, ENOMSG) << opcode;
    network().options().refuse = {};
    EXPECT_EQ(worker->reply().error, 0);
  }
}

TEST_F(CachedRequests, ASynchronousWriteSyncsARelaxedRing) {
  int syncs = 0;
  network().options().refuse = [&](const SimHost&, const chordfs::Request& sent) {
    if (sent.header.has_sync_arc() && !sent.header.sync_arc().verify_only()) ++syncs;
    return Result<void>();
  };
  for (const std::uint32_t flags : {O_DSYNC, O_SYNC, O_DSYNC | O_APPEND}) {
    write(file, O_WRONLY | flags);
    EXPECT_GT(std::exchange(syncs, 0), 0) << flags;
  }
  network().options().refuse = {};
}

// ---- Trash, snapshots and quotas ----

TEST_F(Requests, TheTrashKnowsWhoHasMadeAndRemovedAName) {
  thread = getpid();
  call(FUSE_CREATE, dir, fuse_create_in{}, "created");
  call(FUSE_MKDIR, dir, fuse_mkdir_in{}, "made");
  std::thread([this] {
    thread = gettid();
    call(FUSE_UNLINK, dir, "created");
  }).join();
  thread = getpid();
  call(FUSE_RMDIR, dir, "made");
  call(FUSE_RENAME, dir, fuse_rename_in{dir}, "new", "file");
  const auto all = Bed::call(near, [&](FileSystem& other) { return list_removed(other.client(), dir); }).value();
  ASSERT_EQ(all.size(), 3);
  for (const auto& one : all) {
    SCOPED_TRACE(one.what.name());
    EXPECT_EQ(one.what.uid(), uid);
    EXPECT_EQ(one.what.process(), all.front().what.process());
    EXPECT_EQ(one.what.by_creator(), one.what.name() != "file");
  }
}

TEST_F(Requests, EveryReplyShowsTheSameInodeNumberInASnapshot) {
  make(near, dir, "sub", kNewDirectory);
  ASSERT_TRUE(Bed::call(near, [&](FileSystem& other) { return take_snapshot(ring_client_of(other), dir, "taken"); }));
  const auto top = lookup(lookup(dir, ".snapshots").nodeid, "taken"), sub = lookup(top.nodeid, "sub");
  ASSERT_NE(sub.attr.ino, sub.nodeid);
  EXPECT_EQ(call(FUSE_GETATTR, sub.nodeid, fuse_getattr_in{}).as<fuse_attr_out>().attr.ino, sub.attr.ino);
  for (const auto cookie : {kCookieStart, kCookieSelf})
    EXPECT_EQ(call(FUSE_READDIR, sub.nodeid, fuse_read_in{.offset = cookie, .size = 4096}).as<Ino>(),
              (cookie == kCookieStart ? sub : top).attr.ino);
  for (const std::uint32_t flags : {O_WRONLY, O_RDWR})
    EXPECT_EQ(call(FUSE_OPEN, lookup(top.nodeid, "file").nodeid, fuse_open_in{.flags = flags}).error, EROFS);
}

TEST_F(Requests, DfShowsTheInnerQuotaAndTheRoomThatTheOuterLeaves) {
  const auto inner = make(near, dir, "inner", kNewDirectory);
  make(near, inner, "empty");
  limit(dir, 1 << 20, 0);
  limit(inner, 2 << 20, 50);
  const auto shown = call(FUSE_STATFS, inner).as<fuse_kstatfs>();
  EXPECT_EQ(
      (std::vector<std::uint64_t>{shown.frsize, shown.blocks, shown.bfree, shown.bavail, shown.files, shown.ffree}),
      (std::vector<std::uint64_t>{4096, 512, 512, 255, 50, 49}));
}

// ---- The system call behind a request ----

class TracedRequests : public Requests {
 protected:
  void SetUp() override {
    if (!StoppedInCall(SYS_getpid).is_traced) GTEST_SKIP() << "ptrace is not permitted here";
    Requests::SetUp();
  }
  void enter(long system_call, long second = 0, long third = 0) {
    thread = caller_.emplace(system_call, second, third).pid;
  }
  int append_part(Handle fh, std::uint32_t size, std::uint32_t flags = 0) {
    const fuse_write_in in{.fh = fh, .offset = end_, .size = size, .flags = O_WRONLY | O_APPEND | flags};
    const int error = call(FUSE_WRITE, file, in, std::string(size, 'x')).error;
    if (error == 0) end_ += size;
    return error;
  }

  std::optional<StoppedInCall> caller_;
  std::uint64_t end_ = 3;
};

TEST_F(TracedRequests, OnlyARenameIsRepeatedAndItsRetryFindsNoTarget) {
  std::string name = "file";
  ASSERT_TRUE(Bed::call(near, [&](FileSystem& other) { return other.link(file, dir, "link"); }));
  const auto race = [&](Duration pause = {}) {
    lookup(dir, name.c_str());
    EXPECT_EQ(rename(near, name, name + "+"), Errc::ok);
    wait(pause);
    return call(FUSE_LOOKUP, dir, (name += "+").c_str()).error;
  };
  enter(SYS_openat);
  EXPECT_EQ(race(), 0);
  wait(61s);
  enter(SYS_renameat2);
  EXPECT_EQ(race(50s), ESTALE);
  EXPECT_EQ(race(), ENOENT);
}

TEST_F(TracedRequests, LocksThatEndAtReleaseWaitForTheHoldersReleases) {
  auto& holder = files_of(near);
  // Command 0 stands for a thread that /proc does not show.
  for (const auto& [kind, command] :
       std::vector<std::pair<std::uint32_t, int>>{{FUSE_LK_FLOCK, F_SETLK}, {0, F_OFD_SETLK}, {0, 0}, {0, F_SETLK}})
    for (const std::uint32_t type : {F_RDLCK, F_WRLCK}) {
      enter_new_directory();
      const fuse_lk_in in{.fh = open(file, O_RDWR).fh, .lk = {.type = type}, .lk_flags = kind};
      const auto held = Bed::open(near, file);
      ASSERT_EQ(lock(near, held, kind == 0 ? byte_lock(0) : whole_lock_of(LOCK_EX, 1)), Errc::ok);
      thread = 0;
      ASSERT_EQ(call(FUSE_SETLK, file, in).error, EAGAIN);
      if (command != 0) enter(SYS_fcntl, command);
      holder.before_confirming_releases([&] { return holder.release(held); });
      EXPECT_EQ(call(FUSE_SETLK, file, in).error, kind == 0 && command == F_SETLK ? EAGAIN : 0)
          << kind << " " << command;
      holder.before_confirming_releases({});
    }
}

TEST_F(TracedRequests, AQuotaRefusesALargeAppendAsAWhole) {
  limit(dir, 4'500'000, 0);
  const auto fh = open(file, O_WRONLY | O_APPEND).fh;
  enter(SYS_write, 0, 5'000'000);
  EXPECT_EQ(append_part(fh, kWriteBytesMax), EDQUOT);
  enter(SYS_write, 0, 2L * kWriteBytesMax + 1);
  for (int calls = 0; calls < 2; ++calls)
    for (const auto size : {kWriteBytesMax, kWriteBytesMax, 1U}) EXPECT_EQ(append_part(fh, size), 0);
  EXPECT_EQ(stat().size(), end_);
}

TEST_F(TracedRequests, AnAppendWithSlowPartsStaysWholeAndEndsWithTheLast) {
  const auto fh = open(file, O_WRONLY | O_APPEND).fh, theirs = Bed::open(near, file);
  // The mount takes a synchronous append for ended where its buffer cannot be read.
  const std::string buffer(2L * kWriteBytesMax, 'x');
  for (const std::uint32_t flags : {0, O_DSYNC}) {
    enter(SYS_write, reinterpret_cast<long>(buffer.data()), std::ssize(buffer));
    ASSERT_EQ(append_part(fh, kWriteBytesMax - 9, flags), 0);
    near.begin([&](FileSystem& other) -> awaitable<void> {
      EXPECT_TRUE(co_await other.append(theirs, 0, Bytes::copy("-"), 0, 0, Source::synchronous_call));
    });
    for (const auto size : {kWriteBytesMax, 9U}) {
      wait(500ms);
      EXPECT_EQ(append_part(fh, size, flags), 0);
    }
    EXPECT_LT(time_of([&] { near.wait(); }), 1s);
    EXPECT_EQ(stat().size(), end_ + 1);
    const auto both = read(near).substr(end_++ - 2L * kWriteBytesMax);
    EXPECT_TRUE(both.starts_with('-') || both.ends_with('-')) << flags;
  }
}

}  // namespace
}  // namespace chordfs::mount
