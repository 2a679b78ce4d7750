// What a silent mount loses, and what does not count as its silence.
#include <spdlog/sinks/ringbuffer_sink.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "fuse/fs/core/loss_log.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

using Revocation = LockBedTest;

TEST_F(Revocation, FencesTheFirstCallOfEachKindEachTime) {
  for (const std::string how : {"read", "write", "lock", "unlock", "fsync"}) {
    SCOPED_TRACE(how);
    const auto handle = open(far, file);
    ASSERT_EQ(lock(far, handle), Errc::ok);
    write_dirty(file);
    far.cut_off();
    wait(13s);
    for (const auto type : {kWrlck, kUnlck}) ASSERT_EQ(lock(near, rival, posix_lock(type)), Errc::ok);
    network().heal();
    if (how == "read") EXPECT_EQ(pread(far, handle), "io_error");
    if (how == "write") EXPECT_EQ(pwrite(far, handle, "333"), Errc::io_error);
    if (how == "lock") EXPECT_EQ(lock(far, handle), Errc::io_error);
    if (how == "unlock") EXPECT_EQ(lock(far, handle, posix_lock(kUnlck)), Errc::io_error);
    EXPECT_EQ(fsync(far, handle, file), Errc::io_error);
    EXPECT_EQ(read(near), "111");
    EXPECT_FALSE(getlk(near, rival, byte_lock(0)));
    wait(3s);
  }
}

TEST_F(Revocation, FailsTheFirstReadOfAMountThatWakes) {
  contend();
  ASSERT_EQ(lock(far, held), Errc::ok);
  network().options().refuse = [](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.assert_opens().inos().empty()) return {};
    return Error{Errc::unavailable, "the periodic renewal is lost"};
  };
  far.host().pause();
  wait(13s);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  far.host().resume();
  EXPECT_EQ(pread(far, held), "io_error");
}

TEST_F(Revocation, OfAnUnusedDelegationFencesNothing) {
  for (const auto type : {kWrlck, kUnlck}) ASSERT_EQ(lock(far, held, posix_lock(type)), Errc::ok);
  far.cut_off();
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  wait(13s);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  network().heal();
  EXPECT_EQ(lock(far, held), Errc::would_block);
  EXPECT_EQ(pwrite(far, held, "222"), Errc::ok);
  EXPECT_EQ(sync(far), Errc::ok);
}

TEST_F(Revocation, TakesTheLocksOfAllSilentReadersInOneCall) {
  Visitor third(ring);
  ASSERT_EQ(lock(third, open(third, file), posix_lock(kRdlck)), Errc::ok);
  ASSERT_EQ(lock(far, held, posix_lock(kRdlck)), Errc::ok);
  third.die();
  far.die();
  wait(4s);
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  wait(8s);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  EXPECT_TRUE(getlk(near, rival, posix_lock(kWrlck, 0, 0, 2)));
}

TEST(LiveHolder, KeepsItsLockBeforeItsFirstRenewalAndWhileIdle) {
  LockBed bed(1);
  bed.wait(15s);
  ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
  for (const auto idle : {0s, 30s}) {
    bed.wait(idle);
    EXPECT_EQ(Bed::lock(bed.near, bed.rival), Errc::would_block);
  }
}

TEST(LiveHolder, IsNotSilentWhileTheNodesAreFrozenOrDown) {
  for (const bool restarts : {false, true}) {
    LockBed bed;
    bed.contend();
    ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
    bed.far.cut_off();
    const auto nodes = bed.ring.members();
    for (auto* node : nodes) node->pause();
    bed.wait(20s);
    for (auto* node : nodes) node->resume();
    if (restarts) bed.restart_nodes();
    for (const auto pause : {0s, 8s}) {
      bed.wait(pause);
      EXPECT_EQ(Bed::lock(bed.near, bed.rival), Errc::would_block) << restarts;
    }
    bed.wait(6s);
    EXPECT_EQ(Bed::lock(bed.near, bed.rival), Errc::ok) << restarts;
  }
}

TEST(LiveHolder, KeepsItsSessionBesideALaterMountOfTheSameName) {
  LockBed bed;
  Visitor first(bed.ring, 1.0, "host:/mnt");
  const auto handle = Bed::open(first, bed.file);
  ASSERT_EQ(Bed::lock(first, handle), Errc::ok);
  bed.wait(15s);
  const Visitor second(bed.ring, 1.0, "host:/mnt");
  bed.wait(4s);
  first.cut_off();
  bed.wait(30s);
  bed.reconnect();
  EXPECT_EQ(Bed::pread(first, handle), "111");
}

using SilentWriter = LockBedTest;

TEST_F(SilentWriter, DelaysOthersOnceAndNotForEachFile) {
  const auto other = make(far, dir, "other");
  for (const auto ino : {file, other}) write_dirty(ino);
  far.die();
  EXPECT_LT(time_of([&] { EXPECT_EQ(pread(near, rival), "111"); }), 3s);
  wait(1s);
  EXPECT_LT(time_of([&] { EXPECT_EQ(read(near, "other"), "111"); }), 500ms);
}

TEST_F(SilentWriter, IsWaitedForInEachShortOutage) {
  for (int outage = 0; outage < 3; ++outage) {
    wait(3s);
    write_dirty(file);
    far.host().pause();
    ring.world().after(1500ms, [this] { far.host().resume(); });
    ASSERT_EQ(pread(near, rival), "22222") << outage;
  }
}

TEST_F(SilentWriter, IsWaitedForByANewLeader) {
  write_dirty(file);
  far.host().pause();
  ring.host(ring.holders(ArcNumber{0}).front()).crash();
  ring.world().after(1500ms, [this] { far.host().resume(); });
  wait(600ms);
  EXPECT_EQ(pread(near, rival), "22222");
}

TEST_F(SilentWriter, LogsAndCountsEachLostFileByItsPath) {
  const auto delegated = make(far, kRootIno, "delegated", kNewDirectory);
  write_dirty(file);
  far.cut_off();
  make(far, delegated, "taken");
  make(near, delegated, "taken");
  write(near, "333");
  const auto sink = std::make_shared<spdlog::sinks::ringbuffer_sink_mt>(100);
  const auto logger = spdlog::default_logger();
  spdlog::set_default_logger(std::make_shared<spdlog::logger>("losses", sink));
  reconnect();
  spdlog::set_default_logger(logger);
  std::string log;
  for (const auto& line : sink->last_formatted()) log += line;
  for (const std::string path : {" /dir/file", " /delegated/taken"})
    EXPECT_TRUE(log.contains(path + " has lost")) << log;
  EXPECT_EQ(files_of(far).client().runtime().counts().of(fs::kLosses), 2U);
}

class SessionExpiry : public testing::Test, public LockBed {
 protected:
  SessionExpiry() : LockBed(1) {
    configure([](auto& settings) { settings.set_session_timeout_seconds(60); });
  }
  void expire() {
    far.cut_off();
    wait(80s);
  }
};

TEST_F(SessionExpiry, FencesLockedFilesAndKeepsOtherDirtyDataUnlessItConflicts) {
  const std::vector inos{file, make(far, dir, "kept"), make(far, dir, "overwritten")};
  ASSERT_EQ(lock(far, held), Errc::ok);
  for (const auto ino : inos) write_dirty(ino);
  const auto session = files_of(far).client().last_session();
  expire();
  run(near, [&](FileSystem& files) { return rewrite(files, inos.back(), "333"); });
  reconnect();
  EXPECT_EQ(pread(far, held), "io_error");
  EXPECT_NE(sync(far), Errc::ok);
  ASSERT_NE(files_of(far).client().last_session(), session);
  EXPECT_EQ(read(near), "111");
  EXPECT_EQ(read(near, "kept"), "22222");
  EXPECT_EQ(read(near, "overwritten"), "333");
}

TEST_F(SessionExpiry, ReachesEachArcUnderLeadersThatNeverHeardTheMount) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  const auto session = files_of(far).client().last_session();
  const auto arcs_with_session = [&] {
    wire::Query query;
    query.mutable_list_sessions();
    int count = 0;
    for (const ArcNumber arc : {0U, 1U}) {
      const auto listed = call(near, [&](FileSystem& files) { return files.client().query(arc, query); }).value();
      for (const auto one : listed.sessions()) count += one == session ? 1 : 0;
    }
    return count;
  };
  far.die();
  restart_nodes();
  wait(50s);
  EXPECT_EQ(arcs_with_session(), 2);
  wait(35s);
  EXPECT_EQ(arcs_with_session(), 0);
}

TEST_F(SessionExpiry, IsFoundByAnArcThatTheSessionHasNeverUsed) {
  Visitor late(ring);
  auto& client = files_of(late).client();
  const auto session = client.last_session();
  const auto other = make(far, directory_apart_from(session), "other");
  const auto handle = open(late, other);
  network().options().refuse = [session](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.assert_opens().session() != session) return {};
    return Error{Errc::unavailable, "the renewal is lost"};
  };
  wait(80s);
  ASSERT_EQ(client.last_session(), session);
  EXPECT_EQ(pwrite(late, handle, "222"), Errc::ok);
  EXPECT_NE(client.last_session(), session);
}

TEST(UnlinkedFile, StaysUntilItsLastDescriptorIsClosed) {
  for (const std::string how : {"unlink", "rename", "other arc", "outage", "restart"}) {
    SCOPED_TRACE(how);
    LockBed bed(1);
    bed.wait(10s);  // A new leader keeps all orphans while a mount is absent.
    const auto parent = how == "other arc" ? bed.directory_apart_from(bed.dir) : bed.dir;
    const auto ino = Bed::make(bed.near, bed.dir, "made");
    Bed::run(bed.near, [&](FileSystem& files) { return files.rename(bed.dir, "made", parent, "open", Rename::plain); });
    const auto exists_later = [&] {
      bed.wait(40s);
      wire::Query query;
      query.mutable_get_inode()->set_ino(ino);
      return Bed::call(bed.near,
                       [&](FileSystem& files) { return files.client().query(files.client().arc_of_ino(ino), query); })
          .has_value();
    };
    ASSERT_TRUE(Bed::lookup(bed.far, parent, "open"));
    Handle handle = 0;
    ASSERT_EQ(bed.time_of([&] { handle = Bed::open(bed.far, ino); }), 0s) << "the leader does not hear of this open";
    LockBed::release(bed.far, Bed::open(bed.far, ino));
    if (how == "outage") bed.far.cut_off();
    Bed::run(bed.near, [&](FileSystem& files) {
      return how == "rename" ? files.rename(bed.dir, "file", parent, "open", Rename::plain)
                             : files.unlink(parent, "open");
    });
    if (how == "restart") bed.restart_nodes();
    if (how == "rename" || how == "other arc") bed.far.cut_off();
    EXPECT_TRUE(exists_later());
    bed.network().heal();
    LockBed::release(bed.far, handle);
    EXPECT_FALSE(exists_later());
  }
}

TEST(LateGrant, OfARevokedLockDoesNotReachItsProgram) {
  for (const bool is_contended : {false, true})
    for (const bool is_frozen : {false, true}) {
      SCOPED_TRACE(testing::Message() << "contended: " << is_contended << ", frozen: " << is_frozen);
      LockBed bed;
      if (is_contended) bed.contend();
      const auto asked = LockBed::setlkw(bed.far, bed.held, Bed::byte_lock(0), nullptr);
      if (!is_frozen) bed.network().cut(bed.ring.members(), {&bed.far.host()});
      bed.wait(is_frozen ? 50us : 20ms);
      if (is_frozen)
        bed.far.host().pause();
      else
        bed.far.cut_off();
      bed.wait(1s);
      ASSERT_EQ(Bed::lock(bed.near, bed.rival), Errc::would_block);
      bed.wait(13s);
      ASSERT_EQ(Bed::lock(bed.near, bed.rival), Errc::ok);
      if (is_frozen) bed.far.host().resume();
      bed.network().heal();
      EXPECT_NE(bed.within(10s, asked).value_or(Errc::ok), Errc::ok);
    }
}

TEST_F(Revocation, FencesAChangeThatWasAlreadyWaitingForTheRing) {
  for (const std::string how : {"write", "append", "truncate", "hole"}) {
    SCOPED_TRACE(how);
    const auto handle = open(far, file);
    ASSERT_EQ(lock(far, handle), Errc::ok);
    ASSERT_EQ(pread(far, handle), "111");
    far.cut_off();
    const auto change = start(far, [&](FileSystem& files) -> awaitable<Result<void>> {
      if (how == "write") co_return co_await files.write(handle, 0, Bytes::copy("2"), 0, Source::synchronous_call);
      if (how == "append") co_return co_await files.append(handle, 3, Bytes::copy("2"), 0, 0, Source::synchronous_call);
      if (how == "hole") co_return co_await files.allocate(handle, 0, 1, Allocate::hole);
      CO_TRY_VOID(co_await files.set_attributes(file, {.size = 1}));
      co_return Result<void>();
    });
    ASSERT_FALSE(within(13s, change));
    ASSERT_EQ(lock(near, rival), Errc::ok);
    reconnect();
    EXPECT_EQ(*change, Errc::io_error);
    ASSERT_EQ(pread(near, rival), "111");
    ASSERT_EQ(lock(near, rival, posix_lock(kUnlck)), Errc::ok);
  }
}

TEST_F(Revocation, DoesNotFenceALockThatIsTakenAfterIt) {
  ASSERT_EQ(lock(far, held), Errc::ok);
  far.cut_off();
  wait(13s);
  ASSERT_FALSE(getlk(near, rival, byte_lock(0)));
  reconnect();
  // The second time the mount has forgotten the revocation, and the arc has not.
  for (int round = 0; round < 2; ++round) {
    const auto handle = open(far, file);
    ASSERT_EQ(lock(far, handle), Errc::ok);
    release(far, held);
    wait(15s);
    EXPECT_EQ(pwrite(far, handle, "222"), Errc::ok);
    EXPECT_EQ(lock(near, rival), Errc::would_block);
    release(far, handle);
  }
}

TEST_F(SessionExpiry, FencesEachTimeAndAlsoReaders) {
  for (const auto& wanted : {posix_lock(kRdlck), bsd_lock(kRdlck)}) {
    const auto handle = open(far, file, Access::read_only);
    ASSERT_EQ(lock(far, handle, wanted), Errc::ok);
    expire();
    reconnect();
    EXPECT_EQ(pread(far, handle), "io_error");
  }
}

TEST_F(SilentWriter, LogsEachLossOfAFileByAsMuchOfItsPathAsIsKnown) {
  const auto sink = std::make_shared<spdlog::sinks::ringbuffer_sink_mt>(100);
  const AtEnd restore([logger = spdlog::default_logger()] { spdlog::set_default_logger(logger); });
  spdlog::set_default_logger(std::make_shared<spdlog::logger>("losses", sink));
  const std::vector<fs::LostName> names{{dir, "a", 10}, {10, "b", 11}, {0x99, "c\n", 12}};
  const std::set<Ino> changed{dir, file, 10, 11};
  const Error why{Errc::io_error, "conflict"};
  far.run([&](FileSystem& files) -> awaitable<void> {
    auto& runtime = files.client().runtime();
    TaskGroup tasks(runtime);
    fs::LossLog log(files.client(), tasks);
    for (unsigned round = 1; round <= 3; ++round) {
      if (round == 3) tasks.stop();  // As at an unmount.
      log.add(changed, names, why);
      co_await log.flush();
      EXPECT_EQ(runtime.counts().of(fs::kLosses), 4 * round);
      co_await runtime.sleep(2s);
    }
    co_await tasks.join();
  });
  const auto lines_of = [&](const std::string& path) {
    return std::ranges::count_if(sink->last_formatted(),
                                 [&](const std::string& line) { return line.contains(path + " has lost"); });
  };
  for (const auto* path : {" /dir/file", " /dir/a", " /dir/a/b"}) EXPECT_EQ(lines_of(path), 2) << path;
  EXPECT_EQ(lines_of("inode 99/c\\x0a"), 3);
}

TEST_F(SilentWriter, DoesNotReadDirtyDataThatHasLost) {
  write_dirty(file);
  far.cut_off();
  write(near, "333");
  network().heal();
  EXPECT_NE(pread(far, held), "22222");
  EXPECT_EQ(pread(far, held), "io_error");
}

TEST(WaitingRead, FailsIfItsFileIsFencedMeanwhile) {
  for (const bool is_locked : {false, true}) {
    LockBed bed;
    if (is_locked)
      ASSERT_EQ(Bed::lock(bed.far, bed.held), Errc::ok);
    else
      bed.write_dirty(bed.file);
    bed.far.cut_off();
    bed.wait(2s);
    const auto reading = LockBed::start(bed.far, [&](FileSystem& files) { return files.read(bed.held, 0, 3); });
    ASSERT_FALSE(bed.within(12s, reading));
    ASSERT_EQ(Bed::lock(bed.near, bed.rival), Errc::ok);
    bed.write(bed.near, "333");
    bed.reconnect();
    EXPECT_EQ(*reading, Errc::io_error) << "locked: " << is_locked;
  }
}

}  // namespace
}  // namespace chordfs
