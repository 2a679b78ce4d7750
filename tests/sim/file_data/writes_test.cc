// A write that has succeeded is stored once or reported as lost, and one that has failed is never stored.
#include "proto/wire/limits.h"
#include "tests/sim/file_data/scripted_mount.h"

namespace chordfs {
namespace {

using FileWrites = ScriptedTest;

TEST_F(FileWrites, AppendsAndOverwritesKeepTheirPlaces) {
  leave_dirty(0, "O");
  if (!try_write(3, "e", Placing::at_end)) ASSERT_EQ(append("e"), Errc::ok);
  ASSERT_TRUE(try_write(0, "r", Placing::at_end));
  if (!try_write(1, "L")) ASSERT_EQ(write(1, "L"), Errc::ok);
  expect_contents("OLder");
}

TEST_F(FileWrites, ASynchronousOneIsStoredOrDroppedWithoutTheDirtyDataBeforeIt) {
  std::string expected = "old";
  delegate();
  for (const bool appends : {false, true}) {
    const auto add = [&](const std::string& bytes, Source how) {
      const auto code = appends ? append(bytes, how) : write(expected.size(), bytes, how);
      if (code == Errc::ok) expected += bytes;
      return code;
    };
    ASSERT_EQ(add("sync", Source::synchronous_call), Errc::ok);
    EXPECT_EQ(stored(), expected);
    ASSERT_EQ(add("dirty", Source::call), Errc::ok);
    ASSERT_NE(stored(), expected);
    fail("put_block", Errc::disk_full);
    EXPECT_EQ(add(std::string(17 * kUnit, 'x'), Source::synchronous_call), Errc::disk_full);
    heal();
    expect_contents(expected);
  }
}

TEST_F(FileWrites, ASynchronousAppendStaysInOnePieceWhileItsPartsAreStored) {
  const auto part = [&](std::uint64_t rest) {
    return run(files.append(handle, 3, Bytes::copy(unit + unit), rest, 0, Source::synchronous_call)).code();
  };
  delegate();
  client.put_takes = 3s;  // A commit waits 2 s for the next part.
  ASSERT_EQ(part(2 * kUnit), Errc::ok);
  world.run_for(100ms);
  ASSERT_EQ(other.attr(file).size(), 3U) << "another mount could append behind the first part";
  ASSERT_EQ(part(0), Errc::ok);
  EXPECT_TRUE(stored() == "old" + unit + unit + unit + unit);
}

TEST_F(FileWrites, ThatWaitTogetherFailTogetherAndLeaveThePageCache) {
  ASSERT_TRUE(run(files.open(file)).value().unchanged);
  fail("put_block", Errc::disk_full);
  int failed = 0;
  const auto write_unit = [&](std::uint64_t at) -> awaitable<void> {
    if (!co_await files.write(handle, at * kUnit, Bytes::copy(unit))) ++failed;
  };
  for (std::uint64_t at = 0; at < 3; ++at) world.spawn("write", write_unit(at));
  world.run_for(500ms);
  EXPECT_EQ(failed, 3);
  heal();
  EXPECT_FALSE(run(files.open(file)).value().unchanged);
  expect_contents("old");
}

TEST_F(FileWrites, OfAKilledProgramAreNotCached) {
  constexpr CallNumber kCall = 7;
  delegate();
  for (const std::string_view kind : {"write", "append", "chmod", "copy", "setxattr"}) {
    const auto killed = [&]() -> awaitable<void> {
      files.abandon(kCall);
      if (kind == "write") EXPECT_FALSE(co_await files.write(handle, 0, Bytes::copy("new"), kCall));
      if (kind == "append") EXPECT_FALSE(co_await files.append(handle, 3, Bytes::copy("new"), 0, kCall));
      if (kind == "chmod") EXPECT_FALSE(co_await files.set_attributes(file, {.mode = 0600}, kCall));
      if (kind == "copy") EXPECT_FALSE(co_await files.copy(source, 0, handle, 0, kUnit));
      if (kind == "setxattr") EXPECT_FALSE(co_await files.set_xattr(file, "user.a", "", SetXattr::any, kCall));
    };
    run(files.serve(kCall, killed()));
  }
  expect_contents("old");
  EXPECT_EQ(other.attr(file).mode(), 0644U);
}

TEST_F(FileWrites, AnAppendWhoseAnswerIsLostHappensOnceAndHidesNoLaterOne) {
  std::string expected = "old";
  delegate();
  for (const auto& record : {std::string("small"), unit}) {
    ASSERT_EQ(append(record), Errc::ok);
    client.loses_answer = true;
    ASSERT_EQ(fsync(), Errc::unavailable);
    ASSERT_TRUE(stored() == (expected += record));
    ASSERT_EQ(append("later"), Errc::ok);
    EXPECT_EQ(fsync(), Errc::ok);
    expect_contents(expected += "later");
  }
}

TEST_F(FileWrites, AnAppendDoesNotOverwriteAFailedOneThatWasApplied) {
  delegate();
  client.loses_answer = true;
  ASSERT_EQ(append("first", Source::synchronous_call), Errc::unavailable);
  ASSERT_EQ(stored(), "oldfirst");
  ASSERT_EQ(append("2"), Errc::ok);
  expect_contents("oldfirst2");
}

TEST_F(FileWrites, AnAppendThatLandsElsewhereInvalidatesThePageCache) {
  delegate();
  ASSERT_EQ(append("x"), Errc::ok);
  connect_kernel();
  EXPECT_EQ(invalidations, 1) << "an earlier worker may have left pages";
  std::uint64_t end = 4;
  for (const bool is_direct : {false, true}) {
    if (is_direct) files.note_direct_io(handle);
    for (const int error : {-1, 0, 1}) {
      invalidations = 0;
      EXPECT_TRUE(try_write(end++ + error, "x", Placing::at_end));
      EXPECT_EQ(invalidations > 0, is_direct ? error > 0 : error != 0) << is_direct << error;
    }
  }
  revoke_delegation();
  ASSERT_TRUE(run(write_elsewhere(3, "-")));
  invalidations = 0;
  world.run_for(2s);
  EXPECT_EQ(invalidations, 1);
  expect_contents("old-xxxxxxx");
}

TEST_F(FileWrites, APackedBlockOutlastsALostAnswer) {
  std::string expected = "old";
  while (other.attr(file).loose() <= kLooseMax) {
    ASSERT_EQ(write(expected.size(), unit.substr(0, 16'000), Source::synchronous_call), Errc::ok);
    expected += unit.substr(0, 16'000);
  }
  client.loses_answer = true;
  ASSERT_EQ(write(0, "old", Source::synchronous_call), Errc::unavailable);
  ASSERT_LT(other.attr(file).loose(), kUnit);
  run(files.release(handle));
  world.run_for(1s);
  EXPECT_TRUE(stored() == expected);
}

TEST(BlockHolders, ThatAreFullOrDownFailNoWriteWhileOthersHaveRoom) {
  for (const auto code : {Errc::disk_full, Errc::unavailable}) {
    ScriptedMount mount;
    mount.client.next_holders_error = code;
    EXPECT_EQ(mount.write(0, mount.unit), Errc::ok);
    mount.expect_contents(mount.unit);
  }
}

TEST(BlockHolders, ThatAreFullOrDownFailNoCopyWhileOthersHaveRoom) {
  for (const auto code : {Errc::disk_full, Errc::unavailable})
    for (const bool is_packed : {false, true}) {
      ScriptedMount mount;
      if (is_packed) mount.source = mount.open(mount.save("large", mount.unit + mount.unit));
      mount.client.next_holders_error = code;
      EXPECT_EQ(mount.copy().value_or(0), ScriptedMount::kUnit);
      mount.expect_contents(mount.unit);
    }
}

TEST(BlockHolders, ThatRefuseAtOnceAreAwaitedUntilTheTimeout) {
  for (const auto timeout : {Duration(10s), kNoTimeout}) {
    ScriptedMount mount;
    mount.client.set_timeout(timeout);
    mount.fail("put_block", Errc::unavailable);
    const auto copied = mount.start(mount.files.copy(mount.source, 0, mount.handle, 0, ScriptedMount::kUnit));
    EXPECT_TRUE(mount.run(mount.pause(9s)));
    EXPECT_EQ(*copied, Errc::cancelled);
    EXPECT_TRUE(mount.client.has_outage()) << "signals end a wait only in an outage";
    EXPECT_TRUE(mount.run(mount.pause(3s)));
    mount.heal();
    EXPECT_TRUE(mount.run(mount.pause(2s)));
    EXPECT_EQ(*copied, timeout == kNoTimeout ? Errc::ok : Errc::unavailable);
    EXPECT_FALSE(mount.client.has_outage());
  }
}

TEST_F(FileWrites, AFullCacheOnAFullRingGivesEnospcEvenOnAHardMount) {
  delegate();
  client.set_timeout(kNoTimeout);
  fail("put_block", Errc::disk_full);
  const auto began = world.now();
  std::uint64_t cached = 0;
  // Pages of a mapping do not fail for the errors of earlier uploads.
  while (cached < kCacheBytesMin && write(cached, unit, Source::mapping) == Errc::ok) cached += kUnit;
  EXPECT_GT(cached, kCacheBytesMin / 4);
  EXPECT_LT(cached, kCacheBytesMin / 2);
  handle = open(file);
  EXPECT_FALSE(try_write(cached, unit));
  EXPECT_EQ(write(cached, unit), Errc::disk_full);
  handle = open(save("log", ""));
  EXPECT_EQ(append("x"), Errc::disk_full);
  EXPECT_LT(world.now() - began, 60s);
}

TEST(BackgroundErrors, FailTheNextChangeOnceUnlessTheMountWaitsForTheRing) {
  const ScriptedMount::Calls calls{
      {"write", [](auto& mount) { return mount.try_write(0, "x") ? Errc::ok : mount.write(0, "x"); }},
      {"append", [](auto& mount) { return mount.append("x"); }},
      {"copy", [](auto& mount) { return mount.copy().code(); }}};
  for (const auto& [name, call] : calls)
    for (const auto code : {Errc::disk_full, Errc::unavailable})
      for (const auto timeout : {0s, 60s}) {
        SCOPED_TRACE(testing::Message() << name << ", " << name_of(code) << ", " << timeout.count());
        ScriptedMount mount;
        mount.leave_dirty(0, mount.unit);
        mount.fail("put_block", code);
        mount.world.run_for(1500ms);
        mount.heal();
        mount.client.set_timeout(timeout);
        EXPECT_EQ(call(mount), code == Errc::unavailable && timeout > 0s ? Errc::ok : code);
        EXPECT_EQ(call(mount), Errc::ok);
        EXPECT_EQ(mount.fsync(), Errc::ok);
      }
}

TEST(BackgroundErrors, EitherKeepTheDataOrAreReportedEverywhere) {
  const std::map<Errc, bool> is_final{
      {Errc::bad_handle, true}, {Errc::not_found, true},    {Errc::invalid, true},  {Errc::file_too_large, true},
      {Errc::disk_full, false}, {Errc::unavailable, false}, {Errc::io_error, false}};
  for (const auto& [code, is_lost] : is_final) {
    SCOPED_TRACE(name_of(code));
    ScriptedMount mount;
    const auto second = mount.open(mount.file);
    mount.leave_dirty(0, "new");
    mount.fail("transact", code);
    mount.world.run_for(1500ms);
    mount.heal();
    mount.world.run_for(10s);
    EXPECT_EQ(mount.stored(), is_lost ? "old" : "new");
    EXPECT_TRUE(mount.run(mount.files.close(mount.open(mount.file), 1))) << "it was opened after the loss";
    for (const bool fails : {is_lost, false}) {
      EXPECT_EQ(mount.fsync() != Errc::ok, fails);
      EXPECT_EQ(mount.write(3, "er", Source::synchronous_call), Errc::ok);
      EXPECT_EQ(!mount.run(mount.files.close(second, 1)), fails);
      EXPECT_EQ(!mount.run(mount.files.sync_directory(mount.dir)), fails);
      EXPECT_EQ(!mount.run(mount.files.sync_all()), fails);
    }
  }
}

TEST_F(FileWrites, ARefusedPageIsReportedAlthoughLaterOnesAreStored) {
  ASSERT_EQ(write(kFileBytesMax, "x", Source::mapping), Errc::file_too_large);
  EXPECT_EQ(write(0, "new", Source::mapping), Errc::ok);
  EXPECT_EQ(stored(), "new");
  EXPECT_FALSE(run(files.close(handle, 1)));
  EXPECT_FALSE(run(files.sync_all()));
}

TEST_F(FileWrites, APageWithoutSpaceYieldsOnlyToLaterWritesOfOthers) {
  for (const bool is_later : {false, true}) {
    ScriptedMount mount;
    mount.leased.end_lease();
    if (!is_later) ASSERT_TRUE(mount.run(mount.write_elsewhere(0, "other")));
    mount.fail("put_block", Errc::disk_full);
    EXPECT_EQ(mount.write(0, unit, Source::mapping), Errc::ok);
    if (is_later) ASSERT_TRUE(mount.run(mount.write_elsewhere(0, "other")));
    mount.heal();
    std::ignore = mount.fsync();
    EXPECT_TRUE(mount.stored() == (is_later ? "other" : unit)) << is_later;
  }
}

TEST_F(FileWrites, WhoseCommitTimesOutDoNotHideAnotherHostsTruncation) {
  leave_dirty(0, "dirty data");
  revoke_delegation();
  leased.end_lease();
  ASSERT_TRUE(run(resize_elsewhere(1)));
  client.arc_down = local.arc_of_ino(file);
  EXPECT_EQ(run(files.get_attributes(file)).code(), Errc::unavailable);
  EXPECT_EQ(run(files.lookup(dir, "file")).code(), Errc::unavailable);
  client.arc_down.reset();
  EXPECT_EQ(run(files.get_attributes(file)).value().size(), 1U);
}

TEST_F(FileWrites, OutlastTheFailedCloseOfAnotherDescriptor) {
  leave_dirty(0, unit);
  const auto second = open(file);
  fail("put_block", Errc::disk_full);
  EXPECT_EQ(run(files.close(second, 1)).code(), Errc::disk_full);
  run(files.release(second));
  heal();
  expect_contents(unit);
  EXPECT_TRUE(run(files.sync_all()));
}

/// The trash may give the file back, and another host may have it open.
TEST_F(FileWrites, ToAnUnlinkedFileAreReportedOnceIfTheyAreLost) {
  ASSERT_TRUE(run(files.unlink(dir, "file")));
  leave_dirty(0, unit);
  fail("put_block", Errc::disk_full);
  run(files.release(handle));
  EXPECT_EQ(run(files.sync_all()).code(), Errc::io_error);
  EXPECT_TRUE(run(files.sync_all()));
}

TEST_F(FileWrites, EachSyncFailsIfTheNodesCannotSync) {
  client.synced = Error{Errc::unavailable, "injected"};
  EXPECT_EQ(fsync(), Errc::unavailable);
  EXPECT_EQ(run(files.sync_directory(dir)).code(), Errc::unavailable);
  EXPECT_EQ(run(files.sync_all()).code(), Errc::unavailable);
}

TEST_F(FileWrites, WaitWhileTheTrashGivesWayAlsoWithAFullCache) {
  delegate();
  client.purges_trash = true;
  fail("put_block", Errc::disk_full);
  const auto began = world.now();
  world.after(28s, [this] { heal(); });
  for (std::uint64_t at = 0; at < kCacheBytesMin / 2; at += kUnit) ASSERT_EQ(write(at, unit), Errc::ok);
  EXPECT_GE(world.now() - began, 28s);
  EXPECT_EQ(fsync(), Errc::ok);
}

TEST_F(FileWrites, WaitOnlyOnceForATrashThatFreesNothing) {
  client.purges_trash = true;
  fail("put_block", Errc::disk_full);
  const auto began = world.now();
  world.after(40s, [this] { heal(); });
  for (int i = 0; i < 2; ++i) EXPECT_EQ(write(0, unit, Source::synchronous_call), Errc::disk_full);
  EXPECT_GE(world.now() - began, 30s);
  world.run_for(31s);
  expect_contents("old");
  fail("put_block", Errc::disk_full);
  world.after(5s, [this] { heal(); });
  EXPECT_EQ(write(0, unit, Source::synchronous_call), Errc::ok) << "a later shortage is waited for again";
}

TEST(FullCache, FailsAWriteAsUnavailableAtTheTimeoutOrAfter10SOnASoftMount) {
  for (const auto timeout : {0s, 60s}) {
    ScriptedMount mount;
    mount.fail("put_block", Errc::disk_full);
    ASSERT_EQ(mount.write(0, mount.unit), Errc::disk_full) << "this shortage must be forgotten";
    mount.delegate();
    mount.client.set_timeout(timeout);
    mount.fail("put_block", Errc::unavailable);
    ASSERT_EQ(mount.write(0, std::string(kCacheBytesMin / 2, 'x')), Errc::ok);
    // This file has no failed upload to report.
    mount.handle = mount.open(mount.save("log", ""));
    for (const bool appends : {false, true}) {
      const auto began = mount.world.now();
      EXPECT_EQ(appends ? mount.append("x") : mount.write(0, "x"), Errc::unavailable);
      EXPECT_EQ(mount.world.now() - began, std::max(timeout, 10s));
    }
    mount.world.after(3s, [&] { mount.heal(); });
    EXPECT_EQ(mount.append("y"), Errc::ok);
    EXPECT_EQ(mount.read(), "y");
    EXPECT_TRUE(mount.run(mount.files.sync_all()));
  }
}

TEST_F(FileWrites, WaitForAFullCacheAsLongAsBlocksAreStored) {
  delegate();
  client.put_takes = 7s;
  ASSERT_EQ(write(0, std::string(9U << 20, 'x')), Errc::ok);
  const auto began = world.now();
  EXPECT_EQ(write(0, "y"), Errc::ok);
  EXPECT_GT(world.now() - began, 10s);
}

TEST_F(FileWrites, AnAppendOfTwoFifthsOfTheCacheStaysInOnePieceOnASlowLink) {
  const auto parts = kCacheBytesMin / 5 * 2 / kUnit;
  delegate();
  client.put_takes = 3s;
  const auto version = other.attr(file).version();
  for (auto left = parts; left-- > 0;) ASSERT_TRUE(run(files.append(handle, 0, Bytes::copy(unit), left * kUnit)));
  EXPECT_EQ(fsync(), Errc::ok);
  EXPECT_EQ(other.attr(file).size(), 3 + parts * kUnit);
  EXPECT_EQ(other.attr(file).version(), version + 1);
}

TEST_F(FileWrites, NoCommitWaitsForTheRestOfAnAppendThatHasFailed) {
  ASSERT_EQ(set({.size = kFileBytesMax - 1}), Errc::ok);
  ASSERT_TRUE(run(files.append(handle, 0, Bytes::copy("a"), 2)));
  ASSERT_FALSE(run(files.append(handle, 0, Bytes::copy("b"), 1)));
  const auto began = world.now();
  EXPECT_EQ(fsync(), Errc::ok);
  EXPECT_EQ(world.now(), began);
}

TEST(SynchronousWrite, ThatFailsDoesNotTakeAConcurrentCachedOneAlong) {
  for (const auto placing : {Placing::at_offset, Placing::at_end}) {
    ScriptedMount mount;
    mount.delegate();
    mount.step_in_after(0, [&](std::string_view) -> awaitable<Result<void>> {
      EXPECT_TRUE(mount.try_write(4, "B", placing));
      co_return Error{Errc::disk_full, "injected"};
    });
    EXPECT_EQ(placing == Placing::at_end ? mount.append("A", Source::synchronous_call)
                                         : mount.write(3, "A", Source::synchronous_call),
              Errc::disk_full);
    mount.expect_contents("oldAB");
  }
}

TEST_F(FileWrites, ThatAreKilledDuringTheirUploadAreNotCommittedAndFailNoLaterOne) {
  client.put_takes = 100ms;
  const auto killed = [&]() -> awaitable<void> { EXPECT_FALSE(co_await files.write(handle, 0, Bytes::copy(unit), 7)); };
  world.spawn("write", files.serve(7, killed()));
  world.run_for(10ms);
  files.abandon(7);
  EXPECT_EQ(write(0, "O"), Errc::ok);
  world.run_for(1s);
  expect_contents("Old");
}

TEST(RepeatedAppend, DoesNotUndoATruncationThatFollowedItsFirstAttempt) {
  for (const auto size : {std::uint64_t{5}, ScriptedMount::kUnit}) {
    ScriptedMount mount;
    mount.delegate();
    ASSERT_EQ(mount.append(std::string(size, 'x')), Errc::ok);
    mount.client.loses_answer = true;
    ASSERT_EQ(mount.fsync(), Errc::unavailable);
    mount.revoke_delegation();
    mount.save("file", "rotated");
    EXPECT_EQ(mount.fsync(), Errc::ok);
    mount.expect_contents("rotated");
  }
}

TEST(UnansweredResize, NeitherLosesNorMisplacesDirtyData) {
  for (const auto& [appends, is_delivered] : {std::pair(true, false), {true, true}, {false, true}}) {
    SCOPED_TRACE(is_delivered);
    ScriptedMount mount;
    mount.delegate();
    ASSERT_EQ(appends ? mount.append("x") : mount.write(3, "x"), Errc::ok);
    ASSERT_EQ(mount.stored(), "old");
    mount.client.loses_answer = is_delivered;
    if (!is_delivered) mount.fail("transact", Errc::unavailable);
    ASSERT_EQ(mount.set({.size = 0}), Errc::unavailable);
    if (!is_delivered) mount.ring.expire(mount.local.session());
    mount.heal();
    mount.world.run_for(5s);
    EXPECT_EQ(mount.stored(), "oldx");
  }
}

TEST(UnansweredResize, IsSeenByTheNextAppend) {
  const ScriptedMount::Calls calls{{"truncate", [](auto& mount) { return mount.set({.size = 0}); }},
                                   {"fallocate", [](auto& mount) { return mount.allocate(0, 9, Allocate::extend); }},
                                   {"copy", [](auto& mount) { return mount.copy().code(); }}};
  for (const auto& [name, call] : calls) {
    SCOPED_TRACE(name);
    ScriptedMount mount;
    mount.delegate();
    mount.client.loses_answer = true;
    ASSERT_EQ(call(mount), Errc::unavailable);
    const auto applied = mount.stored();
    ASSERT_NE(applied.size(), 3U);
    EXPECT_EQ(mount.append("x"), Errc::ok);
    EXPECT_EQ(mount.fsync(), Errc::ok);
    mount.expect_contents(applied + "x");
  }
}

}  // namespace
}  // namespace chordfs
