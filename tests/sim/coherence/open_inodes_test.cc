// What a mount makes of an open inode's state, at moments that are too brief to meet on a ring.
#include <memory>
#include <optional>
#include <string>
#include <tuple>
#include <vector>

#include "fuse/fs/core/core.h"
#include "fuse/fs/core/transactions.h"
#include "fuse/fs/locks/pending_releases.h"
#include "tests/fuse/fs/leased_client.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class OpenInode : public BedTest {
 protected:
  void SetUp() override { core_.tasks.stop(); }
  wire::Attr at_version(std::uint64_t version) const {
    wire::Attr attr;
    attr.set_ino(file);
    attr.set_version(version);
    attr.set_size(version);
    return attr;
  }

  LeasedClient client_{files_of(far).client()};
  fs::Memos memos_;
  fs::Core core_{client_, fs::CacheSizes(1U << 26), memos_};
  std::shared_ptr<fs::InodeState> inode_ = core_.inodes.insert(file, false);
};

TEST_F(OpenInode, CachesNoWriteUnderADelegationThatMayHaveEnded) {
  for (const bool is_open : {false, true})
    for (const std::string event : {"nothing", "other writer", "recall", "lapse", "later change"}) {
      auto attr = at_version(inode_->attr.version());
      attr.set_writer(client_.last_session() + (event == "other writer" ? 1 : 0));
      const auto asked = is_open ? core_.writers.begin_request(*inode_) : core_.writers.begin_request();
      if (event == "recall") {
        core_.answers.forget(file);
        inode_->writer.recalled();
        inode_->writer.given_back();
      } else if (event == "lapse") {
        wait(600ms);
        client_.begin_lease();
      } else if (event == "later change") {
        core_.attrs.update(at_version(attr.version() + 1));
      }
      core_.writers.note_writer(*inode_, attr, asked);
      EXPECT_EQ(core_.writers.may_write_behind(*inode_), event == "nothing") << event << ", open: " << is_open;
    }
}

TEST_F(OpenInode, DoesNotShrinkByAnAnswerThatCrossesItsCommitOrItsClose) {
  for (const auto version : {5U, 4U}) core_.attrs.update(at_version(version));
  EXPECT_EQ(core_.attrs.with_dirty_data(at_version(4)).size(), 5U);
  for (const auto version : {4U, 5U})
    for (const std::string how : {"lookup", "stat", "readdirplus"}) {
      const auto before = core_.attrs.closes();
      core_.attrs.note_closed(*inode_);
      wire::QueryAnswer answer;
      answer.add_entries();
      if (how == "lookup") *answer.mutable_attr() = at_version(version);
      if (how == "stat") *answer.mutable_inode()->mutable_attr() = at_version(version);
      if (how == "readdirplus") *answer.add_entries()->mutable_attr() = at_version(version);
      EXPECT_EQ(core_.attrs.predates_close(answer, before), version == 4) << how;
      EXPECT_FALSE(core_.attrs.predates_close(answer, core_.attrs.closes()));
    }
}

TEST_F(OpenInode, ShowsItsOwnAccessUntilALaterAccessOrChange) {
  core_.attrs.note_access(file, 20);
  for (const auto& [atime, ctime, shown] : {std::tuple(1, 10, 20), {30, 10, 30}, {1, 30, 1}}) {
    auto attr = at_version(1);
    attr.set_atime(atime);
    attr.set_ctime(ctime);
    EXPECT_EQ(core_.attrs.with_dirty_data(attr).atime(), shown);
  }
}

TEST_F(OpenInode, ShowsEachDirtyAttribute) {
  auto attr = at_version(10);
  attr.set_uid(7);
  attr.set_gid(8);
  attr.set_atime(9);
  attr.set_unwritten(10);
  wire::SetAttr zeros;
  zeros.set_uid(0);
  zeros.set_gid(0);
  zeros.set_atime(0);
  inode_->writing.write(0, "abc", {});
  inode_->writing.set(zeros, {});
  attr = core_.attrs.with_dirty_data(attr);
  EXPECT_EQ(std::tuple(attr.uid(), attr.gid(), attr.atime()), std::tuple(0U, 0U, 0));
  EXPECT_EQ(std::tuple(attr.size(), attr.allocated(), attr.unwritten()), std::tuple(10U, 3U, 7U));
}

TEST_F(OpenInode, ForgetsWhatADirectoryPassesOnWhenItGetsADefaultAcl) {
  auto attr = at_version(1);
  attr.set_type(wire::FILE_DIRECTORY);
  for (const bool has_acl : {false, true}) {
    attr.set_default_acl(has_acl);
    core_.attrs.update(attr);
    EXPECT_EQ(core_.attrs.directory(file) == nullptr, has_acl);
  }
}

TEST_F(OpenInode, ReportsLostContentsToFsyncAndToTheFirstRenameThatReplaces) {
  inode_->attr.set_parent(dir);
  for (const std::string how : {"timeout", "conflict", "fence"}) {
    SCOPED_TRACE(how);
    if (how == "timeout") core_.errors.record(*inode_, {Errc::unavailable, "no majority"});
    if (how == "conflict") core_.errors.record_conflict(*inode_);
    if (how == "fence") {
      inode_->writing.write(0, "abc", {});
      core_.dirty.recount(*inode_);
      core_.errors.fence(*inode_, "its lock is lost");
      EXPECT_EQ(core_.dirty.bytes(), 0U);
    }
    for (const auto ino : {file, dir})
      EXPECT_EQ(core_.errors.check(ino, nullptr, core_.errors.cursor()).code(), Errc::io_error);
    wire::Transaction across_arcs;
    across_arcs.add_parts();
    auto& insert = *across_arcs.add_parts()->add_steps()->mutable_insert();
    insert.set_ino(file);
    EXPECT_TRUE(core_.errors.check_after_rollback(across_arcs, 0));
    insert.set_expected(10);
    EXPECT_FALSE(core_.errors.check_after_rollback(across_arcs, 0));
  }
}

TEST_F(OpenInode, LosesALockOnceThoughItsOwnerWaitsForAnother) {
  const fs::OpenFile handle{.inode = inode_};
  const fs::LockOwner owner{wire::FileLock::RECORD, 1};
  for (int i = 0; i < 2; ++i) inode_->locks.asks(owner, &handle);
  inode_->locks.asked(owner, fs::InodeLocks::Answer::granted_perhaps);
  EXPECT_TRUE(inode_->locks.lose_all(1));
  EXPECT_FALSE(inode_->locks.lose_all(0));
}

TEST_F(OpenInode, RepeatsAnUnansweredAppendAsItWasAlsoAfterARestart) {
  std::vector<char> memory(3 * fs::kSlabBytes);
  fs::Memos kept(memory);
  const auto send = [&](fs::Appending& appending, std::uint64_t number) {
    auto known = at_version(number);
    known.set_alone_since(number);
    wire::Commit commit;
    commit.set_size_at_least(9);
    appending.place(commit, 5, known);
    appending.identify(commit, number, known, kept);
    return commit;
  };
  fs::Appending first;
  auto expected = send(first, 5);
  EXPECT_EQ(expected.append().after(), 5U);
  first.unanswered(expected);
  expected.mutable_append()->set_is_repeated(true);
  auto copy = memory;
  fs::Memos inherited(copy);
  fs::Appending restarted;
  restarted.inherit(std::move(inherited.inherit(memo::Head::kAppend).at(0)));
  for (auto* appending : {&first, &restarted}) {
    EXPECT_EQ(appending->unanswered_end(), 9U);
    auto commit = expected;
    commit.clear_append();
    appending->place(commit, 5, at_version(6));
    appending->identify(commit, 6, at_version(6), memos_);
    EXPECT_EQ(commit.SerializeAsString(), expected.SerializeAsString());
    appending->committed();
    EXPECT_FALSE(appending->unanswered_end());
    EXPECT_EQ(send(*appending, 7).append().id(), 7U);
  }
}

TEST(PendingRelease, IsAwaitedForASecondAtMostAndOnlyByLaterRequestsForItsFile) {
  World world{1};
  fs::PendingReleases releases(world.runtime());
  const auto waited = [&](std::optional<Ino> ino) {
    const auto began = world.now();
    world.run(releases.drain(ino));
    return (world.now() - began) / 1ms;
  };
  for (const auto ino : {std::optional<Ino>(), std::optional<Ino>(7)}) {
    std::optional<fs::PendingReleases::Release> release(std::in_place, releases, 7);
    EXPECT_EQ(waited(8), 0);
    world.after(100ms, [&] { release.emplace(releases, 7); });
    EXPECT_EQ(waited(ino), 100);
    EXPECT_EQ(waited(ino), 1000);
    EXPECT_EQ(waited(ino), 0);
  }
}

TEST(StepsOfManyFiles, AreSplitIntoTransactionsThatTheirArcsTake) {
  using Sizes = std::vector<std::pair<ArcNumber, int>>;
  Sizes sizes;
  for (const auto& one : fs::transactions_of({{1, std::vector<wire::Step>(129)}, {2, std::vector<wire::Step>(2)}}))
    sizes.emplace_back(one.parts(0).arc(), one.parts(0).steps_size());
  EXPECT_EQ(sizes, (Sizes{{1, 128}, {1, 1}, {2, 2}}));
}

}  // namespace
}  // namespace chordfs
