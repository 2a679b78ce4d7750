#include "fuse/fs/core/inode/inode_locks.h"

#include <gtest/gtest.h>

#include "fuse/fs/core/inode/open_file.h"

namespace chordfs::fs {

namespace {
using Answer = InodeLocks::Answer;
constexpr LockOwner kProgram{wire::FileLock::RECORD, 1}, kOther{wire::FileLock::RECORD, 2};

wire::FileLock lock(LockOwner owner, std::uint64_t start, std::uint64_t end,
                    wire::FileLock::Type type = wire::FileLock::EXCLUSIVE) {
  wire::FileLock lock;
  lock.set_kind(owner.kind);
  lock.set_owner(owner.number);
  lock.set_type(type);
  lock.set_start(start);
  lock.set_end(end);
  return lock;
}

class InodeLocksTest : public ::testing::Test {
 protected:
  std::size_t owners = 0;
  InodeLocks locks{owners};
  OpenFile first{.handle = 1, .ahead = ReadAhead()}, second{.handle = 2, .ahead = ReadAhead()};
};

TEST_F(InodeLocksTest, ARefusalLeavesNothingBehind) {
  locks.asks(kProgram, &first);
  EXPECT_TRUE(locks.may_have(kProgram));
  EXPECT_EQ(owners, 1);
  locks.asked(kProgram, Answer::refused);
  EXPECT_TRUE(locks.none());
  EXPECT_EQ(owners, 0);
}

TEST_F(InodeLocksTest, WithoutAnAnswerTheOwnerMayHaveIt) {
  locks.asks(kProgram, &first);
  locks.asked(kProgram, Answer::granted_perhaps);
  EXPECT_TRUE(locks.was_granted(kProgram));
  locks.asks(kProgram, &first);
  locks.asked(kProgram, Answer::refused);
  EXPECT_TRUE(locks.was_granted(kProgram)) << "refused was the second lock only";
}

TEST_F(InodeLocksTest, ARefusalWaitsForWhatElseTheOwnerAsks) {
  locks.asks(kProgram, &first);
  locks.asks(kProgram, &first);
  locks.asked(kProgram, Answer::refused);
  EXPECT_TRUE(locks.may_have(kProgram));
  locks.asked(kProgram, Answer::granted_perhaps);
  EXPECT_TRUE(locks.was_granted(kProgram));
}

TEST_F(InodeLocksTest, AnUnlockDoesNotForgetWhatAnotherThreadAsksFor) {
  for (const bool is_granted_first : {false, true}) {
    locks.asks(kProgram, &first);
    const auto grants = locks.grants();
    if (is_granted_first) locks.asked(kProgram, Answer::granted_perhaps);
    locks.released(kProgram, grants);
    if (!is_granted_first) locks.asked(kProgram, Answer::granted_perhaps);
    EXPECT_TRUE(locks.was_granted(kProgram));
    locks.released(kProgram, locks.grants());
    EXPECT_TRUE(locks.none());
  }
}

TEST_F(InodeLocksTest, TheLastHandleLeavesItsOwners) {
  for (const auto* handle : {&first, &second}) {
    locks.asks(kProgram, handle);
    locks.asked(kProgram, Answer::granted_perhaps);
  }
  locks.asks(kOther, &second);
  EXPECT_EQ(locks.closed(&first), std::vector<LockOwner>());
  EXPECT_EQ(locks.closed(&second), (std::vector<LockOwner>{kProgram, kOther}));
}

TEST_F(InodeLocksTest, ASessionTakesWhatWasGrantedAndLeavesWhoAsks) {
  locks.asks(kProgram, &first);
  locks.asked(kProgram, Answer::granted_perhaps);
  locks.asks(kOther, &first);
  EXPECT_TRUE(locks.lose_all(0));
  EXPECT_FALSE(locks.may_have(kProgram));
  EXPECT_TRUE(locks.may_have(kOther));
  EXPECT_EQ(owners, 1);
  EXPECT_FALSE(locks.lose_all(0)) << "the other has only asked";
}

TEST_F(InodeLocksTest, KeepingWithoutLocksIsNoLoss) {
  locks.asks(kKeeper, &first);
  locks.asked(kKeeper, Answer::granted_perhaps);
  locks.keep(7);
  EXPECT_FALSE(locks.lose_all(0));
  EXPECT_TRUE(locks.none());
  EXPECT_EQ(locks.kept(), nullptr);
}

TEST_F(InodeLocksTest, KeptOnesGoWithTheirLastRange) {
  EXPECT_FALSE(locks.unlock_here(lock(kProgram, 0, 9, wire::FileLock::NONE))) << "the arc has them";
  locks.keep(7);
  locks.lock_here(lock(kProgram, 0, 9), &first);
  EXPECT_TRUE(locks.was_granted(kProgram));
  EXPECT_TRUE(locks.may_have(kKeeper)) << "the last close has to hand over what is kept";
  EXPECT_TRUE(locks.unlock_here(lock(kProgram, 0, 4, wire::FileLock::NONE)));
  EXPECT_TRUE(locks.may_have(kProgram));
  EXPECT_TRUE(locks.unlock_here(lock(kProgram, 5, 9, wire::FileLock::NONE)));
  EXPECT_FALSE(locks.may_have(kProgram));
  EXPECT_TRUE(locks.may_have(kKeeper));
}

TEST_F(InodeLocksTest, HandedOverTheyStayWithTheirOwners) {
  locks.keep(7);
  locks.lock_here(lock(kProgram, 0, 9), &first);
  locks.handed_over();
  EXPECT_EQ(locks.kept(), nullptr);
  EXPECT_FALSE(locks.may_have(kKeeper));
  EXPECT_TRUE(locks.was_granted(kProgram)) << "the arc has the lock for it";
}
}  // namespace

}  // namespace chordfs::fs
