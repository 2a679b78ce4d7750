// A directory that is split over several arcs behaves like any other.
#include "daemon/node/transactions/partition_repair.h"
#include "fuse/fs/core/transactions.h"
#include "proto/wire/posix/names.h"
#include "proto/wire/steps.h"
#include "tests/sim/namespace/name_bed.h"

namespace chordfs {
namespace {

class Splits : public NameTest {
 protected:
  static RingWorldOptions options() {
    static const auto kFound = with_lone_leader({.arc_bits = 2, .entries_max = 8});
    return kFound;
  }
  Splits() : NameTest(options()) { set_dirsync(); }
  void grow() {
    for (int i = 0; i < 30; ++i) make(near, dir, fresh_name());
    wait(2s);
  }
  /// Returns a free name outside of the inode's arc, or an empty one.
  std::string remote_name() {
    wire::Query query;
    query.mutable_lookup()->set_dir(dir);
    for (int i = 0; i < 50; ++i) {
      query.mutable_lookup()->set_name(fresh_name());
      const auto found =
          call(near, [&](FileSystem& files) { return files.client().query(files.client().arc_of_ino(dir), query); });
      if (found.code() == Errc::elsewhere) return query.lookup().name();
    }
    return {};
  }
};

TEST_F(Splits, AnyCallMayBeTheFirstToMeetOne) {
  grow();
  for (const std::string how : {"create", "link", "rename"}) {
    Visitor host(ring);
    const Place place{dir, remote_name()};
    if (how == "create") EXPECT_TRUE(mknod(host, place));
    if (how == "link") EXPECT_EQ(link(host, file, place), Errc::ok);
    if (how == "rename") EXPECT_EQ(move(host, {dir, "new"}, place), Errc::ok);
    EXPECT_NE(ino_at(near, place), 0U) << how;
    host.unmount();
  }
}

TEST_F(Splits, LinksAndTimesReachTheInodeAfterAnErrorOrARestart) {
  grow();
  for (const bool restarts : {false, true}) {
    SCOPED_TRACE(restarts);
    // Without this, the next name could cause a split, which also tells the inode.
    for (const auto& [name, entry] : readdir(near, dir))
      if (entry.type == wire::FILE_REGULAR) unlink(near, name);
    wait(2s);
    const auto before = getattr(far, dir).value();
    hold([](const wire::Request& request) { return request.operation().operation().has_execute(); }, Errc::disk_full);
    make(near, dir, remote_name(), kNewDirectory);
    wait(2s);
    ASSERT_EQ(getattr(far, dir).value().nlink(), before.nlink());
    if (restarts) restart_nodes();
    let_pass();
    wait(5s);
    const auto after = getattr(far, dir).value();
    EXPECT_EQ(after.nlink(), before.nlink() + 1);
    EXPECT_GT(after.mtime(), before.mtime());
    EXPECT_GT(after.ctime(), before.ctime());
  }
}

TEST_F(Splits, OneThatFailedIsTriedAgain) {
  hold([](const wire::Request& request) { return request.operation().operation().has_prepare(); }, Errc::disk_full);
  grow();
  ASSERT_EQ(remote_name(), "");
  let_pass();
  grow();
  EXPECT_NE(remote_name(), "");
  EXPECT_EQ(readdir(far, dir).size(), 62U);
}

TEST_F(Splits, TheDirectoryAndAllItsFilesComeBackFromTheTrash) {
  const auto restore_all = [&](Ino parent) {
    run(far, [&](FileSystem& files) -> awaitable<Result<void>> {
      CO_TRY(const auto all, co_await list_removed(files.client(), parent));
      for (const auto& removed : all) CO_TRY_VOID(co_await files.restore(removed, parent, removed.what.name()));
      CO_TRY(const auto left, co_await list_removed(files.client(), parent));
      EXPECT_TRUE(left.empty());
      co_return Result<void>();
    });
  };
  grow();
  ASSERT_NE(remote_name(), "");
  for (const auto& [name, entry] : readdir(near, dir)) unlink(near, name);
  ASSERT_EQ(rmdir(near, {kRootIno, "dir"}), Errc::ok);
  restore_all(kRootIno);
  restore_all(dir);
  wait(30s);
  EXPECT_EQ(readdir(near, dir).size(), 32U);
  EXPECT_EQ(getattr(near, dir).value().nlink(), 2U);
  EXPECT_EQ(read(near), "111");
}

TEST_F(Splits, ARestoredDirectoryIsSplitAndRemovedAgain) {
  for (const int entries : {40, 10}) {
    for (int i = 0; i < entries; ++i) make(near, dir, fresh_name());
    wait(2s);
    EXPECT_TRUE(getxattr(far, dir, "user.chordfs.location").contains(" partitions in ")) << entries;
    for (const auto& [name, entry] : readdir(near, dir)) unlink(near, name);
    ASSERT_EQ(rmdir(near, {kRootIno, "dir"}), Errc::ok) << entries;
    const auto removed = call(near, [](FileSystem& files) { return list_removed(files.client(), kRootIno); }).value();
    run(near, [&](FileSystem& files) { return files.restore(removed.at(0), kRootIno, "dir"); });
  }
}

TEST_F(Splits, APartitionThatReplacesALostOneIsImmutableToo) {
  wire::Step step;
  const auto take_step = [&] {
    return call(near, [&](FileSystem& files) {
      return files.client().transact(fs::transaction_of(files.client(), dir, step));
    });
  };
  step.mutable_partition_directory()->set_dir(dir);
  ASSERT_TRUE(take_step());
  setattr(far, dir, {.flags = kFlagImmutable});
  auto& split = *step.mutable_split_partition();
  split.set_dir(dir);
  split.set_end(kNameHashMax);
  while (arc_of_partition(ring.map(), dir, split.at()) == arc_of_partition(ring.map(), dir, 0))
    split.set_at(split.at() + 1);
  ASSERT_TRUE(take_step());
  ASSERT_TRUE(readdir(far, dir).empty());
  EXPECT_EQ(mknod(far, {dir, "made"}).code(), Errc::not_permitted);
}

TEST_F(Splits, FlagsHoldInEachPartitionAndInLaterOnesUntilTheyAreCleared) {
  const auto remove_all = [&](Errc expected) {
    for (const auto& [name, entry] : readdir(near, dir)) EXPECT_EQ(remove(near, {dir, name}), expected) << name;
  };
  grow();
  ASSERT_NE(remote_name(), "");
  setattr(far, dir, {.flags = kFlagImmutable});
  EXPECT_EQ(mknod(near, {dir, remote_name()}).code(), Errc::not_permitted);
  remove_all(Errc::not_permitted);
  setattr(far, dir, {.flags = kFlagAppend});
  grow();
  remove_all(Errc::not_permitted);
  setattr(far, dir, {.flags = 0});
  remove_all(Errc::ok);
}

TEST_F(Splits, BeginAboveTheLimitAndMuchLaterUnderADelegation) {
  for (const int limit : {8, 128}) {
    dir = limit == 8 ? directory_in(1) : make(far, kRootIno, "delegated", kNewDirectory);
    for (const int more : {limit, 1}) {
      for (int i = 0; i < more; ++i) make(far, dir, fresh_name());
      wait(2s);
      EXPECT_EQ(getxattr(far, dir, "user.chordfs.location").contains(" partitions in "), more == 1) << limit;
    }
  }
}

TEST_F(Splits, ASnapshotKeepsThePartitionsOfItsTime) {
  grow();
  ASSERT_TRUE(snapshot(dir));
  grow();
  const auto old = ino_at(far, {ino_at(far, {dir, ".snapshots"}), "s"});
  int found = 0;
  for (const auto& [name, entry] : readdir(near, dir)) found += ino_at(far, {old, name}) != 0 ? 1 : 0;
  EXPECT_EQ(found, 32);
}

TEST_F(Splits, ARepairReplacesNoPartitionThatIsSilentAndOnlyTheRangeOfALostOne) {
  grow();
  for (const auto& [name, entry] : readdir(near, dir)) unlink(near, name);
  auto& client = files_of(far).client();
  client.set_timeout(1s);
  wire::Query query;
  query.mutable_read_partitions()->set_dir(dir);
  const auto froms =
      call(far, [&](FileSystem&) { return client.query(client.arc_of_ino(dir), query); }).value().partitions();
  ASSERT_GE(froms.size(), 3);
  const auto plan = [&] {
    return call(far, [&](FileSystem&) { return plan_partition_repair(client, dir, froms[1] + 1); });
  };
  EXPECT_FALSE(plan().value());
  hold([](const wire::Request& request) { return request.query().query().has_read_dir(); }, Errc::disk_full);
  EXPECT_FALSE(plan());
  let_pass();

  wire::Transaction loss;
  auto& lost = *step_in(loss, arc_of_partition(ring.map(), dir, froms[1])).mutable_remove_partition();
  lost.set_dir(dir);
  lost.set_from(froms[1]);
  lost.set_end(froms[2] - 1);
  ASSERT_TRUE(call(far, [&](FileSystem&) { return client.transact(loss); }));
  EXPECT_TRUE(readdir(near, dir).empty());
  EXPECT_EQ(rmdir(near, {kRootIno, "dir"}), Errc::ok);
}

}  // namespace
}  // namespace chordfs
