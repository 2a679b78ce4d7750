// The kernel has no page of a file that another mount has changed, or whose change a power cut has taken back.
#include <functional>
#include <memory>
#include <set>
#include <string>

#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

/// Plays a kernel that needs 30 ms to drop pages. The flag says whether it has any.
std::shared_ptr<bool> connect_kernel(Visitor& host) {
  auto has_pages = std::make_shared<bool>();
  auto& files = Bed::files_of(host);
  files.when_pages_are_old([has_pages](Ino) { *has_pages = false; },
                           [has_pages, &files](Ino) -> awaitable<void> {
                             if (!*has_pages) co_return;
                             co_await files.client().runtime().sleep(30ms);
                             *has_pages = false;
                           });
  return has_pages;
}

bool open_keeps_pages(Bed& bed) {
  const auto opened = Bed::call(bed.far, [&](FileSystem& files) { return files.open(bed.file); }).value();
  LockBed::release(bed.far, opened.handle);
  return opened.unchanged;
}

TEST(CachedPages, AreGoneBeforeAChangeOfAnotherMountReturns) {
  for (const std::string how : {"read", "open", "write", "append", "dirty write", "read after a recall"})
    for (const bool is_cut_off : {false, true}) {
      SCOPED_TRACE(testing::Message() << how << ", cut off: " << is_cut_off);
      LockBed bed;
      const auto has_pages = connect_kernel(bed.far);
      if (how.ends_with("recall")) {
        ASSERT_EQ(Bed::pread(bed.far, bed.held), "111");
        bed.set(bed.near, {.mode = 0600});
      }
      *has_pages = true;
      if (how.starts_with("read")) ASSERT_EQ(Bed::pread(bed.far, bed.held), "111");
      if (how == "open") ASSERT_TRUE(open_keeps_pages(bed));
      if (how == "write") ASSERT_EQ(Bed::pwrite(bed.far, bed.held, "222"), Errc::ok);
      if (how == "append")
        Bed::run(bed.far, [&](FileSystem& files) { return files.append(bed.held, 3, Bytes::copy("2")); });
      if (how == "dirty write") bed.write_dirty(bed.file);
      ASSERT_TRUE(*has_pages);
      if (is_cut_off) bed.far.cut_off();
      bed.set(bed.near, {.size = 1});
      EXPECT_FALSE(*has_pages);
    }
}

TEST(CachedPages, OfAClosedFileOutlastOnlyChangesOfTheirOwnMount) {
  LockBed bed;
  connect_kernel(bed.far);
  LockBed::release(bed.far, bed.held);
  for (const bool is_written : {false, true})
    for (const bool has_chmod : {false, true}) {
      if (is_written) bed.write(bed.near, "333");
      if (has_chmod) bed.set(bed.far, {.mode = is_written ? 0600 : 0640});
      EXPECT_EQ(open_keeps_pages(bed), !is_written) << has_chmod;
    }
}

TEST(CachedPages, AreNotFilledByAReadThatAChangeHasOvertaken) {
  constexpr std::size_t kBytes = 1U << 17;
  for (const auto transfer : {30ms, 150ms}) {
    LockBed bed;
    bed.write(bed.near, std::string(kBytes, 'x'));
    ASSERT_TRUE(Bed::lookup(bed.far, bed.dir, "file"));
    bed.wait(1s);
    const auto has_old_pages = connect_kernel(bed.far);
    for (const auto* node : bed.ring.members())
      bed.network().limit_uplink(*node, kBytes * static_cast<std::size_t>(1s / transfer));
    const auto reading = LockBed::start(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto bytes, co_await files.read(bed.held, 0, kBytes));
      *has_old_pages = bytes.size() == kBytes;
      co_return Result<void>();
    });
    ASSERT_FALSE(bed.within(10ms, reading));
    bed.set(bed.near, {.size = 1});
    EXPECT_EQ(reading->has_value(), transfer == 30ms);
    ASSERT_EQ(bed.within(5s, reading), Errc::ok);
    EXPECT_FALSE(*has_old_pages);
  }
}

TEST(CachedPages, AreNotDroppedByARecallThatOutlastsTheKernel) {
  constexpr std::size_t kBytes = 1U << 17;
  for (auto unmount_after = 0ms; unmount_after < 60ms; unmount_after += 10ms) {
    LockBed bed;
    bed.write(bed.near, std::string(kBytes, 'x'));
    ASSERT_TRUE(Bed::lookup(bed.far, bed.dir, "file"));
    bed.wait(1s);
    connect_kernel(bed.far);
    auto& mount = Bed::files_of(bed.far);
    for (const auto* node : bed.ring.members()) bed.network().limit_uplink(*node, kBytes * 10);
    const auto reading = LockBed::start(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.read(bed.held, 0, kBytes));
      co_return Result<void>();
    });
    ASSERT_FALSE(bed.within(10ms, reading));
    const auto changing = LockBed::start(bed.near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.set_attributes(bed.file, {.size = 1}));
      co_return Result<void>();
    });
    bed.wait(unmount_after);
    mount.when_pages_are_old([](Ino) {}, nullptr);
    EXPECT_EQ(bed.within(5s, changing), Errc::ok);
    EXPECT_EQ(bed.within(5s, reading), Errc::ok);
  }
}

/// The kernel would then ignore the end of file in the reply, and give the program zeros up to its outdated size.
TEST(CachedPages, AreNotInvalidatedByAReadThatWaitsForItsLease) {
  for (auto head_start = 0us; head_start < 5ms; head_start += 250us) {
    LockBed bed;
    int invalidations = 0;
    Bed::files_of(bed.far).when_pages_are_old([&](Ino) { ++invalidations; }, [](Ino) -> awaitable<void> { co_return; });
    bed.set(bed.near, {.size = 1});
    invalidations = 0;
    // The leader grants no lease while this change is in flight.
    const auto changing = LockBed::start(bed.near, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY_VOID(co_await files.set_attributes(bed.file, {.mode = 0600}));
      co_return Result<void>();
    });
    bed.wait(head_start);
    EXPECT_EQ(Bed::pread(bed.far, bed.held), "1");
    EXPECT_EQ(invalidations, 0) << head_start.count();
    EXPECT_EQ(bed.within(5s, changing), Errc::ok);
    Bed::files_of(bed.far).when_pages_are_old([](Ino) {}, nullptr);
  }
}

TEST(CachedPages, OfAnIdleFileAreKnownToHaveLapsed) {
  LockBed bed;
  connect_kernel(bed.far);
  LockBed::release(bed.far, bed.held);
  ASSERT_EQ(Bed::pread(bed.far, Bed::open(bed.far, bed.file, Access::execute)), "111");
  auto& files = Bed::files_of(bed.far);
  EXPECT_FALSE(files.open_state(bed.file)->has_lapsed_pages);
  bed.far.cut_off();
  for (int i = 0; i < 100; ++i) {
    bed.wait(10ms);
    ASSERT_EQ(files.open_state(bed.file)->has_lapsed_pages, files.client().lease_stamp(0) == 0);
  }
}

/// A power cut keeps a random part of what was not synced. So this tries seeds until the file has "111" again.
void with_rollback(const std::function<void(Bed&)>& before, const std::function<void(Bed&, Visitor&)>& after) {
  for (unsigned seed = 1; seed <= 20; ++seed) {
    Bed bed({.seed = seed, .arc_bits = 0, .replicas = 1, .relaxed = true});
    bed.set_dirsync();
    bed.wait(1s);
    before(bed);
    bed.near.die();
    for (auto* node : bed.ring.members()) node->power_off();
    bed.wait(1s);
    for (RingWorld::Index node = 0; node < 3; ++node) bed.ring.restart(node);
    Visitor fresh(bed.ring);
    if (bed.read(fresh) == "111") return after(bed, fresh);
  }
  ADD_FAILURE() << "nothing was lost";
}

TEST(RolledBackChange, LeavesTheCachesOfItsReaderThoughItsVersionIsUsedAgain) {
  for (const bool stays_open : {false, true}) {
    Handle handle = 0;
    with_rollback(
        [&](Bed& bed) {
          bed.set(bed.near, {.size = 1});
          handle = Bed::open(bed.far, bed.file);
          ASSERT_EQ(Bed::pread(bed.far, handle), "1");
          if (!stays_open) LockBed::release(bed.far, handle);
        },
        [&](Bed& bed, Visitor& fresh) {
          bed.set(fresh, {.size = 2});
          if (stays_open) EXPECT_EQ(Bed::pread(bed.far, handle), "11");
          EXPECT_FALSE(open_keeps_pages(bed));
          EXPECT_EQ(Bed::sync(bed.far), Errc::ok);
        });
  }
}

TEST(RolledBackChange, IsReportedOnceToEachDescriptorItsDirectoryAndTheMount) {
  Handle writer = 0, bystander = 0;
  with_rollback(
      [&](Bed& bed) {
        writer = Bed::open(bed.far, bed.file);
        bystander = Bed::open(bed.far, bed.file);
        ASSERT_EQ(Bed::pwrite(bed.far, writer, "22222"), Errc::ok);
        Bed::run(bed.far, [&](FileSystem& files) { return files.flush(writer); });
        Bed::make(bed.far, bed.dir, "made");
      },
      [&](Bed& bed, Visitor& fresh) {
        for (const auto expected : {Errc::io_error, Errc::ok}) {
          for (const auto handle : {writer, bystander}) EXPECT_EQ(Bed::fsync(bed.far, handle, bed.file), expected);
          EXPECT_EQ(Bed::outcome(bed.far, [&](FileSystem& files) { return files.sync_directory(bed.dir); }), expected);
          EXPECT_EQ(Bed::sync(bed.far), expected);
        }
        EXPECT_EQ(bed.read(bed.far, "made"), "not_found");
        EXPECT_EQ(Bed::pread(bed.far, writer), "111");
        Bed::run(bed.far, [&](FileSystem& files) { return files.append(writer, 5, Bytes::copy("4")); });
        EXPECT_EQ(bed.read(fresh), "1114");
      });
}

TEST(RolledBackChange, LeavesThePagesOfAnIdleFile) {
  std::shared_ptr<bool> has_pages;
  with_rollback(
      [&](Bed& bed) {
        has_pages = connect_kernel(bed.far);
        bed.set(bed.near, {.size = 1});
        ASSERT_EQ(Bed::pread(bed.far, Bed::open(bed.far, bed.file, Access::execute)), "1");
        *has_pages = true;
        bed.far.cut_off();
      },
      [&](Bed& bed, Visitor& fresh) {
        bed.set(fresh, {.size = 2});
        ASSERT_TRUE(*has_pages);
        bed.reconnect();
        EXPECT_FALSE(*has_pages);
      });
}

TEST(CachedPages, OfManyFilesAreEachKeptOrDroppedInEachOutage) {
  std::set<Ino> cached, programs;
  LockBed bed;
  Bed::files_of(bed.far).when_pages_are_old([&](Ino ino) { cached.erase(ino); },
                                            [&](Ino ino) -> awaitable<void> {
                                              cached.erase(ino);
                                              co_return;
                                            });
  Bed::files_of(bed.far).client().set_timeout(0s);
  for (int i = 0; i < 24; ++i) {
    const auto ino = Bed::make(bed.far, bed.dir, std::to_string(i));
    ASSERT_EQ(Bed::pread(bed.far, Bed::open(bed.far, ino, i % 6 == 0 ? Access::read_only : Access::execute)), "");
    cached.insert(ino);
    if (i % 6 != 0) programs.insert(ino);
  }
  ASSERT_EQ(Bed::pread(bed.far, bed.held), "111");
  LockBed::release(bed.far, bed.held);
  for (int outage = 0; outage < 2; ++outage) {
    bed.far.cut_off();
    bed.wait(30s);
    EXPECT_EQ(cached, programs);
    const auto changed = *programs.rbegin();
    Bed::run(bed.near, [&](FileSystem& files) { return rewrite(files, changed, "333"); });
    programs.erase(changed);
    bed.reconnect();
    EXPECT_EQ(cached, programs);
  }
}

}  // namespace
}  // namespace chordfs
