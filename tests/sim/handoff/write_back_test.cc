// Dirty data, the journal and unreported losses outlast the worker.
#include "tests/sim/handoff/supervised.h"

namespace chordfs {
namespace {

TEST_F(RestartWithDirsync, DirtyDataKeepsItsOrderItsAttributesAndItsMtime) {
  const auto handle = open_as_writer();
  cut_off();
  std::string expected(1'100'000, 'a');
  ASSERT_EQ(pwrite(handle, expected), Errc::ok);
  ASSERT_EQ(pwrite(handle, "bbb", 1), Errc::ok);
  ASSERT_EQ(pwrite(handle, "c", 2), Errc::ok);
  const auto before = syscall([&] { return files().set_attributes(file, {.mode = 0400, .uid = 7}, number); }).value();
  kill_worker();
  wait(1s);
  network().heal();
  restart();
  EXPECT_TRUE(read(near) == expected.replace(1, 3, "bcb"));
  EXPECT_EQ(stat().mode(), 0400U);
  EXPECT_EQ(stat().uid(), 7U);
  EXPECT_EQ(stat().mtime(), before.mtime());
}

TEST_F(RestartWithDirsync, AnotherMountSeesInheritedDirtyDataAtOnce) {
  const auto handle = open_as_writer();
  ASSERT_EQ(time_of([&] { pwrite(handle, "dirty"); }), 0s);
  restart();
  EXPECT_EQ(read(near), "dirty");
}

TEST_F(RestartWithDirsync, ARepeatedLinkShowsTheSizeOfDirtyData) {
  const auto handle = open_as_writer();
  const auto linked = begin([&] { return files().link(file, dir, "second", number); });
  ASSERT_TRUE(runs_to_its_end());
  ASSERT_TRUE(files().try_write(handle, 0, Bytes::copy("dirty"), Placing::at_offset));
  restart();
  answer();
  EXPECT_EQ(linked->value().size(), 5U);
}

TEST_F(RestartWithDirsync, DirtyAppendsFollowThoseOfAnotherHost) {
  const auto handle = open_as_writer();
  ASSERT_EQ(time_of([&] { append(handle, "mine"); }), 0s);
  kill_worker();
  write(near, "111 theirs ");
  restart();
  EXPECT_EQ(fsync(handle), Errc::ok);
  EXPECT_EQ(read(near), "111 theirs mine");
}

TEST_F(RestartWithDirsync, AnAppendWhoseCommitGotNoAnswerStandsOnce) {
  for (const auto outage : {100ms, 20'000ms})
    for (const bool is_shared : {false, true}) {
      SCOPED_TRACE(testing::Message() << outage.count() << " ms, shared: " << is_shared);
      enter_new_directory();
      const auto handle = open_as_writer();
      lose_replies();
      ASSERT_EQ(append(handle, "A"), Errc::ok);
      begin([&] { return files().flush(handle); });
      wait(10ms);
      ASSERT_TRUE(files().try_write(handle, 4, Bytes::copy("B"), Placing::at_end));
      wait(outage);
      restart();
      ASSERT_EQ(read(near), "111A");
      if (is_shared) ASSERT_EQ(pwrite(near, open(near, file), "111A-"), Errc::ok);
      reconnect();
      answer();
      EXPECT_EQ(read(near), is_shared ? "111A-B" : "111AB");
    }
}

TEST_F(RestartWithDirsync, TheFailedLastPartOfAnAppendStaysDropped) {
  const auto handle = open_as_writer();
  const auto part = [&](const char* bytes, std::uint64_t rest) {
    return syscall(
        [&] { return files().append(handle, 3, Bytes::copy(bytes), rest, number, Source::synchronous_call); });
  };
  cut_off();
  ASSERT_TRUE(part("A", 1));
  ASSERT_FALSE(part("B", 0));
  restart();
  reconnect();
  EXPECT_EQ(read(near), "111A");
}

class RestartAfterConflict : public RestartWithDirsync {
 protected:
  void SetUp() override {
    handle_ = open_as_writer();
    ASSERT_EQ(time_of([&] { pwrite(handle_, "old"); }), 0s);
    kill_worker();
    write(near, "theirs");
    restart();
    wait(5s);
    restart();
  }
  Handle handle_ = 0;
};

TEST_F(RestartAfterConflict, OnlyOldDescriptorsAreFenced) {
  const auto fresh = open(file);
  restart();
  EXPECT_EQ(pwrite(handle_, "old"), Errc::io_error);
  EXPECT_EQ(pread(handle_), "io_error");
  EXPECT_EQ(pread(fresh), "theirs");
}

TEST_F(RestartAfterConflict, EachSyncReportsItOnceThoughItsAnswerIsLost) {
  release(handle_);
  restart();
  const auto fresh = open(file);
  for (const bool is_reported : {false, true}) {
    EXPECT_EQ(repeated([&] { return files().sync(fresh, file, number); }).has_value(), is_reported);
    EXPECT_EQ(repeated([&] { return files().sync_directory(dir, number); }).has_value(), is_reported);
    EXPECT_EQ(repeated([&] { return files().sync_all(number); }).has_value(), is_reported);
    restart();
  }
}

TEST_F(RestartAfterConflict, TheFirstRenameOverAnotherFileFails) {
  release(handle_);
  EXPECT_EQ(rename("file", "new"), Errc::io_error);
  restart();
  EXPECT_EQ(rename("file", "new"), Errc::ok);
}

TEST_F(RestartAfterConflict, TheFirstRenameFailsThoughItsAnswerIsLost) {
  release(handle_);
  EXPECT_FALSE(repeated([&] { return files().rename(dir, "file", dir, "new", Rename::plain, {}, number); }));
  EXPECT_EQ(read(near, "new"), "222");
}

TEST_F(Restart, TheJournalIsAppliedOnceAndInOrderWithTheBlocksOfClosedFiles) {
  for (const bool has_arrived : {false, true})
    for (const std::size_t bytes : {5U, 200'000U}) {
      SCOPED_TRACE(testing::Message() << bytes << " bytes, arrived: " << has_arrived);
      enter_new_directory();
      has_arrived ? lose_replies() : cut_off();
      ASSERT_EQ(rename("file", "backup"), Errc::ok);
      store("temporary", bytes);
      wait(10ms);
      ASSERT_EQ(rename("temporary", "file"), Errc::ok);
      restart();
      network().heal();
      EXPECT_EQ(sync(), Errc::ok);
      EXPECT_EQ(read(near, "backup"), "111");
      EXPECT_TRUE(read(near) == std::string(bytes, 'x'));
    }
}

TEST_F(Restart, AConflictCostsOneChangeOfABatchAtWhicheverStepItsReplayIsInterrupted) {
  for (int step = 0;; ++step) {
    SCOPED_TRACE(step);
    enter_new_directory();
    cut_off();
    for (const auto* name : {"before", "contested", "after"}) store(name, 1);
    wait(30ms);
    kill_worker();
    make(near, dir, "contested");
    network().heal();
    start_worker();
    const auto before = restarts();
    kill_worker_at(step);
    EXPECT_TRUE(syscall([&] { return files().flush_journal(); }));
    kill_worker_at({});
    EXPECT_NE(sync(), Errc::ok);
    EXPECT_EQ(read(near, "before") + "," + read(near, "contested") + "," + read(near, "after"), "x,,x");
    if (restarts() > before) continue;
    EXPECT_GT(step, 10);
    break;
  }
}

TEST_F(Restart, EveryMountSeesTheInheritedJournalAlsoIfTheNextWorkerHasNoWriteBack) {
  for (const std::string reader : {"other", "same", "same with dirsync"}) {
    SCOPED_TRACE(reader);
    enter_new_directory();
    cut_off();
    store("first");
    wait(10ms);
    store("cached");
    kill_worker();
    network().heal();
    if (reader.ends_with("dirsync")) mode = Mode::dirsync;
    start_worker();
    EXPECT_TRUE(reader == "other" ? lookup(near, dir, "cached")
                                  : syscall([&] { return files().lookup(dir, "cached"); }));
  }
}

void cut_power_of_nodes(Supervised& bed) {
  for (auto* node : bed.ring.members()) node->power_off();
  bed.wait(1s);
  for (RingWorld::Index node = 0; node < bed.ring.node_count(); ++node) bed.ring.restart(node);
  bed.wait(10s);
}

// A power cut keeps a random part of what was not synced, so one seed would prove little.
TEST(RestartOnARelaxedRing, WhatTheLastWorkerWroteIsSyncedOrItsLossIsReported) {
  int losses = 0;
  for (unsigned seed = 1; seed <= 12; ++seed) {
    SCOPED_TRACE(seed);
    const bool syncs = seed % 2 == 0;
    Supervised bed(Supervised::Mode::dirsync, {.seed = seed, .arc_bits = 0, .replicas = 1, .relaxed = true});
    ASSERT_TRUE(bed.syscall([&] { return rewrite(bed.files(), bed.file, "unstable"); }));
    const auto changed = bed.syscall([&] { return bed.files().set_attributes(kRootIno, {.mode = 0700}); });
    ASSERT_TRUE(changed);
    bed.restart();
    if (syncs) ASSERT_EQ(bed.sync(), Errc::ok);
    cut_power_of_nodes(bed);
    if (bed.read(bed.near) == "unstable") continue;
    ++losses;
    EXPECT_FALSE(syncs);
    EXPECT_FALSE(bed.syscall([&] { return bed.files().sync_directory(changed->ino(), bed.number); }));
    EXPECT_EQ(bed.fsync(bed.open(bed.file)), Errc::io_error);
    EXPECT_EQ(bed.rename("file", "new"), Errc::io_error);
  }
  EXPECT_GT(losses, 0);
}

TEST_F(RestartWithDirsync, AMappedPageWhoseCommitHasFailedIsNoConflictWithEarlierWrites) {
  const auto handle = open(file);
  write(near, "333");
  ASSERT_EQ(sync(near), Errc::ok);
  ASSERT_EQ(pread(handle), "333");
  network().options().refuse = [](const SimHost&, const Request& request) {
    return request.header.has_put_block() ? Error{Errc::io_error, "refused"} : Result<void>();
  };
  const auto pages = Bytes::take(std::string(256U << 10, 'M'));
  ASSERT_TRUE(syscall([&] { return files().write(handle, 0, pages, number, Source::mapping); }));
  ASSERT_EQ(stat().size(), 3U);
  kill_worker();
  network().options().refuse = {};
  start_worker();
  fsync(handle);
  EXPECT_EQ(stat().size(), pages.size());
}

TEST_F(RestartWithDirsync, TheRestOfASplitCommitStaysDirty) {
  constexpr std::uint64_t kPieces = 1100, kStride = 100;
  const auto handle = open_as_writer();
  for (std::uint64_t i = 1; i <= kPieces; ++i)
    ASSERT_TRUE(files().try_write(handle, i * kStride, Bytes::copy("x"), Placing::at_offset));
  // A second commit that is on its way would be sent again, so the worker dies during the first.
  int extents = 0;
  network().options().refuse = [&](const SimHost&, const Request& request) {
    for (const auto& part : request.header.transaction().transaction().parts())
      for (const auto& step : part.steps()) extents += step.commit().extents_size();
    return Result<void>();
  };
  EXPECT_TRUE(ring.world().run_until([&] { return extents > 0; }, 5s));
  network().options().refuse = {};
  ASSERT_LT(static_cast<std::uint64_t>(extents), kPieces);
  restart();
  EXPECT_EQ(fsync(handle), Errc::ok);
  EXPECT_EQ(stat().size(), kPieces * kStride + 1);
}

TEST_F(RestartWithDirsync, DirtyDataThatWasTruncatedDoesNotComeBack) {
  for (int step = 0;; ++step) {
    enter_new_directory();
    const auto handle = open_as_writer();
    ASSERT_EQ(time_of([&] { pwrite(handle, "dirty"); }), 0s);
    const auto before = restarts();
    kill_worker_at(step);
    ASSERT_TRUE(syscall([&] { return files().set_attributes(file, {.size = 0}, number); }));
    kill_worker_at({});
    EXPECT_EQ(fsync(handle), Errc::ok);
    EXPECT_EQ(read(near), "") << step;
    if (restarts() > before) continue;
    EXPECT_GT(step, 2);
    break;
  }
}

}  // namespace
}  // namespace chordfs
