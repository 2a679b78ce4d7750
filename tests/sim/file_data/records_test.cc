// What an inode records of earlier changes and appends, and a mount of its delegated locks.
#include <gtest/gtest.h>

#include "fuse/fs/core/inode/open_file.h"
#include "proto/tree/data/appends.h"
#include "proto/tree/data/change_counters.h"
#include "tools/sim/world/rng.h"

namespace chordfs {
namespace {

TEST(ChangeCounters, NameTheLastChangeOfEachFieldByAnyOtherSession) {
  constexpr std::uint64_t kSessions = 20;
  Rng rng(1);
  wire::Inode inode;
  inode.set_counted_from(1);
  std::array<std::array<std::uint64_t, tree::field::kCount>, kSessions> by_others{};
  for (std::uint64_t version = 2; version < 200; ++version) {
    const auto author = rng.below(version < 100 ? 3 : kSessions);
    const auto fields = tree::Fields(rng.next()) & tree::Fields(rng.next());
    inode.mutable_attr()->set_version(version);
    tree::count_change(inode, author, fields);
    ASSERT_LE(inode.counters_size(), 2 * tree::field::kCount);
    for (std::uint64_t session = 0; session < kSessions; ++session) {
      for (std::size_t index = 0; index < fields.size(); ++index) {
        auto& last = by_others[session][index];
        if (fields[index] && session != author) last = version;
        ASSERT_FALSE(tree::changed_by_others(inode, session, last)[index]);
        if (last > 0) ASSERT_TRUE(tree::changed_by_others(inode, session, last - 1)[index]);
      }
      ASSERT_EQ(tree::base_version(inode, session), std::max<std::uint64_t>(1, std::ranges::max(by_others[session])));
    }
  }
}

TEST(ChangeCounters, CountEachFieldOfACommitAndNothingOfACompaction) {
  namespace field = tree::field;
  const std::vector<std::pair<field::Index, void (*)(wire::Commit&)>> changes{
      {field::kContents, [](auto& commit) { commit.set_size_at_least(1); }},
      {field::kContents, [](auto& commit) { commit.add_extents(); }},
      {field::kMtime, [](auto& commit) { commit.set_mtime(4); }},
      {field::kMtime, [](auto& commit) { commit.set_mtime(6); }},
      {field::kMode, [](auto& commit) { commit.set_mode(0); }},
      {field::kUid, [](auto& commit) { commit.set_uid(0); }},
      {field::kGid, [](auto& commit) { commit.set_gid(0); }}};
  wire::Attr before;
  before.set_mtime(5);
  for (const auto& [index, change] : changes) {
    wire::Step step;
    auto& commit = *step.mutable_commit();
    commit.add_extents();
    commit.set_copies(1);
    commit.set_mtime(5);
    EXPECT_TRUE(tree::fields_set_by(step, before).none());
    change(commit);
    EXPECT_EQ(tree::fields_set_by(step, before), tree::Fields().set(index));
  }
}

TEST(LastAppends, OfTheLatest16SessionsAreKnownHoweverBusyOneIs) {
  using enum tree::EarlierAttempt;
  wire::Inode inode;
  // The identifier of each append is the version that it makes.
  const auto append = [&](std::uint64_t session) {
    inode.mutable_attr()->set_version(inode.attr().version() + 1);
    tree::remember_append({}, inode, session, inode.attr().version());
  };
  const auto find = [&](std::uint64_t id, std::uint64_t after, bool is_repeated = true) {
    wire::Commit commit;
    commit.mutable_append()->set_id(id);
    commit.mutable_append()->set_after(after);
    commit.mutable_append()->set_is_repeated(is_repeated);
    return tree::find_append({}, inode, commit);
  };
  for (std::uint64_t i = 1; i < 50; ++i) append(std::min<std::uint64_t>(i, 16));
  for (std::uint64_t oldest = 1; oldest < 3; ++oldest) {
    EXPECT_EQ(find(oldest, oldest - 1), applied);
    append(16 + oldest);
    EXPECT_EQ(find(oldest, oldest - 1), forgotten);
    EXPECT_EQ(find(99, oldest), not_applied);
    EXPECT_EQ(find(99, 0, false), not_applied);
  }
}

TEST(LockMemos, KeepTheTypeOfTheDelegationAndEachHandle) {
  for (const auto type : {wire::FileLock::SHARED, wire::FileLock::EXCLUSIVE}) {
    std::vector<char> memory(3 * fs::kSlabBytes);
    fs::Memos memos(memory);
    std::size_t owners = 0, inherited_owners = 0;
    fs::InodeLocks locks(owners);
    locks.keep_memos(memos, 7);
    locks.keep(1, type);
    wire::FileLock lock;
    lock.set_type(wire::FileLock::SHARED);
    for (const auto& file : {fs::OpenFile{.handle = 1}, fs::OpenFile{.handle = 2}}) locks.lock_here(lock, &file);
    auto copy = memory;
    fs::Memos inherited(copy);
    fs::InodeLocks next(inherited_owners);
    auto all = inherited.inherit(memo::Head::kLockOwner);
    std::ranges::partition(all, [](const auto& one) { return one.head().lock_owner().kind() == wire::FileLock::KEPT; });
    for (auto& one : all) {
      EXPECT_EQ(one.head().lock_owner().handles_size(), 2);
      next.inherit(std::move(one), {1, 2});
    }
    EXPECT_EQ(inherited_owners, 2U);
    EXPECT_EQ(next.keeps_only_shared(), type == wire::FileLock::SHARED);
  }
}

}  // namespace
}  // namespace chordfs
