// When a silent mount loses its locks and its session, and what the release of a lock does.
#include <string>
#include <utility>

#include "fuse/fs/locks/lock_notes.h"
#include "proto/snapshots/catalog.h"
#include "proto/wire/posix/lock_ranges.h"
#include "tests/sim/promises/bed.h"

namespace chordfs {
namespace {

/// The silence begins with the last renewal, up to so long before the cut.
constexpr Duration kSinceRenewal = 3s;

bool getlk_finds_lock(Bed& bed, Handle handle) {
  return Bed::call(bed.near, [&](FileSystem& files) { return files.test_lock(handle, Bed::byte_lock(0)); })
      .value()
      .has_value();
}

TEST(LockTimeout, Is12SOrAsSetForSetlkAndGetlk) {
  for (const auto timeout : {12s, 40s})
    for (const bool only_tests : {false, true}) {
      SCOPED_TRACE(testing::Message() << "F_GETLK: " << only_tests << ", seconds: " << timeout.count());
      Bed bed;
      if (timeout != 12s) bed.configure([&](auto& settings) { settings.set_lock_timeout_seconds(timeout.count()); });
      const auto rival = Bed::open(bed.near, bed.file);
      const auto is_held = [&] {
        return only_tests ? getlk_finds_lock(bed, rival) : Bed::lock(bed.near, rival) != Errc::ok;
      };
      ASSERT_EQ(Bed::lock(bed.far, Bed::open(bed.far, bed.file)), Errc::ok);
      bed.wait(timeout + 1s);
      ASSERT_TRUE(is_held());
      bed.far.cut_off();
      bed.wait(timeout - kSinceRenewal - 100ms);
      EXPECT_TRUE(is_held());
      bed.wait(kSinceRenewal + 200ms);
      EXPECT_FALSE(is_held());
    }
}

using SilentMount = BedTest;

TEST_F(SilentMount, LosesAllLocksAndDirtyDataOfOneFileAndNothingOfAnother) {
  const auto other = make(far, dir, "other");
  const auto rival = open(near, file);
  const auto fenced = open(far, file), kept = open(far, other);
  for (const auto handle : {fenced, kept})
    for (const auto byte : {0U, 5U}) ASSERT_EQ(lock(far, handle, byte_lock(byte)), Errc::ok);
  ASSERT_EQ(lock(near, rival), Errc::would_block);
  wait(2s);
  for (const auto ino : {file, other}) open_for_caching(ino);
  far.cut_off();
  for (const auto handle : {fenced, kept}) ASSERT_EQ(pwrite(far, handle, "222"), Errc::ok);
  wait(13s);
  ASSERT_EQ(lock(near, rival), Errc::ok);
  reconnect();
  EXPECT_EQ(lock(near, rival, byte_lock(5)), Errc::ok);
  EXPECT_EQ(pread(far, fenced), "io_error");
  EXPECT_EQ(read(far), "111");
  EXPECT_EQ(fsync(far, kept, other), Errc::ok);
  EXPECT_EQ(read(near, "other"), "222");
  EXPECT_EQ(lock(near, open(near, other)), Errc::would_block);
}

TEST(FenceAtLapse, StopsCallsThatHaveBegunAndLaterOnes) {
  for (const auto outage : {4s, 13s, 45s}) {
    SCOPED_TRACE(outage.count());
    Bed bed;
    bed.configure([](auto& settings) { settings.set_session_timeout_seconds(30); });
    bed.set_dirsync();
    Bed::files_of(bed.far).client().fence_at_lapse();
    bed.far.cut_off();
    bed.heal_after(outage);
    for (const std::string name : {"begun", "later"}) {
      const auto made = Bed::call(bed.far, [&](FileSystem& files) { return files.make(bed.dir, name, {}, {}); });
      bed.wait(outage + 5s);
      EXPECT_EQ(made.code(), outage == 4s ? Errc::ok : Errc::unavailable);
      EXPECT_EQ(Bed::lookup(bed.near, bed.dir, name).has_value(), made.has_value());
    }
    const auto snapshot =
        Bed::call(bed.far, [&](FileSystem& files) { return take_snapshot(ring_client_of(files), bed.dir, "s"); });
    EXPECT_EQ(snapshot.has_value(), outage == 4s);
  }
}

TEST_F(SilentMount, CompletesAWaitingCallAfterARenewalHasFoundItsSessionExpired) {
  configure([](auto& settings) { settings.set_session_timeout_seconds(30); });
  set_dirsync();
  const auto first = files_of(far).client().last_session();
  network().options().refuse = [first](const SimHost&, const Request& request) -> Result<void> {
    if (request.header.transaction().identity().session() != first) return {};
    return Error{Errc::timed_out, "the attempt is lost"};
  };
  far.cut_off();
  heal_after(45s);
  set(far, {.mode = 0600});
  EXPECT_EQ(stat().mode(), 0600U);
}

TEST_F(SilentMount, ReportsAMappedPageThatHasTimedOutToTheNextWrite) {
  const auto handle = open(far, file);
  ASSERT_EQ(lock(far, handle), Errc::ok);
  far.cut_off();
  wait(13s);
  ASSERT_FALSE(
      call(far, [&](FileSystem& files) { return files.write(handle, 0, Bytes::copy("M"), 0, Source::mapping); }));
  reconnect();
  EXPECT_EQ(pwrite(far, handle, "222"), Errc::io_error);
  EXPECT_EQ(pwrite(far, handle, "222"), Errc::ok);
}

TEST_F(SilentMount, KeepsALockWithWhichNoRequestConflicts) {
  const auto held = open(far, file), rival = open(near, file);
  ASSERT_EQ(lock(far, held), Errc::ok);
  ASSERT_EQ(lock(near, rival, byte_lock(5)), Errc::ok);
  far.cut_off();
  wait(20s);
  EXPECT_EQ(lock(near, rival, byte_lock(7)), Errc::ok);
  reconnect();
  EXPECT_EQ(lock(near, rival), Errc::would_block);
  EXPECT_EQ(pread(far, held), "111");
}

TEST_F(SilentMount, FreesItsUnlinkedFilesWhenItsHostMountsAgain) {
  const auto exists_later = [&] {
    wait(1min);
    return call(near, [&](FileSystem& files) { return files.get_attributes(file); }).has_value();
  };
  Visitor first(ring, 1.0, "host:/mnt");
  open(first, file);
  unlink(first);
  wait(4s);
  first.die();
  const Visitor beside(ring, 1.0, "host:/other");
  EXPECT_TRUE(exists_later());
  const Visitor again(ring, 1.0, "host:/mnt");
  EXPECT_FALSE(exists_later());
}

TEST_F(SilentMount, FreesItsUnlinkedFilesAlsoIfTheLeaderChangesJustAfterTheNewMount) {
  Visitor first(ring, 1.0, "host:/mnt");
  const auto& client = files_of(first).client();
  const auto home = client.arc_of_ino(client.last_session());
  open(first, file);
  unlink(first);
  wait(4s);
  first.die();
  const Visitor again(ring, 1.0, "host:/mnt");
  ring.leader_of(home)->crash();
  wait(2min);
  EXPECT_EQ(call(near, [&](FileSystem& files) { return files.get_attributes(file); }).code(), Errc::bad_handle);
}

TEST(SessionTimeout, AMountThatOnlyReadsAfterwardsSeesDirtyDataAndKeepsItsOpenFiles) {
  Bed bed;
  bed.configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
  bed.near.cut_off();
  bed.wait(120s);
  bed.reconnect();
  const auto written = bed.open_for_caching(bed.file);
  ASSERT_EQ(Bed::pwrite(bed.far, written, "22222"), Errc::ok);
  EXPECT_EQ(bed.stat().size(), 5U);
  const auto handle = Bed::open(bed.near, bed.file, Access::read_only);
  bed.far.run([&](FileSystem& files) { return files.release(written); });
  bed.unlink(bed.far);
  bed.wait(60s);
  EXPECT_EQ(Bed::pread(bed.near, handle), "22222");
}

TEST(SessionTimeout, Is24HOrAsSetAndEndsLocksCachedChangesAndUnlinkedFiles) {
  for (const auto outage : {90s, 120s}) {
    SCOPED_TRACE(outage.count());
    Bed bed;
    EXPECT_EQ(session_timeout({}), 24h);
    bed.configure([](auto& settings) { settings.set_session_timeout_seconds(100); });
    ASSERT_EQ(Bed::lock(bed.far, Bed::open(bed.far, bed.file)), Errc::ok);
    const auto unlinked = bed.open_for_caching(Bed::make(bed.far, bed.dir, "unlinked"));
    bed.unlink(bed.far, "unlinked");
    const auto delegated = Bed::make(bed.far, kRootIno, "delegated", kNewDirectory);
    ASSERT_EQ(Bed::sync(bed.far), Errc::ok);
    bed.far.cut_off();
    Bed::make(bed.far, delegated, "cached");
    bed.wait(outage);
    bed.reconnect();
    const bool lives = outage < 100s;
    EXPECT_EQ(Bed::sync(bed.far) == Errc::ok, lives);
    EXPECT_EQ(Bed::lookup(bed.near, delegated, "cached").has_value(), lives);
    EXPECT_EQ(getlk_finds_lock(bed, Bed::open(bed.near, bed.file)), lives);
    EXPECT_EQ(Bed::pread(bed.far, unlinked) == "111", lives);
  }
}

wire::FileLock file_lock(wire::FileLock::Kind kind, wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
  return fs::whole_file(0, {kind, 1}, type).lock();
}

TEST(LockRelease, ByACloseInAnOutageIsRetriedUntilTheMountIsBack) {
  for (const std::string how : {"fcntl", "ofd", "flock"})
    for (const bool is_contended : {false, true})
      for (const auto outage : {0s, 90s}) {
        SCOPED_TRACE(testing::Message() << how << ", contended: " << is_contended << ", seconds: " << outage.count());
        Bed bed;
        const auto lock = file_lock(how == "flock" ? wire::FileLock::FLOCK : wire::FileLock::RECORD);
        const auto rival = Bed::open(bed.near, bed.file);
        const auto closed = Bed::open(bed.far, bed.file), kept = Bed::open(bed.far, bed.file);
        ASSERT_EQ(Bed::lock(bed.far, closed, lock), Errc::ok);
        if (is_contended) ASSERT_EQ(Bed::lock(bed.near, rival, lock), Errc::would_block);
        Bed::files_of(bed.far).client().set_timeout(0s);
        bed.far.cut_off();
        if (how == "fcntl")
          Bed::run(bed.far, [&](FileSystem& files) { return files.close(closed, lock.owner()); });
        else
          bed.far.run([&](FileSystem& files) { return files.release(closed); });
        bed.wait(outage);
        bed.reconnect();
        EXPECT_EQ(Bed::lock(bed.near, rival, lock), Errc::ok);
        EXPECT_EQ(Bed::pread(bed.far, kept), "111");
      }
}

TEST(LockRelease, OfEachKindWritesMappedPagesBackForTheNextHolder) {
  using Lock = wire::FileLock;
  for (const auto type : {Lock::NONE, Lock::SHARED})
    for (const auto& release : {file_lock(Lock::RECORD, type), file_lock(Lock::FLOCK, type), Bed::byte_lock(0, type)})
      for (const bool is_contended : {false, true}) {
        SCOPED_TRACE(testing::Message() << "type " << type << ", kind " << release.kind() << ", end " << release.end()
                                        << ", contended: " << is_contended);
        bool is_dirty = false;
        Bed bed;
        const auto rival = Bed::open(bed.near, bed.file), handle = Bed::open(bed.far, bed.file);
        auto& files = Bed::files_of(bed.far);
        files.when_pages_are_old(
            [](Ino) {},
            [&](Ino) -> awaitable<void> {
              if (std::exchange(is_dirty, false))
                EXPECT_TRUE(co_await files.write(handle, 0, Bytes::copy("222"), 0, Source::mapping));
            });
        auto wanted = release;
        wanted.set_type(Lock::SHARED);
        ASSERT_EQ(Bed::lock(bed.far, handle, file_lock(release.kind())), Errc::ok);
        if (is_contended) ASSERT_EQ(Bed::lock(bed.near, rival, wanted), Errc::would_block);
        is_dirty = true;
        ASSERT_EQ(Bed::lock(bed.far, handle, release), Errc::ok);
        // Any lock that remains on a file with mapped writes keeps other mounts out.
        const bool is_free = type == Lock::NONE && release.end() == kLockEndMax;
        EXPECT_EQ(Bed::lock(bed.near, rival, wanted), is_free ? Errc::ok : Errc::would_block);
        EXPECT_EQ(Bed::pread(bed.near, rival), "222");
      }
}

}  // namespace
}  // namespace chordfs
