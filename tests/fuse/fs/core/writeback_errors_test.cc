#include "fuse/fs/core/writeback_errors.h"

#include <gtest/gtest.h>

#include "tests/local_client.h"
#include "tools/sim/world/world.h"

namespace chordfs::fs {
namespace {

class WritebackErrorsTest : public testing::Test {
 protected:
  static constexpr Ino kFile = 7, kParent = 8, kOther = 9;

  void SetUp() override { tasks.stop(); }
  static JournalLoss lost_write() {
    return {.error = {Errc::overtaken, "conflict"},
            .arc = 0,
            .changed = {kFile},
            .directories = {kParent},
            .written = {kFile}};
  }
  Errc sync(Ino ino, OpenFile* file = nullptr) { return errors.check(ino, file, errors.cursor()).code(); }

  World world{1};
  LocalRing ring;
  LocalClient client{world.runtime(), ring};
  TaskGroup tasks{world.runtime()};
  std::vector<char> memory = std::vector<char>(3 * kSlabBytes);
  Memos memos{memory};
  Outcomes outcomes{memos};
  InodeTable inodes{1};
  DirtyData dirty{memos, outcomes, inodes};
  WritebackErrors errors{client, tasks, memos, inodes, dirty};
};

TEST_F(WritebackErrorsTest, TheFileItsDirectoryAndTheMountEachReportALossOnce) {
  errors.record(lost_write());
  for (const auto ino : {kFile, kParent}) {
    EXPECT_EQ(sync(ino), Errc::overtaken);
    EXPECT_EQ(sync(ino), Errc::ok);
  }
  EXPECT_EQ(sync(kOther), Errc::ok);
  EXPECT_FALSE(errors.check_mount());
  EXPECT_TRUE(errors.check_mount());
}

TEST_F(WritebackErrorsTest, TheLast100000LossesAreRemembered) {
  Memos none;
  WritebackErrors many(client, tasks, none, inodes, dirty);
  JournalLoss loss{.error = {Errc::overtaken, "conflict"}, .arc = 0};
  for (Ino ino = 1; ino <= 100'001; ++ino) loss.changed.insert(ino);
  many.record(loss);
  EXPECT_TRUE(many.check(1, nullptr, many.cursor()));
  EXPECT_FALSE(many.check(2, nullptr, many.cursor()));
  EXPECT_FALSE(many.check_mount());
}

TEST_F(WritebackErrorsTest, TheNextProcessReportsTheCauseOfALoss) {
  errors.record({.error = {Errc::disk_full, "full"}, .arc = 0, .changed = {kFile}});
  auto copy = memory;
  Memos inherited(copy);
  WritebackErrors next(client, tasks, inherited, inodes, dirty);
  next.inherit();
  EXPECT_EQ(next.check(kFile, nullptr, next.cursor()).code(), Errc::disk_full);
}

TEST_F(WritebackErrorsTest, TheNextProcessRepeatsAReportThatWasNotAnswered) {
  constexpr CallNumber kCall = 5;
  errors.record(lost_write());
  EXPECT_FALSE(errors.check(kFile, nullptr, errors.cursor(), kCall));
  EXPECT_FALSE(errors.check_mount(kCall));
  for (const bool is_answered : {false, true}) {
    if (is_answered) errors.answered(kCall);
    auto copy = memory;
    Memos inherited(copy);
    WritebackErrors next(client, tasks, inherited, inodes, dirty);
    next.inherit();
    EXPECT_EQ(next.check(kFile, nullptr, next.cursor()).has_value(), is_answered);
    EXPECT_EQ(next.check_mount().has_value(), is_answered);
  }
}

TEST_F(WritebackErrorsTest, FencesAndUnreportedLossesSurviveEveryRestart) {
  enum Event { fence, failed_write, conflict, rollback, restart };
  const std::vector<std::vector<Event>> histories{{fence},
                                                  {conflict},
                                                  {failed_write},
                                                  {rollback},
                                                  {fence, fence},
                                                  {fence, failed_write},
                                                  {fence, restart, failed_write},
                                                  {fence, restart, fence}};
  for (auto history : histories) {
    SCOPED_TRACE(testing::PrintToString(history));
    history.insert(history.end(), 3, restart);
    std::vector<char> left(memory.size());
    std::vector<std::uint64_t> handles;  // One is opened before each event, in this epoch.
    std::size_t fenced = 0;
    for (auto event = history.begin(); event != history.end(); ++event) {
      auto copy = left;
      Memos inherited(copy);
      InodeTable table{1};
      const auto inode = table.insert(kFile, false), other = table.insert(kOther, false);
      inode->attr.set_parent(kParent);
      WritebackErrors worker(client, tasks, inherited, table, dirty);
      worker.inherit();
      for (handles.push_back(worker.epoch()); *event != restart; ++event) {
        auto loss = lost_write();
        if (*event == rollback) loss.cause = LossCause::rollback;
        if (*event == fence) worker.fence(*inode, "its lock is lost");
        if (*event == failed_write) worker.record(*inode, loss.error);
        if (*event == conflict || *event == rollback) worker.record(loss);
        if (*event == fence || *event == conflict) fenced = handles.size();
        handles.push_back(worker.epoch());
      }
      left = copy;

      for (std::size_t i = 0; i < handles.size(); ++i) {
        EXPECT_EQ((OpenFile{.inode = inode, .epoch = handles[i]}.usable().code()),
                  i < fenced ? Errc::io_error : Errc::ok)
            << i;
        EXPECT_TRUE((OpenFile{.inode = other, .epoch = handles[i]}.usable()));
      }
      EXPECT_FALSE(OpenFile{.inode = inode}.take_error());
      EXPECT_FALSE(worker.check(kParent, nullptr, worker.cursor()));
      EXPECT_TRUE(worker.check(kOther, nullptr, worker.cursor()));
      EXPECT_FALSE(worker.check_mount());
    }
  }
}

TEST_F(WritebackErrorsTest, OnlyLostContentsKeepAFileFromReplacingAnother) {
  const auto inode = inodes.insert(kFile, false);
  wire::Transaction rename;
  auto& insert = *rename.add_parts()->add_steps()->mutable_insert();
  insert.set_ino(kFile);
  insert.set_expected(kOther);
  errors.record(*inode, {Errc::disk_full, "full"});
  EXPECT_EQ(errors.check_replacing(rename).code(), Errc::io_error);
  errors.fence(*inode, "its lock is lost", LossCause::lock_revoked);
  EXPECT_TRUE(errors.check_replacing(rename));
  errors.record({.error = {Errc::io_error, "power cut"}, .arc = 0, .changed = {kFile}, .cause = LossCause::rollback});
  EXPECT_TRUE(errors.check_replacing(rename));
}

TEST_F(WritebackErrorsTest, EachHandleReportsALossOnce) {
  const auto inode = inodes.insert(kFile, false);
  OpenFile first{.inode = inode}, second{.inode = inode};
  errors.record(*inode, {Errc::disk_full, "full"});
  for (auto* file : {&first, &second}) {
    EXPECT_EQ(sync(kFile, file), Errc::disk_full);
    EXPECT_EQ(sync(kFile, file), Errc::ok);
  }
}

TEST_F(WritebackErrorsTest, TheEndOfTheSessionFailsOnlyTheSyncsThatWereWaiting) {
  const auto waiting = errors.cursor();
  errors.record({.error = {Errc::session_closed, "expired"}, .changed = {kFile}});
  EXPECT_EQ(errors.check(kOther, nullptr, waiting).code(), Errc::session_closed);
  EXPECT_EQ(sync(kOther), Errc::ok);
}

TEST_F(WritebackErrorsTest, PagesOfLostDataAreNotKeptAtTheNextOpen) {
  for (const bool is_open : {false, true}) {
    auto inode = inodes.insert(kFile, false);
    inode->pages.seen_at(5);
    inodes.erase(*inode);
    if (is_open) inode = inodes.insert(kFile, false);
    errors.record(lost_write());
    if (is_open) inodes.erase(*inode);
    EXPECT_FALSE(inodes.insert(kFile, false)->pages.seen_at(5)) << is_open;
  }
}

TEST_F(WritebackErrorsTest, LostContentsAreRecordedForTheNextProcessUntilARenameReportsThem) {
  const auto recorded = [&] {
    auto copy = memory;
    Memos next(copy);
    return next.inherit(memo::Head::kIncomplete).size();
  };
  wire::Transaction rename;
  auto& insert = *rename.add_parts()->add_steps()->mutable_insert();
  insert.set_ino(kFile);
  insert.set_expected(kOther);

  errors.record(lost_write());
  EXPECT_EQ(recorded(), 1U);
  EXPECT_EQ(errors.check_replacing(rename).code(), Errc::io_error);
  EXPECT_EQ(recorded(), 0U);
  EXPECT_TRUE(errors.check_replacing(rename));
}

}  // namespace
}  // namespace chordfs::fs
