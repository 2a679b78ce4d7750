// The arc's lock records at their limits, and at a revocation.
#include <cstdint>
#include <string>

#include "proto/state/memory_records.h"
#include "proto/tree/lifetime/file_locks.h"
#include "proto/tree/records/keys.h"
#include "tests/sim/coherence/lock_bed.h"

namespace chordfs {
namespace {

class LockRecords : public testing::Test {
 protected:
  Errc set(std::uint64_t session, Ino ino, const wire::FileLock& lock, std::uint32_t level = kLevelCurrent) {
    wire::SetLock step;
    step.set_ino(ino);
    *step.mutable_lock() = lock;
    const auto outcome = tree::set_file_lock(records_, level, session, step);
    return outcome ? Errc::ok : static_cast<Errc>(outcome.error().error());
  }

  MemoryRecords records_;
};

TEST_F(LockRecords, AtTheLimitMayMergeAndShrinkButNotSplit) {
  for (const std::uint32_t level : {kLevelFirst, kLevelCurrent}) {
    const Ino ino = level;
    for (const auto start : {0U, 20U}) ASSERT_EQ(set(1, ino, posix_lock(kWrlck, start, start + 9), level), Errc::ok);
    if (level == kLevelFirst) {
      const std::string value(records_.get(tree::file_lock_key(ino, wire::FileLock::RECORD, 1, 1, 20)).value());
      for (std::uint64_t owner = 3; owner < 16'384; ++owner)
        records_.put(tree::file_lock_key(ino, wire::FileLock::RECORD, 2, owner, 29), value);
    } else {
      std::string count;
      append_u64(count, 65'535);
      records_.put(tree::locking_session_key(1, ino), count);
    }
    EXPECT_EQ(set(1, ino, Bed::byte_lock(40), level), Errc::ok);
    for (const auto& more : {posix_lock(kRdlck, 50, 50, 2), Bed::byte_lock(5, kUnlck), Bed::byte_lock(0, kRdlck)})
      EXPECT_EQ(set(1, ino, more, level), Errc::no_locks);
    for (const auto& lock : {Bed::byte_lock(0, kUnlck), posix_lock(kWrlck, 10, 19), Bed::byte_lock(50)})
      EXPECT_EQ(set(1, ino, lock, level), Errc::ok);
  }
}

TEST_F(LockRecords, OfEachKindAndFormatAreRevokedAndListedByFileAndSession) {
  auto mapped = Bed::byte_lock(9);
  mapped.set_mapped(true);
  for (const Ino ino : {10U, 11U, 12U}) {
    ASSERT_EQ(set(1, ino, Bed::byte_lock(0), kLevelFirst), Errc::ok);
    for (const auto& lock : {bsd_lock(kRdlck), mapped}) ASSERT_EQ(set(1, ino, lock), Errc::ok);
  }
  for (const Ino ino : {10U, 11U, 12U}) {
    wire::RevokeLocks revocation;
    revocation.set_session(1);
    revocation.set_ino(ino);
    if (ino != 11) tree::revoke_file_locks(records_, revocation);
    for (const auto& lock : {posix_lock(kWrlck), bsd_lock(kWrlck)})
      EXPECT_EQ(set(2, ino, lock), ino == 11 ? Errc::would_block : Errc::ok);
  }
  EXPECT_EQ(tree::list_revocations(records_, 1).revocations_size(), 2);
  EXPECT_EQ(tree::list_revocations(records_, 2).revocations_size(), 0);
}

TEST_F(LockRecords, OfOtherSessionsOutlastARevocation) {
  for (const std::uint64_t session : {1U, 2U})
    for (const auto& lock : {posix_lock(kRdlck), bsd_lock(kRdlck)}) ASSERT_EQ(set(session, 10, lock), Errc::ok);
  wire::RevokeLocks revocation;
  revocation.set_session(1);
  revocation.set_ino(10);
  tree::revoke_file_locks(records_, revocation);
  for (const auto& lock : {posix_lock(kWrlck), bsd_lock(kWrlck)}) {
    EXPECT_EQ(set(3, 10, lock), Errc::would_block);
    EXPECT_EQ(set(2, 10, lock), Errc::ok);
  }
}

}  // namespace
}  // namespace chordfs
