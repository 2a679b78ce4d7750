// Dirty data and quota grants between two mounts.
#include "proto/wire/posix/amount.h"
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

constexpr std::uint64_t kCopied = 1U << 16;

/// Changes the file in a way that is not cached.
void change_in_ring(Bed& bed, Visitor& host, Handle handle, std::string_view kind) {
  Bed::run(host, [&](FileSystem& files) -> awaitable<Result<void>> {
    if (kind == "punch") co_return co_await files.allocate(handle, 1, 9, Allocate::hole);
    if (kind == "truncate") CO_TRY_VOID(co_await files.set_attributes(bed.file, {.size = 1}));
    if (kind != "copy") co_return Result<void>();
    CO_TRY(const auto ino, co_await make_file(files, bed.dir, "source", kCopied, 'c'));
    CO_TRY(const auto source, co_await files.open(ino));
    CO_TRY_VOID(co_await files.copy(source.handle, 0, handle, 1, kCopied));
    co_return Result<void>();
  });
}

TEST(SharedDirtyData, PrecedesEachChangeOfEitherMountAndIsRecalledAfterIt) {
  for (const std::string_view kind : {"punch", "truncate", "copy"})
    for (const bool is_own : {false, true}) {
      SCOPED_TRACE(testing::Message() << kind << ", " << is_own);
      Bed bed;
      bed.set_dirsync();
      const auto rival = Bed::open(bed.near, bed.file);
      // The writer of a file that is still contended would give its delegation back at the first pause.
      bed.wait(5s);
      const auto handle = bed.open_for_caching(bed.file);
      ASSERT_EQ(bed.time_of([&] { Bed::pwrite(bed.far, handle, "222"); }), 0s);
      change_in_ring(bed, is_own ? bed.far : bed.near, is_own ? handle : rival, kind);
      EXPECT_EQ(Bed::pread(bed.far, handle).rfind('2'), 0U);
      EXPECT_EQ(bed.time_of([&] { Bed::pwrite(bed.far, handle, "3"); }) == 0s, is_own);
      EXPECT_EQ(Bed::pread(bed.near, rival).front(), '3');
      EXPECT_EQ(Bed::sync(bed.far), Errc::ok);
    }
}

TEST(SharedDirtyData, ThatHasLostIsShownByNoCall) {
  for (const std::string_view kind : {"stat", "readdir", "read", "direct read"}) {
    SCOPED_TRACE(kind);
    Bed bed;
    bed.set_dirsync();
    const auto handle = bed.open_for_caching(bed.file);
    bed.far.cut_off();
    ASSERT_EQ(Bed::pwrite(bed.far, handle, "222222"), Errc::ok);
    bed.write(bed.near, "3");
    bed.network().heal();
    Bed::run(bed.far, [&](FileSystem& files) -> awaitable<Result<void>> {
      if (kind == "stat") {
        CO_TRY(const auto attr, co_await files.get_attributes(bed.file));
        EXPECT_EQ(attr.size(), 1U);
      } else if (kind == "readdir") {
        CO_TRY(const auto entries, co_await files.read_directory(bed.dir, 0, 10, true));
        for (const auto& entry : entries)
          if (entry.ino == bed.file && entry.attr) EXPECT_EQ(entry.attr->size(), 1U);
      } else {
        const auto bytes =
            co_await files.read(handle, 0, 9, kind == "read" ? Destination::page_cache : Destination::program);
        if (bytes) EXPECT_EQ(bytes->view(), "3");
      }
      co_return Result<void>();
    });
    EXPECT_NE(Bed::sync(bed.far), Errc::ok);
  }
}

using SharedFile = BedTest;

TEST_F(SharedFile, ACachedAtimeYieldsToALaterOne) {
  set_dirsync();
  for (const auto& theirs : {SetAttributes{.atime = 3}, {.atime = 4, .mtime = 4}}) {
    open_for_caching(file);
    far.cut_off();
    set(far, {.atime = 2});
    set(near, theirs);
    reconnect();
    EXPECT_EQ(stat().atime(), theirs.atime);
  }
}

TEST_F(SharedFile, AnAppendOfUnknownSizeIsSeenAfterAPauseOf200Ms) {
  set_dirsync();
  ASSERT_EQ(read(near), "111");
  const auto handle = open(far, file);
  run(far, [&](FileSystem& files) { return files.append(handle, 3, Bytes::copy("2"), kRestUnknown); });
  const auto took = time_of([&] { EXPECT_EQ(read(near), "1112"); });
  EXPECT_GE(took, 200ms);
  EXPECT_LT(took, 250ms);
}

TEST_F(SharedFile, NeitherASetUidBitNorACapabilityIsHiddenFromTheNextWrite) {
  const std::string name = "security.capability";
  auto& mount = files_of(far);
  set_dirsync();
  open_for_caching(file);
  ASSERT_EQ(call(far, [&](FileSystem& files) { return files.get_xattr(file, name); }).code(), Errc::no_attribute);
  ASSERT_EQ(mount.cached_mode_without(file, name), 0644U);
  set(far, {.mode = 04755});
  EXPECT_EQ(mount.cached_mode_without(file, name).value_or(04755), 04755U);
  ASSERT_EQ(sync(far), Errc::ok);
  run(near, [&](FileSystem& files) { return files.set_xattr(file, name, "x", SetXattr::any); });
  EXPECT_FALSE(mount.cached_mode_without(file, name));
}

TEST_F(SharedFile, ThatIsExecutedKeepsItsPagesInAnOutageAfterOtherDescriptorsHaveComeAndGone) {
  const auto has_pages = std::make_shared<bool>();
  set_dirsync();
  files_of(far).when_pages_are_old([has_pages](Ino) { *has_pages = false; }, [](Ino) -> awaitable<void> { co_return; });
  const auto handle = open(far, file, Access::execute);
  for (const auto access : {Access::read_write, Access::read_only}) NameBed::close(far, open(far, file, access));
  wait(100ms);
  ASSERT_EQ(pread(far, handle), "111");
  *has_pages = true;
  far.cut_off();
  wait(5s);
  EXPECT_TRUE(*has_pages);
}

class QuotaGrants : public NameTest {
 protected:
  static constexpr std::uint64_t kLimit = 100'000;

  QuotaGrants() : NameTest({.arc_bits = 1, .keep_deleted = 0s}) {
    configure([](wire::RingSettings& settings) { settings.set_quotas(true); });
    set_dirsync();
    wait(15s);
    set_quota(limited_, kLimit, 10);
    wait(1s);
  }
  void set_quota(Ino ino, std::uint64_t bytes, std::uint64_t inodes = 0) {
    wire::SetQuota quota;
    quota.set_dir(ino);
    *quota.mutable_limit() = wire::amount_of(bytes, inodes);
    run(near, [&](FileSystem& files) { return files.set_limit(quota); });
  }
  Handle create(Visitor& host, const std::string& name) const {
    return call(host, [&](FileSystem& files) { return files.create(limited_, name, {}, {}); }).value().handle;
  }
  static Errc append(Visitor& host, Handle handle, std::uint64_t bytes, std::uint64_t rest = 0) {
    return outcome(
        host, [&](FileSystem& files) { return files.append(handle, 0, Bytes::take(std::string(bytes, 'x')), rest); });
  }
  static void expect_room(Visitor& host, Handle handle, std::uint64_t bytes) {
    EXPECT_EQ(append(host, handle, bytes + 1), Errc::over_quota);
    EXPECT_EQ(append(host, handle, bytes), Errc::ok);
  }
  /// Its usage reaches the quota's directory only every few seconds.
  Ino subdirectory_in_other_arc() {
    const auto& client = files_of(far).client();
    for (;;) {
      const auto name = fresh_name();
      const auto ino = make(near, kRootIno, name, kNewDirectory);
      if (client.arc_of_ino(ino) == client.arc_of_ino(limited_)) continue;
      EXPECT_EQ(move(far, {kRootIno, name}, {limited_, name}), Errc::ok);
      return ino;
    }
  }
  static std::string df(Visitor& host, Ino ino) {
    const auto usage = call(host, [&](FileSystem& files) { return files.usage(ino); }).value();
    return fmt::format("{} bytes, {} unused, {} free; {} inodes, {} free", usage.bytes_total,
                       usage.bytes_unused.value_or(0), usage.bytes_free, usage.inodes, usage.inodes_free.value_or(0));
  }

  Ino limited_ = make(far, dir, "limited", kNewDirectory);
};

TEST_F(QuotaGrants, DfShowsTheInnermostSizeAndTheLeastRoom) {
  const auto inner = make(far, limited_, "inner", kNewDirectory);
  set_quota(inner, 2 * kLimit, 20);
  wait(1s);
  const auto ino = call(far, [&](FileSystem& files) { return make_file(files, inner, "file", 30'000, 'x'); }).value();
  for (auto* host : {&far, &near}) {
    EXPECT_EQ(df(*host, limited_), "100000 bytes, 70000 unused, 70000 free; 2 inodes, 8 free");
    for (const auto one : {inner, ino})
      EXPECT_EQ(df(*host, one), "200000 bytes, 170000 unused, 70000 free; 1 inodes, 8 free");
    wait(3s);
  }
  set_quota(limited_, 1000, 1);
  EXPECT_EQ(df(far, limited_), "1000 bytes, 0 unused, 0 free; 1 inodes, 0 free");
}

TEST_F(QuotaGrants, TheDirtyDataOfAnotherMountCountsAndItsUnusedGrantDoesNot) {
  const auto theirs = create(near, "theirs"), ours = create(far, "ours");
  wait(500ms);
  ASSERT_EQ(time_of([&] { append(far, ours, 5000); }), 0s);
  EXPECT_LT(time_of([&] { expect_room(near, theirs, kLimit - 5000); }), 2s);
  EXPECT_FALSE(files_of(far).try_write(ours, 5000, Bytes::copy("x"), Placing::at_end));
  EXPECT_EQ(append(far, ours, 1), Errc::over_quota);
}

TEST_F(QuotaGrants, OfASilentMountEndWithin25SAndAreVoidWhenItReturns) {
  const auto ours = create(far, "ours"), theirs = create(near, "theirs");
  far.cut_off();
  const auto took = time_of([&] { EXPECT_EQ(append(near, theirs, kLimit), Errc::ok); });
  EXPECT_GT(took, 3s);
  EXPECT_LT(took, 25s);
  network().heal();
  EXPECT_EQ(append(far, ours, 1), Errc::over_quota);
}

TEST_F(QuotaGrants, FollowANewLimitWithinASecond) {
  const auto handle = create(far, "file");
  wait(1s);
  set_quota(limited_, 5000);
  wait(1s);
  expect_room(far, handle, 5000);
  ASSERT_EQ(append(far, handle, 1), Errc::over_quota);
  set_quota(limited_, 6000);
  expect_room(far, handle, 1000);
  set_quota(limited_, 0);
  EXPECT_EQ(append(far, handle, kLimit), Errc::ok);
  set_quota(limited_, kLimit + 7000);
  wait(1s);
  expect_room(far, handle, 1000);
}

TEST_F(QuotaGrants, ARefusedMountNoticesItsOwnRmAtOnceAndAnothersWithinASecond) {
  const auto handle = create(far, "file");
  const auto below = subdirectory_in_other_arc();
  for (auto room = kLimit; auto* remover : {&far, &near, &near}) {
    ASSERT_TRUE(call(far, [&](FileSystem& files) { return make_file(files, below, "filler", room--, 'x'); }));
    ASSERT_EQ(append(far, handle, 1), Errc::over_quota);
    if (remover == &near) wait(1s);
    run(*remover, [&](FileSystem& files) { return files.unlink(below, "filler"); });
    ASSERT_EQ(append(far, handle, 1), Errc::ok) << room;
  }
}

TEST_F(QuotaGrants, DirtyDataFromBeforeTheQuotaCounts) {
  const auto handle = open_for_caching(file);
  wait(700ms);
  ASSERT_EQ(time_of([&] { append(far, handle, 5000); }), 0s);
  set_quota(dir, 6006);
  wait(400ms);
  expect_room(far, handle, 1000);
}

TEST_F(QuotaGrants, TheRestOfAnAppendStaysReservedUntilItsFileIsClosed) {
  const auto ours = create(far, "ours"), theirs = create(near, "theirs");
  ASSERT_EQ(append(far, ours, 5000, 50'000), Errc::ok);
  EXPECT_EQ(append(near, theirs, 50'000), Errc::over_quota);
  run(far, [&](FileSystem& files) { return files.close(ours, 1); });
  expect_room(near, theirs, kLimit - 5000);
}

TEST_F(QuotaGrants, ACopyThatDoesNotFitFallsBackToWrites) {
  const auto source = create(far, "source"), target = create(far, "target");
  ASSERT_EQ(append(far, source, kCopied), Errc::ok);
  EXPECT_EQ(call(far, [&](FileSystem& files) { return files.copy(source, 0, target, 0, kCopied); }).code(),
            Errc::not_supported);
  expect_room(far, target, kLimit - kCopied);
}

TEST_F(QuotaGrants, APrepaidAppendCoversNoOtherAndEndsWithItsHandle) {
  const auto ours = create(far, "ours"), theirs = create(near, "theirs");
  EXPECT_EQ(append(far, ours, kLimit + 1, kRestUnknown), Errc::over_quota);
  ASSERT_EQ(append(far, ours, 5000, 1000), Errc::ok);
  EXPECT_EQ(append(far, ours, kLimit), Errc::over_quota);
  ASSERT_EQ(append(far, ours, 5000, 50'000), Errc::ok);
  close(far, ours);
  expect_room(near, theirs, kLimit - 10'000);
}

TEST_F(QuotaGrants, OfTwoSteadyWritersAddUpToAnOuterLimit) {
  set_quota(dir, kLimit / 2 + 6, 9);
  wait(1s);
  const auto ours = create(far, "ours"), theirs = create(near, "theirs");
  int writes = 0, names = 0;
  for (int i = 0; i < 70; ++i) {
    writes += (i % 7 < 4 ? append(far, ours, 1000) : append(near, theirs, 1000)) == Errc::ok ? 1 : 0;
    wait(20ms);
  }
  for (int i = 0; i < 8; ++i) names += mknod(i % 2 == 0 ? far : near, {limited_, fresh_name()}) ? 1 : 0;
  EXPECT_EQ(writes, 50);
  EXPECT_EQ(names, 4) << "beside five that were there";
}

TEST_F(QuotaGrants, FollowALowerLimitOfFilesAlsoUnderANewLeader) {
  for (const bool restarts : {false, true}) {
    set_quota(limited_, kLimit, 1000);
    create(far, fresh_name());
    wait(1s);
    if (restarts) far.cut_off();
    if (restarts) restart_nodes();
    set_quota(limited_, kLimit, 1);
    network().heal();
    wait(restarts ? 3s : 1s);
    EXPECT_EQ(mknod(far, {limited_, fresh_name()}).code(), Errc::over_quota) << restarts;
  }
}

TEST_F(QuotaGrants, CoverDirtyDataThatCannotBeStored) {
  const auto theirs = create(near, "theirs"), ours = create(far, "ours");
  hold([](const wire::Request& request) { return request.has_put_block(); }, Errc::disk_full);
  ASSERT_EQ(append(far, ours, 30'000), Errc::ok);
  const auto allocate = [&](FileSystem& files) { return files.allocate(theirs, 0, 70'001, Allocate::keep); };
  EXPECT_LT(time_of([&] { EXPECT_EQ(outcome(near, allocate), Errc::over_quota); }), 26s);
  let_pass();
  expect_room(near, theirs, 70'000);
}

TEST_F(QuotaGrants, OfAnIdleMountAreReturnedAndTakenAgain) {
  const auto ours = create(far, "ours"), theirs = create(near, "theirs");
  wait(11s);
  far.cut_off();
  EXPECT_LT(time_of([&] { EXPECT_EQ(append(near, theirs, kLimit - 5000), Errc::ok); }), 2s);
  reconnect();
  ASSERT_EQ(append(far, ours, 1), Errc::ok);
  EXPECT_LT(time_of([&] { expect_room(near, theirs, 4999); }), 2s);
}

TEST_F(QuotaGrants, OfOthersAreWaitedForAfterALongOutage) {
  const auto ours = create(far, "ours");
  ASSERT_EQ(append(far, ours, 5000), Errc::ok);
  far.cut_off();
  Errc code{};
  start(far, code,
        [&](FileSystem& files) { return files.append(ours, 0, Bytes::take(std::string(kLimit - 5000, 'x'))); });
  wait(30s);
  create(near, "theirs");
  reconnect();
  EXPECT_EQ(code, Errc::ok);
}

TEST_F(QuotaGrants, DfShowsOwnChangesInAnotherArcAlsoAfterItCouldNotSettleThem) {
  const auto below = subdirectory_in_other_arc();
  ASSERT_TRUE(call(far, [&](FileSystem& files) { return make_file(files, below, "file", 1000, 'x'); }));
  hold([](const wire::Request& request) { return request.query().query().has_settle(); }, Errc::invalid);
  EXPECT_TRUE(df(far, limited_).starts_with("100000 bytes"));
  EXPECT_GT(held, 0);
  let_pass();
  EXPECT_EQ(df(far, limited_), "100000 bytes, 99000 unused, 99000 free; 2 inodes, 8 free");
}

TEST_F(QuotaGrants, AreNotNeededByTheWorkerOfAMirror) {
  files_of(near).work_for_mirror();
  EXPECT_EQ(append(near, create(near, "copy"), kLimit + 1), Errc::ok);
}

}  // namespace
}  // namespace chordfs
